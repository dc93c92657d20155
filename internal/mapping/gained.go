package mapping

import (
	"cmp"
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

// Guard is what the cluster remembers of the uncached columns of a cache. Those of an embedded table or a parent are written TABLE.COLUMN.
type Guard struct {
	Excluded []string
	Absent   []string // the excluded columns that their table does not have under any name

	// Known has the columns that hold no excluded data. If one of the cache's own table is not new, but was left out of the list of
	// columns, its name follows a dot.
	Known []string
}

// Knows reports whether an uncached column is known to hold no excluded data.
func (g Guard) Knows(name string) bool { return g.entryOf(name) != "" }

func (g Guard) entryOf(name string) string {
	if at := slices.IndexFunc(g.Known, func(entry string) bool { return entry == name || entry == "."+name }); at >= 0 {
		return g.Known[at]
	}
	return ""
}

// KnownAfterChange returns [Guard].Known for a new revision, of which now has the exclusions and the gained columns.
//
// A column that it leaves out holds no excluded data if the former revision has cached it, or if it stands beside all excluded columns of
// its table, which the user has only just named. But if a new exclusion names a column that is gone, any other may be that one.
func (s Spec) KnownAfterChange(former Spec, was, now Guard, stored []byte) []string {
	known := slices.Clone(now.Known)
	for _, t := range s.layouts(now, stored, stored) {
		isOfTable := func(name string) bool { return s.tableOfColumn(name) == t.table }
		isLost := func(name string) bool {
			return isOfTable(name) && placeOf(t.now, Column{Name: strings.TrimPrefix(name, t.prefix)}) < 0
		}
		if slices.ContainsFunc(now.Excluded, func(name string) bool { return isLost(name) && !slices.Contains(was.Excluded, name) }) {
			known = slices.DeleteFunc(known, isOfTable)
		}

		before := layout{cached: former.cachedByTable()[t.table]}
		areJustNamed := !slices.ContainsFunc(was.Excluded, isOfTable) && !slices.ContainsFunc(now.Excluded, isLost)
		mayBeRenamedTable := len(was.Excluded) > 0 && len(before.cached) == 0
		for _, c := range t.guarded {
			isHarmless := before.isCached(c) || (areJustNamed && !mayBeRenamedTable)
			if isHarmless && !slices.Contains(now.Excluded, t.prefix+c.Name) {
				known = append(known, t.table+"."+c.Name)
			}
		}
	}
	return known
}

// Gained returns the uncached columns that the tables have got between two descriptions, or that are known to have come earlier, as
// entries of [Guard].Known. Those of an embedded table or a parent are followed only beside an exclusion.
//
// A description shows no renames, so only the layout tells a new column from an excluded one under another name. A table with an
// exclusion therefore gains columns only while all of its guarded columns keep their names and places. Otherwise it loses even the
// known ones, because the data may have moved to one of their names.
func (s Spec) Gained(g Guard, storedBefore, storedNow []byte) (names []string) {
	if !s.hasFieldPerColumn() {
		return nil
	}

	for _, t := range s.layouts(g, storedBefore, storedNow) {
		// The records of earlier releases lack the uncached columns of an embedded table, so all of these would seem new.
		isUnrecorded := t.prefix != "" && slices.ContainsFunc(g.Excluded, func(name string) bool {
			column, isOfTable := strings.CutPrefix(name, t.prefix)
			return isOfTable && placeOf(t.before, Column{Name: column}) < 0 && !slices.Contains(g.Absent, name)
		}) && !slices.ContainsFunc(t.guarded, func(c Column) bool { return s.role(c) == roleNone && c.KeyPart == 0 })
		isDisturbed := slices.ContainsFunc(t.guarded, func(c Column) bool { return !t.keepsInPlace(c) })
		if isDisturbed || isUnrecorded {
			continue
		}

		for _, c := range t.now {
			if name := t.prefix + c.Name; !t.isCached(c) && (placeOf(t.before, c) < 0 || g.Knows(name)) {
				names = append(names, cmp.Or(g.entryOf(name), name))
			}
		}
	}
	return names
}

// layout has the columns of one table of the values in two descriptions.
type layout struct {
	table       string // see [Column].Table
	prefix      string // of its columns among the exclusions
	cached      []ColumnSpec
	before, now []Column
	guarded     []Column // those that may have held excluded data before: all uncached ones, unless they were seen to arrive
}

// layouts returns that of the mapping's own table, and those of the other tables that have an exclusion.
func (s Spec) layouts(g Guard, storedBefore, storedNow []byte) (all []layout) {
	before, now := decodeColumns(storedBefore), decodeColumns(storedNow)
	for table, cached := range s.cachedByTable() {
		t := layout{table: table, prefix: choose(table == "", "", table+"."), cached: cached, before: columnsOf(before, table), now: columnsOf(now, table)}
		hasExclusion := slices.ContainsFunc(g.Excluded, func(name string) bool { return s.tableOfColumn(name) == table })
		for _, c := range t.before {
			isKnown := g.Knows(t.prefix+c.Name) && !slices.Contains(g.Excluded, t.prefix+c.Name)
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

// keepsPosition reports whether a column has the same position among those that both descriptions have.
func (t layout) keepsPosition(c Column) bool {
	place := func(columns []Column) int {
		return placeOf(slices.DeleteFunc(slices.Clone(columns), func(other Column) bool { return !t.isShared(other) }), c)
	}
	return t.isShared(c) && place(t.before) == place(t.now)
}

// keepsInPlace reports whether a column keeps its position and has no new neighbour, which could be the column itself under a new name.
// Columns may be appended to the last one.
func (t layout) keepsInPlace(c Column) bool {
	wasLast := placeOf(t.before, c) == len(t.before)-1
	return t.keepsPosition(c) && !t.hasNewNeighbour(c, -1) && (wasLast || !t.hasNewNeighbour(c, +1))
}

// hasNewNeighbour reports whether a column has arrived on one side of another. A cached neighbour that only has a new name is not new.
func (t layout) hasNewNeighbour(c Column, side int) bool {
	unshared := func(columns []Column) (run []Column) {
		for at := placeOf(columns, c) + side; at >= 0 && at < len(columns) && !t.isShared(columns[at]); at += side {
			run = append(run, columns[at])
		}
		return run
	}

	gone, arrived := unshared(t.before), unshared(t.now)
	isRenamed := len(gone) == 1 && len(arrived) == 1 && t.isCached(gone[0])
	return len(arrived) > 0 && !isRenamed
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
