package mapping

import (
	"strings"
	"testing"
)

func zonedSpec(zone, format string) Spec {
	return Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "k:{id}", Mode: WriteThrough, Encoding: String,
		Zone: zone, Columns: []ColumnSpec{{Name: "v", Format: format}}}
}

func TestZone_AppliesToFormattedLocalTimes(t *testing.T) {
	t.Parallel()
	id := NewColumn("id", "int", false)
	id.KeyPart = 1
	for _, c := range []struct{ zone, columnType, format, cell, want string }{
		{"Asia/Shanghai", "datetime(3)", FormatISO8601, "2024-07-01 12:00:00.100", "2024-07-01T12:00:00.100+08:00"},
		{"Asia/Shanghai", "datetime", FormatUnixMs, "1970-01-01 08:00:01", "1000"},
		{"Asia/Shanghai", "datetime", "", "2024-07-01 12:00:00", "2024-07-01 12:00:00"},
		{"Asia/Shanghai", "timestamp", FormatRFC3339, "2024-07-01 12:00:00", "2024-07-01T12:00:00Z"},
		{"Asia/Shanghai", "date", FormatISO8601, "2024-07-01", "2024-07-01"},
		{"Asia/Shanghai", "datetime", FormatRFC3339, "1000-01-01 12:00:00", "1000-01-01T03:54:17Z"},
		{"Asia/Shanghai", "datetime", FormatRFC3339, "0000-00-00 00:00:00", "0001-01-01T00:00:00Z"},
		{"-03:30", "date", FormatRFC3339, "2024-07-01", "2024-07-01T00:00:00-03:30"},
		{"", "date", FormatRFC3339, "2024-07-01", "2024-07-01T00:00:00Z"},
		{"Europe/Berlin", "datetime", FormatISO8601, "2024-03-31 02:30:00", "2024-03-31T03:30:00+02:00"},
		{"Europe/Berlin", "datetime", FormatISO8601, "2024-10-27 02:30:00", "2024-10-27T02:30:00+01:00"},
		{"America/New_York", "datetime", FormatISO8601, "2024-11-03 01:30:00", "2024-11-03T01:30:00-04:00"},
	} {
		spec := zonedSpec(c.zone, c.format)
		m, err := Compile(spec, 1, []Column{id, NewColumn("v", c.columnType, true)})
		if err != nil {
			t.Fatal(err)
		}
		w, err := m.Render([]string{"1"}, &Row{Key: []string{"1"}, Values: []Cell{{Bytes: []byte(c.cell)}}}, 1)
		if string(w.Value) != c.want || !m.CouldWrite(0, w.Value) {
			t.Errorf("%+v: got %s, %v; want %s, which CouldWrite accepts", c, w.Value, err, c.want)
		}
	}
}

func TestZone_MustMeanTheSameOnEveryMachine(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Local", "localtime", "posixrules", "SYSTEM", "Asia", "asia/shanghai", "+8", "+25:00"} {
		if err := zonedSpec(name, "").Validate(); err == nil || !strings.Contains(err.Error(), "zone: no time zone is called") {
			t.Errorf("%s: got %v, want an error for an unknown time zone", name, err)
		}
	}
}

func TestZone_IsNotUsedByADateThatStaysADate(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]bool{FormatISO8601: false, FormatRFC3339: true} {
		spec := Spec{Table: "days", Mode: WriteThrough, Columns: []ColumnSpec{{Name: "day", Format: format}}}
		if got := spec.UsesZone([]Column{NewColumn("day", "date", false)}); got != want {
			t.Errorf("a date in %s uses the zone: %t, want %t", format, got, want)
		}
	}
}
