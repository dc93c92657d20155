package mapping

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// The columns under ignore_changes are only names, which need not be in the table. So a migration that drops or renames one of
// them does not stop the cache. Package binlog decides which updates are left out. In the other ways, each update counts. A parent's
// column is listed as TABLE.COLUMN.

// IgnoredOf returns the columns of a parent's table that are under ignore_changes.
func (s Spec) IgnoredOf(table string) (columns []string) {
	for _, name := range s.IgnoreChanges {
		if column, isOfTable := strings.CutPrefix(name, table+"."); isOfTable {
			columns = append(columns, column)
		}
	}
	return columns
}

// IgnoredInParents returns the names that an application's value may give to those columns of parents whose changes do not count, such
// as posts and tag_posts. The names in shared also stand for a column of the mapping's own table.
func (s Spec) IgnoredInParents(storedColumns []byte) (names, shared []string) {
	if s.Mode != Invalidate || len(s.Parents) == 0 {
		return nil, nil
	}
	var columns []Column
	_ = json.Unmarshal(storedColumns, &columns) // a mapping has none until the leader has seen its table

	for _, p := range s.Parents {
		ignored := s.IgnoredOf(p.Table)
		for _, c := range columns {
			if c.Table == p.Table && len(p.Columns) > 0 && !p.uses(c.Name) {
				ignored = append(ignored, c.Name)
			}
		}

		role := strings.TrimSuffix(strings.Join(p.Referring(), "_"), "_id")
		for _, column := range ignored {
			for _, name := range []string{column, role + "_" + column} {
				if slices.ContainsFunc(columns, func(c Column) bool { return c.Table == "" && strings.EqualFold(c.Name, name) }) {
					shared = append(shared, name)
				} else {
					names = append(names, name)
				}
			}
		}
	}
	return names, shared
}

// uses reports whether a parent is found, filtered or described by one of its columns.
func (p Parent) uses(column string) (isUsed bool) {
	p.visitColumns(false, true, func(name string) string {
		isUsed = isUsed || strings.EqualFold(name, column)
		return name
	})
	return isUsed
}

func (s Spec) validateIgnoreChanges(f *faults) {
	if len(s.IgnoreChanges) > 0 && s.Mode != Invalidate {
		f.add("ignore_changes", "is only for mode invalidate, in which the application fills the cache")
		return
	}

	for i, name := range s.IgnoreChanges {
		field := fmt.Sprintf("ignore_changes[%d]", i)
		column, isUsedByParent := name, false
		for _, p := range s.Parents {
			if ofParent, found := strings.CutPrefix(name, p.Table+"."); found {
				column, isUsedByParent = ofParent, isUsedByParent || p.uses(ofParent)
			}
		}
		checkIdentifier(f, field, column)

		isSame := func(other string) bool { return strings.EqualFold(name, other) } // as in MySQL
		switch {
		case slices.ContainsFunc(s.IgnoreChanges[:i], isSame):
			f.add(field, "repeats %q", name)
		case isUsedByParent:
			f.add(field, "%q is in its parent's on, where or columns, so its changes always count", name)
		case slices.ContainsFunc(s.PrimaryKey, isSame):
			f.add(field, "%q is part of the primary key, so its changes always count", name)
		case slices.ContainsFunc(s.KeyColumns, isSame):
			f.add(field, "%q is part of the cache's keys, so its changes always count", name)
		case slices.ContainsFunc(s.ReferringColumns(), isSame):
			f.add(field, "%q refers to a parent, so its changes always count", name)
		case slices.ContainsFunc(s.Where, func(c Condition) bool { return isSame(c.Column) }):
			f.add(field, "%q is used in where, so its changes always count", name)
		}
	}
}

// ignoredAfterRename returns the ignored columns after a column has got another name. That name may be listed already.
func (s Spec) ignoredAfterRename(from, to string) (names []string) {
	for _, name := range s.IgnoreChanges {
		if strings.EqualFold(name, from) {
			name = to
		}
		isListed := slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
		if !isListed {
			names = append(names, name)
		}
	}
	return names
}
