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
	listed, others := x.countMembers(actual)
	return listed > 0 && others == 0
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

// HoldsRow reports whether a value has any of the mapping's columns. Applications also cache that a row does not exist.
func (x *Examiner) HoldsRow(actual mapping.Actual) bool {
	listed, _ := x.countMembers(actual)
	return listed > 0
}

// countMembers counts the members of a value that the mapping lists, and the others.
func (x *Examiner) countMembers(actual mapping.Actual) (listed, others int) {
	var members map[string]value
	switch x.m.Spec().Encoding {
	case mapping.Hash:
		members = fieldsOf(actual)
	case mapping.JSON:
		document, _ := unwrap(actual.Value)
		members = x.membersOf(document)
	default:
		return min(len(actual.Value), 1), 0
	}
	for _, c := range x.m.Spec().Columns {
		if _, there := members[c.Field()]; there {
			listed++
		}
	}
	return listed, len(members) - listed
}
