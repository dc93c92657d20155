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
type Rename struct {
	Table    string // see [Column].Table
	From, To string
}

// Usurped returns a cached column that is marked, or that has got the place or the type of a guarded column which has left its place.
// It returns "" if there is none. The parameters are those of [Spec.Gained].
//
// If the two columns were neighbours of one type, the layout is that after a plain DROP. Only [Spec.UsurpedBy] notices that.
func (s Spec) Usurped(g Guard, storedBefore, storedNow []byte) string {
	if s.Mode == Invalidate {
		return ""
	}
	if marked := s.MarkedAsUsurped(storedBefore); marked != "" {
		return marked
	}

	for _, t := range s.layouts(g, storedBefore, storedNow) {
		left := slices.DeleteFunc(slices.Clone(t.guarded), t.keepsPosition)
		for _, c := range t.before {
			isReplacedBy := func(guarded Column) bool { return t.replaces(guarded, c) }
			if t.isCached(c) && t.isShared(c) && slices.ContainsFunc(left, isReplacedBy) {
				return t.prefix + c.Name
			}
		}
	}
	return ""
}

// MarkedAsUsurped returns the column of a record that has the mark, or "".
func (s Spec) MarkedAsUsurped(stored []byte) string {
	columns := decodeColumns(stored)
	if at := slices.IndexFunc(columns, func(c Column) bool { return c.Added }); at >= 0 && s.Mode != Invalidate {
		return columns[at].fullName()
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

// UsurpedBy judges a rename of a guarded column. It returns the new name as the exclusions would have it, and whether it is that of a cached
// column. The name is "" for a rename of any other column.
func (s Spec) UsurpedBy(g Guard, stored []byte, r Rename) (name string, isCached bool) {
	if s.Mode == Invalidate {
		return "", false
	}

	for _, t := range s.layouts(g, stored, stored) {
		isExcluded := slices.ContainsFunc(g.Excluded, func(name string) bool { return strings.EqualFold(name, t.prefix+r.From) })
		if t.table != r.Table || (!isExcluded && placeOf(t.guarded, Column{Name: r.From}) < 0) {
			continue
		}
		if at := placeOf(t.before, Column{Name: r.To}); at >= 0 && t.isCached(t.before[at]) {
			return t.before[at].fullName(), true
		}
		return t.prefix + r.To, false
	}
	return "", false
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
