package mapping

import (
	"encoding/json"
	"slices"
	"strings"
)

// A cached column is usurped if an excluded one has taken its name, as after DROP phone, RENAME COLUMN phone_full TO phone. The mapping
// still fits its table then, and would publish the excluded data. So its cache waits, and its record marks the column as [Column].Added
// until a person has declared the cache again.

// Rename is a column's change of name in one statement.
type Rename struct{ From, To string }

// Usurped returns a cached column that is marked, or that has got the place or the type of a guarded column which has left its place.
// It returns "" if there is none. The parameters are those of [Spec.Gained].
//
// If the two columns were neighbours of one type, the layout is that after a plain DROP. Only [Spec.UsurpedBy] notices that.
func (s Spec) Usurped(known, excluded []string, storedBefore, storedNow []byte) string {
	if s.Mode == Invalidate || len(excluded) == 0 {
		return ""
	}

	for _, t := range s.layouts(known, excluded, storedBefore, storedNow) {
		left := slices.DeleteFunc(slices.Clone(t.guarded), t.keepsInPlace)
		for _, c := range t.before {
			isReplacedBy := func(guarded Column) bool { return t.isShared(c) && t.replaces(guarded, c) }
			if t.isCached(c) && (c.Added || slices.ContainsFunc(left, isReplacedBy)) {
				return t.prefix + c.Name
			}
		}
	}
	return ""
}

// replaces reports whether the new layout is explained if a guarded column has taken the name of a cached one, and not without that.
func (t layout) replaces(guarded, cached Column) bool {
	order := func(columns []Column) (names []string) {
		for _, c := range columns {
			if t.isShared(c) && !strings.EqualFold(c.Name, guarded.Name) {
				names = append(names, strings.ToLower(c.Name))
			}
		}
		return names
	}

	replaced := slices.Clone(t.before)
	replaced[placeOf(t.before, guarded)] = cached
	at := placeOf(t.before, cached)
	replaced = slices.Delete(replaced, at, at+1)

	hasMoved := !slices.Equal(order(t.before), order(t.now))
	hasTakenType := t.now[placeOf(t.now, cached)].Type == guarded.Type && cached.Type != guarded.Type
	return slices.Equal(order(replaced), order(t.now)) && (hasMoved || hasTakenType)
}

// UsurpedBy returns the cached column whose name a rename gives to an excluded column, or "".
func (s Spec) UsurpedBy(excluded []string, r Rename) string {
	if s.Mode == Invalidate {
		return ""
	}

	cached := s.cachedByTable()
	for _, name := range excluded {
		table := s.tableOfColumn(name)
		prefix := choose(table == "", "", table+".")
		for _, c := range cached[table] {
			if strings.EqualFold(prefix+r.From, name) && strings.EqualFold(r.To, c.Name) {
				return prefix + c.Name
			}
		}
	}
	return ""
}

// MarkUsurped returns the columns of a record with the mark on one of them.
func MarkUsurped(stored []byte, name string) []byte {
	columns := decodeColumns(stored)
	for i, c := range columns {
		columns[i].Added = c.Added || c.fullName() == name
	}
	marked, _ := json.Marshal(columns) // they were read from JSON
	return marked
}
