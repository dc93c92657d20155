package plan

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestChanges_NameOnlyTheColumnsThatDiffer(t *testing.T) {
	withColumns := func(names string) (spec mapping.Spec) {
		for name := range strings.FieldsSeq(names) {
			spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: name})
		}
		return spec
	}

	old := withColumns("id name price")
	for columns, want := range map[string]string{
		"id name price":      "",
		"id name price note": "columns: adds note",
		"id":                 "columns: removes name, price",
		"id title price":     "columns: adds title; removes name",
		"id price name":      "columns: from id, name, price to id, price, name",
	} {
		if got := strings.Join(Changes(&old, withColumns(columns)), "\n"); got != want {
			t.Errorf("%s: got %q, want %q", columns, got, want)
		}
	}
}
