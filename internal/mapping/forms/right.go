package forms

import (
	"maps"
	"slices"
	"strings"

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

// RowIn returns the texts that a value has for the mapping's columns, by their names in lower case, and without those that are NULL.
// It returns nil unless the value repeats each column of its key, and has each that cannot be NULL. That tells a cached row from other data
// with some of the same fields.
// others has the members that are not among those columns and hold anything, in the form of [Inspection].Others.
func (x *Examiner) RowIn(key string, actual mapping.Actual) (row map[string]string, others []string) {
	tuple, fits := x.m.Parse(key)
	if !fits || actual.Type != x.m.Spec().Encoding.Type() {
		return nil, nil
	}

	row = map[string]string{}
	members, _ := x.adoptedMembers(actual)
	for i, spec := range x.m.Spec().Columns {
		member, exists := members[spec.Field()]
		delete(members, spec.Field())
		if inner, isWrapped := nullable(member); isWrapped {
			member = inner
		}
		isNull := !exists || member.kind == null
		if isNull && !x.m.Columns()[i].Nullable {
			return nil, nil
		}
		if isNull {
			continue
		}

		if x.m.Columns()[i].Base() == "uuid" { // keys and the binary log have it without hyphens
			member.text = strings.ReplaceAll(member.text, "-", "")
		}
		row[strings.ToLower(spec.Name)] = member.text
	}

	for i, c := range x.m.KeyColumns() {
		if tuple[i] != mapping.NoValue && !strings.EqualFold(row[strings.ToLower(c.Name)], tuple[i]) {
			return nil, nil
		}
	}

	maps.DeleteFunc(members, func(_ string, member value) bool { return member.kind == null })
	return row, shownNames(members)
}

// MayBeRow reports whether an empty result can also be the value of a row: as the text of its only column, or in a field of that name.
func (x *Examiner) MayBeRow(key string, actual mapping.Actual) bool {
	if _, fits := x.m.Parse(key); !fits {
		return false
	}
	if x.m.Spec().Encoding == mapping.String {
		return len(actual.Value) == 0
	}

	members, _ := x.adoptedMembers(actual)
	return slices.ContainsFunc(x.m.Spec().Columns, func(c mapping.ColumnSpec) bool { _, isShown := members[c.Field()]; return isShown })
}
