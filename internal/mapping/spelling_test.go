package mapping

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// adopted compiles templates of mode invalidate for a table with the primary key id and a column v of a type.
func adopted(columnType string, templates ...string) (*Mapping, error) {
	id := NewColumn("id", "int", false)
	id.KeyPart = 1
	v := NewColumn("v", columnType, true)
	if v.Kind == KindText {
		v.Collation = "utf8mb4_bin"
	}
	spec := Spec{Source: "s", Target: "t", Table: "x", PrimaryKey: []string{"id"}, Mode: Invalidate, Keys: templates}
	for _, template := range templates {
		spec.KeyColumns = append(spec.KeyColumns, TemplateColumns(template, []string{"id", "v"})...)
	}
	spec.KeyColumns = slices.Compact(slices.Sorted(slices.Values(spec.KeyColumns)))
	return Compile(spec, 0, []Column{id, v})
}

func TestSpelling_WritesAndReadsBytesAsTheApplicationDoes(t *testing.T) {
	const uuid = "\x10\x26\xba\xba\x6c\xcd\x78\x0c\x95\x64\x5b\x8c\x65\x60\x24\xdb"
	for _, c := range []struct{ columnType, template, value, key string }{
		{"varbinary(255)", "page:{v:text}", "Topic_1", "page:Topic_1"},
		{"varbinary(255)", "page:{v:text}", "1984", "page:1984"},
		{"varbinary(255)", "page:{v:text}|#|v", "Überblick😀", "page:Überblick😀|#|v"},
		{"binary(8)", "code:{v:text}", "ab\x00\x00\x00\x00\x00\x00", "code:ab"},
		{"varbinary(8)", "k:{v:hex}", "\xab\x01", "k:ab01"},
		{"varbinary(8)", "k:{v:HEX}", "\xab\x01", "k:AB01"},
		{"binary(16)", "u:{v:uuid}", uuid, "u:1026baba-6ccd-780c-9564-5b8c656024db"},
		{"binary(16)", "u:{v:UUID}", uuid, "u:1026BABA-6CCD-780C-9564-5B8C656024DB"},
		{"binary(16)", "u:{v:uuid_swapped}", uuid, "u:6ccd780c-baba-1026-9564-5b8c656024db"},
		{"int", `App\Models\Book:{v}`, "7", `App\Models\Book:7`},
	} {
		m, err := adopted(c.columnType, c.template)
		if err != nil {
			t.Fatal(err)
		}
		tuple, why := m.RowKey([]Cell{{Bytes: []byte(c.value)}})
		if why != "" || m.Key(tuple) != c.key {
			t.Fatalf("%s has the tuple %q (%s), want the key %s", c.template, tuple, why, c.key)
		}
		if parsed, ok := m.Parse(c.key); !ok || !slices.Equal(parsed, tuple) {
			t.Errorf("%s is read as %q, want %q", c.key, parsed, tuple)
		}
	}
}

func TestSpelling_TakesNoKeyOfAnotherSpelling(t *testing.T) {
	for template, key := range map[string]string{
		"u:{v:uuid}": "u:1026BABA-6CCD-780C-9564-5B8C656024DB",
		"u:{v:UUID}": "u:1026BABA6-CCD-780C-9564-5B8C656024DB",
		"u:{v:HEX}":  "u:1026baba6ccd780c95645b8c656024db",
		"u:{v:text}": "u:longer than sixteen bytes",
	} {
		m, err := adopted("binary(16)", template)
		if err != nil {
			t.Fatal(err)
		}
		if tuple, ok := m.Parse(key); ok {
			t.Errorf("%s takes %s for %q", template, key, tuple)
		}
	}
}

func TestSpelling_FaultsNameTheirCause(t *testing.T) {
	for _, c := range []struct{ columnType, template, want string }{
		{"varchar(9)", "k:{v:text}", "only for BINARY and VARBINARY"},
		{"binary(8)", "k:{v:uuid}", "has 16 bytes"},
		{"binary(8)", "k:{v:base32}", "the spellings of a column are hex, text"},
		{"int", "k:{v}:{latest}", "names {latest}"},
	} {
		if _, err := adopted(c.columnType, c.template); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.template, err, c.want)
		}
	}
	m, _ := adopted("varbinary(9)", "k:{v:text}")
	if tuple, why := m.RowKey([]Cell{{Bytes: []byte("\xff")}}); tuple != nil || !strings.Contains(why, "not UTF-8") {
		t.Errorf("bytes that are no text have the tuple %q (%s)", tuple, why)
	}
}

func TestRenamed_KeepsASpelling(t *testing.T) {
	spec := Spec{Table: "x", KeyColumns: []string{"v"}, Key: "k:{v:uuid}"}
	if got := spec.Renamed("x", "v", "w").Key; got != "k:{w:uuid}" {
		t.Errorf("got %s", got)
	}
}

func TestUsableRowKey_KeepsTheKeysThatDoWithoutAnUnusableColumn(t *testing.T) {
	for _, c := range []struct{ template, value string }{{"people:login:{v}", "ann\x00"}, {"login:{v}:{id}", "a\x7f"}} {
		m, err := adopted("varchar(50)", "people:{id}", c.template, "people:all")
		if err != nil {
			t.Fatal(err)
		}
		cells := []Cell{{Bytes: []byte("4")}, {Bytes: []byte(c.value)}}
		if tuple, why := m.RowKey(cells); tuple != nil || why == "" {
			t.Fatalf("%q is taken as %q", c.value, tuple)
		}
		quoted, _ := json.Marshal(c.value)
		for _, tuple := range [][]string{m.UsableRowKey(cells), m.UsableTuple([]json.RawMessage{[]byte("4"), quoted})} {
			if keys := m.DistinctKeys(tuple); m.CheckTuple(tuple) != nil || !slices.Equal(keys, []string{"people:4", "people:all"}) {
				t.Errorf("with %q, the keys are %q", c.value, keys)
			}
		}
	}
}

func TestSpelling_DigitsInAnotherCaseSpellTheirRow(t *testing.T) {
	const (
		lower, upper = "1026baba-6ccd-780c-9564-5b8c656024db", "1026BABA-6CCD-780C-9564-5B8C656024DB"
		digits       = "1026baba6ccd780c95645b8c656024db"
	)
	for _, c := range []struct {
		columnType, templates, key, row string
		want                            bool
	}{
		{"uuid", "u:{v}", "u:" + upper, lower, true},
		{"binary(16)", "u:{v:uuid}", "u:" + upper, digits, true},
		{"binary(16)", "u:{v:UUID}", "u:" + lower, digits, true},
		{"binary(16)", "u:{v}", "u:" + strings.ToUpper(digits), digits, true},

		{"uuid", "u:{v}", "u:" + lower, lower, false},
		{"uuid", "u:{v}", "U:" + upper, lower, false},
		{"binary(16)", "u:{v:uuid} u:{v:UUID}", "u:" + upper, digits, false},
		{"varbinary(8)", "u:{v:text}", "u:AB", "6162", false},
	} {
		m, err := adopted(c.columnType, strings.Fields(c.templates)...)
		if err != nil {
			t.Fatal(err)
		}
		may, is := m.MayBeOtherSpelling(c.key), m.IsOtherSpelling(c.key, []string{c.row})
		if may != c.want || is != c.want {
			t.Errorf("%s under %s may be another spelling: %v, and is one: %v; want %v", c.key, c.templates, may, is, c.want)
		}
	}
}
