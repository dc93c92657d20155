package mapping

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func followed(columns ...Column) []Column {
	columns[0].KeyPart = 1
	for i := range columns {
		if base := columns[i].Base(); columns[i].Collation == "" && (base == "char" || base == "varchar" || strings.HasSuffix(base, "text") || base == "enum") {
			columns[i].Collation = "utf8mb4_bin"
		}
	}
	return columns
}

func TestFollow_GoesOnWhereKeysAndTextsStayAndSaysElseWhatToDo(t *testing.T) {
	t.Parallel()
	collated := func(c Column, collation string) Column { c.Collation = collation; return c }
	for _, c := range []struct {
		of, was, is string // a key column or a column of the value
		want        string // "", "needs_reconciliation", or a part of the error
	}{
		{"key", "int", "bigint", ""},
		{"key", "int(11)", "int", ""},
		{"key", "int unsigned", "bigint", ""},
		{"key", "bigint", "int", ""}, // the wider limits stay
		{"key", "decimal(6,2)", "decimal(10,2)", ""},
		{"key", "decimal(6,2)", "decimal(10,4)", "k is now decimal(10,4), was decimal(6,2)"},
		{"key", "varchar(10)", "varchar(20)", ""},
		{"key", "binary(8)", "binary(16)", "k is now binary(16)"},
		{"key", "int", "varchar(20)", "k is now varchar(20), was int"},
		{"key", "datetime", "datetime(3)", "k is now datetime(3)"},
		{"key", "date", "datetime", "k is now datetime"},
		{"value", "int", "bigint", ""},
		{"value", "int", "smallint", "needs_reconciliation"},
		{"value", "int", "decimal(10,2)", "v is now decimal(10,2), was int"},
		{"value", "decimal(8,2)", "decimal(10,2)", ""},
		{"value", "varchar(10)", "text", ""},
		{"value", "text", "varchar(10)", "needs_reconciliation"},
		{"value", "enum('a','b')", "enum('a','b','c')", ""},
		{"value", "enum('a','b')", "enum('a','c')", "needs_reconciliation"},
		{"value", "enum('a','b')", "varchar(10)", ""},
		{"value", "varchar(10)", "char(10)", "v is now char(10)"},
		{"value", "timestamp", "datetime", "v is now datetime"},
		{"value", "datetime", "datetime(6)", "v is now datetime(6)"},
		{"value", "varchar(10)", "json", "v is now json"},
		{"value", "float", "double", ""},
		{"value", "varchar(10)", "varbinary(10)", "v is now varbinary(10)"},
	} {
		spec := Spec{Source: "s", Table: "t", PrimaryKey: []string{"k"}, Target: "c", Key: "t:{k}", Mode: WriteThrough, Encoding: JSON, Columns: []ColumnSpec{{Name: "v"}}}
		was, is := followed(NewColumn("k", "int", false), NewColumn("v", "int", true)), followed(NewColumn("k", "int", false), NewColumn("v", "int", true), NewColumn("more", "int", true))
		at := map[string]int{"key": 0, "value": 1}[c.of]
		name := was[at].Name
		was[at], is[at] = NewColumn(name, c.was, at == 1), NewColumn(name, c.is, at == 1)
		was, is = followed(was...), followed(is...)
		got := spec.Follow(was, is)
		switch {
		case c.want == "" || c.want == "needs_reconciliation":
			if got.Changed != "" || (got.Need != "") != (c.want == "needs_reconciliation" || c.of == "key" && c.was == "bigint") {
				t.Errorf("%s %s → %s: %+v, want %q", c.of, c.was, c.is, got, c.want)
			}
			if again := spec.Follow(got.Columns, is); !reflect.DeepEqual(again.Columns, got.Columns) {
				t.Errorf("%s %s → %s: what was taken over is not what the next look finds", c.of, c.was, c.is)
			}
		case !strings.Contains(got.Changed, c.want) || !reflect.DeepEqual(got.Columns, was):
			t.Errorf("%s %s → %s: %+v, want %q", c.of, c.was, c.is, got, c.want)
		}
	}
	spec := ordersSpec(JSON, "id", "note")
	for want, change := range map[string]func([]Column) []Column{
		"column note is gone, or the":     func(c []Column) []Column { return slices.Delete(c, 2, 3) },
		"column note is gone and memo is": func(c []Column) []Column { c[2].Name = "memo"; return c },
		"column id is gone":               func(c []Column) []Column { return c[1:] },
		"primary_key is":                  func(c []Column) []Column { c[1].KeyPart = 2; return c },
	} {
		if got := spec.Follow(orders, change(slices.Clone(orders))); !strings.Contains(got.Changed, want) {
			t.Errorf("%+v, want %q", got, want)
		}
	}
	keyed := keyedSpec("t:{a}", "varchar(20)")
	was := keyedColumns("utf8mb4_bin", "varchar(20)")
	is := slices.Clone(was)
	is[1] = collated(is[1], "utf8mb4_general_ci")
	if got := keyed.Follow(was, is); !strings.Contains(got.Changed, "collation utf8mb4_general_ci") {
		t.Errorf("a key column that ignores case: %+v", got)
	}
}

func TestFollow_LongerBinaryKeyNeedsNothing(t *testing.T) {
	t.Parallel()
	spec := keyedSpec("page:{a}", "varbinary(200)")
	for _, types := range [][2]string{{"varbinary(200)", "varbinary(255)"}, {"varbinary(255)", "varbinary(400)"}, {"varbinary(200)", "varbinary(400)"}} {
		if got := spec.Adapt(keyedColumns("", types[0]), keyedColumns("", types[1])); got.Changed != "" || got.Need != "" {
			t.Errorf("%s to %s: got %+v, want a cache that goes on", types[0], types[1], got)
		}
	}
}
