package mapping

import (
	"encoding/json"
	"slices"
	"strings"
)

// A column that a migration adds stays out of the values until somebody asks for it. A reader then decodes a zero for its field, so the
// cluster remembers such columns, and names them.

// Uncached returns the columns of the mapping's own table that its values could have, and lack. It returns none unless Quiesce writes
// values with a field for each column.
func (s Spec) Uncached(storedColumns []byte) (uncached []Column) {
	if s.Mode == Invalidate || (s.Encoding != JSON && s.Encoding != Hash) {
		return nil
	}
	for _, c := range ownColumns(storedColumns) {
		isCached := slices.ContainsFunc(s.Columns, func(cached ColumnSpec) bool { return cached.Name == c.Name })
		if !isCached && c.Kind != KindUnsupported {
			uncached = append(uncached, c)
		}
	}
	return uncached
}

// Gained returns the uncached columns that the table has got between two descriptions, or that are known to have come earlier.
// It leaves out what may be another uncached column under a new name, because a person may have excluded that.
func (s Spec) Gained(known []string, storedBefore, storedNow []byte) (names []string) {
	before := ownColumns(storedBefore)
	now := ownColumns(storedNow)
	left := slices.DeleteFunc(s.Uncached(storedBefore), func(c Column) bool { return staysInPlace(c, before, now) })

	for _, c := range s.Uncached(storedNow) {
		mayBeRenamed := slices.ContainsFunc(left, func(old Column) bool { return old.Kind == c.Kind || placeOf(before, old) == placeOf(now, c) })
		isNew := placeOf(before, c) < 0 && !mayBeRenamed
		if isNew || slices.Contains(known, c.Name) {
			names = append(names, c.Name)
		}
	}
	return names
}

// staysInPlace reports whether a column has the same position among those that both descriptions have.
func staysInPlace(c Column, before, now []Column) bool {
	isUnshared := func(other Column) bool { return placeOf(before, other) < 0 || placeOf(now, other) < 0 }
	place := func(columns []Column) int { return placeOf(slices.DeleteFunc(slices.Clone(columns), isUnshared), c) }
	if isUnshared(c) || place(before) != place(now) {
		return false
	}

	// The last column also seems to stay if it is renamed and its name is added again. A new column then stands just before it.
	wasLast := placeOf(before, c) == len(before)-1
	at := placeOf(now, c)
	return !wasLast || at == 0 || !isUnshared(now[at-1])
}

// placeOf returns the position of the column with the same name, or -1.
func placeOf(columns []Column, c Column) int {
	return slices.IndexFunc(columns, func(other Column) bool { return strings.EqualFold(other.Name, c.Name) })
}

func ownColumns(stored []byte) []Column {
	var all []Column
	_ = json.Unmarshal(stored, &all) // a mapping that does not exist has none
	return columnsOf(all, "")
}
