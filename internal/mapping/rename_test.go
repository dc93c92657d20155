package mapping

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestRenamed_KeepsKeysAndFields(t *testing.T) {
	t.Parallel()
	const text = `{"source":"","table":"t","primary_key":["a"],"columns":[{"name":"a"},{"name":"b","as":"x"}],"where":[{"column":"a","op":"not_null"}],` +
		`"target":"","keys":["{{a}}:{a}","{{t:{a}}}"],"mode":"","embed":[{"table":"e","on":{"a":"a"},"columns":[{"name":"a"}],"order_by":["a desc"]}]}`
	var spec Spec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		table, from, to string
		changes         []string
	}{
		{"t", "a", "n", []string{`["a"],"columns":[{"name":"a"}`, `["n"],"columns":[{"name":"n","as":"a"}`, `"column":"a"`, `"column":"n"`,
			`:{a}`, `:{n}`, `{"a":"a"}`, `{"a":"n"}`}},
		{"t", "b", "x", []string{`{"name":"b","as":"x"}`, `{"name":"x"}`}},
		{"e", "a", "n", []string{`{"a":"a"},"columns":[{"name":"a"}]`, `{"n":"a"},"columns":[{"name":"n","as":"a"}]`, "a desc", "n desc"}},
		{"t", "unused", "n", nil}, // also shows that the others have left the original alone
	} {
		got, _ := json.Marshal(spec.Renamed(c.table, c.from, c.to))
		if want := strings.NewReplacer(c.changes...).Replace(text); string(got) != want {
			t.Errorf("%s.%s:\n%s, want\n%s", c.table, c.from, got, want)
		}
	}
	if used := spec.UsedColumns("t"); !slices.Equal(used, []string{"a", "b"}) {
		t.Errorf("it uses %q", used)
	}
}
