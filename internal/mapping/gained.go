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
	if !s.hasFieldPerColumn() {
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

func (s Spec) hasFieldPerColumn() bool {
	return s.Mode != Invalidate && (s.Encoding == JSON || s.Encoding == Hash)
}

// Gained returns the uncached columns that the tables have got between two descriptions, or that are known to have come earlier. Like
// the exclusions, those of an embedded table or a parent are written TABLE.COLUMN, and are followed only beside an exclusion.
//
// A description shows no renames, so only the layout tells a new column from an excluded one under another name. A table with an
// exclusion therefore gains columns only while all of its guarded columns keep their names and places. Otherwise it loses even the
// known ones, because the data may have moved to one of their names.
func (s Spec) Gained(known, excluded []string, storedBefore, storedNow []byte) (names []string) {
	if !s.hasFieldPerColumn() {
		return nil
	}

	for _, t := range s.layouts(known, excluded, storedBefore, storedNow) {
		// The records of earlier releases lack the uncached columns of an embedded table, so all of these would seem new.
		isUnrecorded := t.prefix != "" && !slices.ContainsFunc(t.guarded, func(c Column) bool { return s.role(c) == roleNone && c.KeyPart == 0 })
		isDisturbed := slices.ContainsFunc(t.guarded, func(c Column) bool { return !t.keepsInPlace(c) })
		if isDisturbed || isUnrecorded {
			continue
		}

		for _, c := range t.now {
			if name := t.prefix + c.Name; !t.isCached(c) && (placeOf(t.before, c) < 0 || slices.Contains(known, name)) {
				names = append(names, name)
			}
		}
	}
	return names
}

// layout has the columns of one table of the values in two descriptions.
type layout struct {
	prefix      string // of its columns among the exclusions
	cached      []ColumnSpec
	before, now []Column
	guarded     []Column // those that may have held excluded data before: all uncached ones, unless they were seen to arrive
}

// layouts returns that of the mapping's own table, and those of the other tables that have an exclusion.
func (s Spec) layouts(known, excluded []string, storedBefore, storedNow []byte) (all []layout) {
	before, now := decodeColumns(storedBefore), decodeColumns(storedNow)
	for table, cached := range s.cachedByTable() {
		t := layout{prefix: choose(table == "", "", table+"."), cached: cached, before: columnsOf(before, table), now: columnsOf(now, table)}
		hasExclusion := slices.ContainsFunc(excluded, func(name string) bool { return s.tableOfColumn(name) == table })
		for _, c := range t.before {
			isKnown := slices.Contains(known, t.prefix+c.Name) && !slices.Contains(excluded, t.prefix+c.Name)
			if hasExclusion && !t.isCached(c) && !isKnown {
				t.guarded = append(t.guarded, c)
			}
		}
		if hasExclusion || table == "" {
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b layout) int { return strings.Compare(a.prefix, b.prefix) })
	return all
}

// cachedByTable returns the columns of the values by [Column].Table.
func (s Spec) cachedByTable() map[string][]ColumnSpec {
	cached := map[string][]ColumnSpec{"": s.Columns}
	for _, e := range s.Embed {
		cached[e.Table] = append(cached[e.Table], e.Columns...)
	}
	for _, p := range s.Parents {
		cached[p.Table] = append(cached[p.Table], p.Columns...)
	}
	return cached
}

// tableOfColumn returns [Column].Table for a name such as salary or users.salary.
func (s Spec) tableOfColumn(name string) string {
	if table, _, isQualified := strings.Cut(name, "."); isQualified && slices.Contains(s.Tables()[1:], table) {
		return table
	}
	return ""
}

func (t layout) isCached(c Column) bool {
	return slices.ContainsFunc(t.cached, func(cached ColumnSpec) bool { return strings.EqualFold(cached.Name, c.Name) })
}

func (t layout) isShared(c Column) bool { return placeOf(t.before, c) >= 0 && placeOf(t.now, c) >= 0 }

// keepsInPlace reports whether a column has the same position among those that both descriptions have, and no new neighbour, which
// could be the column itself under a new name. Columns may be appended to the last one.
func (t layout) keepsInPlace(c Column) bool {
	place := func(columns []Column) int {
		return placeOf(slices.DeleteFunc(slices.Clone(columns), func(other Column) bool { return !t.isShared(other) }), c)
	}
	isNew := func(at int) bool { return at >= 0 && at < len(t.now) && !t.isShared(t.now[at]) }
	at, wasLast := placeOf(t.now, c), placeOf(t.before, c) == len(t.before)-1
	return t.isShared(c) && place(t.before) == place(t.now) && !isNew(at-1) && (wasLast || !isNew(at+1))
}

// placeOf returns the position of the column with the same name, or -1.
func placeOf(columns []Column, c Column) int {
	return slices.IndexFunc(columns, func(other Column) bool { return strings.EqualFold(other.Name, c.Name) })
}

func ownColumns(stored []byte) []Column { return columnsOf(decodeColumns(stored), "") }

func decodeColumns(stored []byte) (all []Column) {
	_ = json.Unmarshal(stored, &all) // a mapping that does not exist has none
	return all
}
