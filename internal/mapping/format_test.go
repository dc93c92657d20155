package mapping

import (
	"errors"
	"strings"
	"testing"
)

func TestFormat_WritesValuesAsApplicationsReadThem(t *testing.T) {
	t.Parallel()
	id := NewColumn("id", "int", false)
	id.KeyPart = 1
	for _, c := range []struct{ columnType, format, cell, want string }{
		{"tinyint(1)", FormatBool, "0", "false"},
		{"tinyint(1)", FormatBool, "1", "true"},
		{"tinyint(1)", FormatBool, "2", "2"},
		{"tinyint(1)", FormatBool, "-1", "-1"},
		{"int", FormatBool, "1709208000", "true"},
		{"bit(1)", FormatBool, "1", "true"},
		{"datetime", FormatISO8601, "2024-02-29 23:59:58", `"2024-02-29T23:59:58Z"`},
		{"timestamp(6)", FormatISO8601, "2024-02-29 23:59:58.000100", `"2024-02-29T23:59:58.000100Z"`},
		{"date", FormatISO8601, "2024-02-29", `"2024-02-29"`},
		{"datetime(6)", FormatUnixMs, "1969-12-31 23:59:59.999900", "-1"},
		{"date", FormatUnixMs, "1970-01-02", "86400000"},
		{"binary(16)", FormatUUID, "0123456789abcde\xff", `"30313233-3435-3637-3839-6162636465ff"`},
		{"char(32)", FormatUUID, "123E4567E89B12D3A456426655440000", `"123e4567-e89b-12d3-a456-426655440000"`},
		{"datetime", FormatISO8601, "0000-00-00 00:00:00", ""},
		{"char(36)", FormatUUID, "none", ""},
	} {
		for _, encoding := range []Encoding{JSON, String} {
			spec := Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "k:{id}", Mode: WriteThrough, Encoding: encoding, Columns: []ColumnSpec{{Name: "v", Format: c.format}}}
			m, err := Compile(spec, 1, []Column{id, NewColumn("v", c.columnType, true)})
			if err != nil {
				t.Fatal(err)
			}
			want := choose(encoding == JSON, `{"v":`+c.want+"}", strings.Trim(c.want, `"`))
			w, err := m.Render([]string{"1"}, &Row{Key: []string{"1"}, Values: []Cell{{Bytes: []byte(c.cell)}}}, 1)
			if c.want == "" && !errors.Is(err, ErrUnrenderable) || c.want != "" && string(w.Value) != want {
				t.Errorf("%+v in %s: %s, %v", c, encoding, w.Value, err)
			}
		}
	}
}

func TestFollow_StopsBeforeAnotherTypeTurnsNumbersIntoTrue(t *testing.T) {
	t.Parallel()
	columnsWith := func(columnType string) []Column {
		id := NewColumn("id", "int", false)
		id.KeyPart = 1
		return []Column{id, NewColumn("v", columnType, true)}
	}

	for _, c := range []struct {
		format, was, is string
		wantsStop       bool
	}{
		{FormatBool, "tinyint(1)", "tinyint", true},
		{FormatBool, "tinyint(1)", "int", true},
		{FormatBool, "tinyint(1)", "tinyint(1) unsigned", false},
		{FormatBool, "int", "bigint", false},
		{"", "tinyint(1)", "int", false},
	} {
		spec := Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "k:{id}", Mode: WriteThrough, Encoding: JSON,
			Columns: []ColumnSpec{{Name: "v", Format: c.format}}}
		if got := spec.Follow(columnsWith(c.was), columnsWith(c.is)).Changed; (got != "") != c.wantsStop {
			t.Errorf("%+v: got the reason %q", c, got)
		}
	}
}
