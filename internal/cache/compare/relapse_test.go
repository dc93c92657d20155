package compare

import (
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestRelapses_OnlyARemovalThatHasNotHelpedIsGivenUp(t *testing.T) {
	t.Parallel()
	var x Relapses
	price := []string{"price"}
	for _, step := range []struct {
		what, key  string
		row, value uint64
		columns    []string
		futile     bool
	}{
		{"the first difference", "a", 1, 1, price, false},
		{"the same value again", "a", 1, 1, price, true},
		{"the same value for a changed row", "a", 2, 1, price, false},
		{"another key", "b", 1, 1, price, false},
		{"another wrong value", "b", 1, 2, price, false},
		{"a third wrong value", "b", 1, 3, price, true},
		{"a third key", "c", 1, 1, price, false},
		{"its relapse", "c", 1, 1, price, true},
		{"any further key", "d", 1, 1, price, true},
		{"another column beside it", "d", 1, 2, []string{"name", "price"}, false},
	} {
		r := &Reading{Result: Result{Key: step.key, Expected: mapping.Sum{Lo: step.row}, Actual: mapping.Sum{Lo: step.value}}, Columns: step.columns}
		if got := x.isFutile(r); got != step.futile {
			t.Fatalf("%s: futile is %t", step.what, got)
		}
		if !step.futile {
			x.Removed(r.Removal())
		}
	}
	x.Recover()
	if x.isFutile(&Reading{Result: Result{Key: "e"}, Columns: price}) {
		t.Error("the column is not repaired again")
	}
}
