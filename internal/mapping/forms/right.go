package forms

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Right reports whether a key of the row certainly need not be removed: each part of its value was compared, and is equal. A
// member that the mapping does not list may be stale, and a column that the value does not show may have changed, so such a value
// is never right. row may be nil.
func (x *Examiner) Right(key string, row *mapping.Row, actual mapping.Actual) bool {
	if !x.m.ShowsRow() || x.Verdict(key, row, actual) != mapping.Equal {
		return false
	}
	if x.m.Spec().Encoding == mapping.Raw {
		return len(actual.Value) > 0
	}
	found := x.Inspect(row, actual)
	return found.certain && len(found.Others) == 0
}

// Verdict compares a key with a row. It returns NotComparable if the key is not among the row's, or row is nil.
func (x *Examiner) Verdict(key string, row *mapping.Row, actual mapping.Actual) mapping.Verdict {
	if row == nil || row.Key == nil || x.m.CheckTuple(row.Key) != nil || !slices.Contains(x.m.Keys(row.Key), key) {
		return mapping.NotComparable
	}
	seen, err := x.Examine(key, row, actual)
	if err != nil {
		return mapping.NotComparable
	}
	return seen.Verdict
}

// HoldsRow reports whether a value has any of the mapping's columns. Applications also cache that a row does not exist, and some
// do so with an empty model.
func (x *Examiner) HoldsRow(actual mapping.Actual) bool {
	if x.m.Spec().Encoding == mapping.Raw {
		return len(actual.Value) > 0
	}
	members, _ := x.adoptedMembers(actual)
	for i, spec := range x.m.Spec().Columns {
		member, exists := members[spec.Field()]
		if exists && x.rules.compareMember(x.m.Columns()[i], spec, mapping.Cell{Null: true}, member) == memberDiffers {
			return true
		}
	}
	return false
}
