package mapping

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestUnkeyedRow_IsToldFromAMalformedEvent(t *testing.T) {
	const wide = "varchar(9000)/utf8mb4_bin"
	for _, c := range []struct {
		column, key string
		isRow       bool
	}{
		{wide, `["1", "Re: hello"]`, true},
		{wide, `["1", "tab\t"]`, true},
		{wide, `["1", "` + strings.Repeat("x", 8000) + `"]`, true},
		{"date", `["1", "0000-00-00"]`, true},
		{"datetime(1)", `["1", "2024-02-00 08:30:00.0"]`, true},

		{wide, `["one", "tab\t"]`, false},
		{wide, `["tab\t"]`, false},
		{wide, `["1", 7]`, false},
		{"varchar(3)/utf8mb4_bin", `["1", "long\t"]`, false},
		{"varchar(9)/ascii_bin", `["1", "é"]`, false},
		{"date", `["1", "02/29/2024"]`, false},
		{"datetime", `["1", "2024-02-29"]`, false},
	} {
		spec := Spec{Source: "main", Target: "cache", Table: "t", Mode: WriteThrough, Encoding: JSON, PrimaryKey: []string{"id"},
			KeyColumns: []string{"id", "k"}, Key: "t:{k}:{id}", Columns: []ColumnSpec{{Name: "id"}}}
		m, err := Compile(spec, 0, tableWithKeyOf(c.column))
		if err != nil {
			t.Fatal(err)
		}
		var raw []json.RawMessage
		if err := json.Unmarshal([]byte(c.key), &raw); err != nil {
			t.Fatal(err)
		}

		_, refusal := m.Tuple(raw)
		if _, isRow := m.UnkeyedRowIn(raw, ""); refusal == nil || isRow != c.isRow {
			t.Errorf("%s, %.40s: got the refusal %v and a row: %t, want a refusal and %t", c.column, c.key, refusal, isRow, c.isRow)
		}
	}
}
