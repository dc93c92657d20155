package mapping

import (
	"encoding/json"
	"slices"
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
func (s Spec) Gained(known []string, storedBefore, storedNow []byte) (names []string) {
	before := ownColumns(storedBefore)
	for _, c := range s.Uncached(storedNow) {
		if _, existed := sameColumn(before, c); !existed || slices.Contains(known, c.Name) {
			names = append(names, c.Name)
		}
	}
	return names
}

func ownColumns(stored []byte) []Column {
	var all []Column
	_ = json.Unmarshal(stored, &all) // a mapping that does not exist has none
	return columnsOf(all, "")
}
