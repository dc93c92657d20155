package mapping

import (
	"fmt"
	"slices"
	"strings"
)

// The columns under ignore_changes are only names, which need not be in the table. So a migration that drops or renames one of
// them does not stop the cache. Package binlog decides which updates are left out. In the other ways, each update counts.

func (s Spec) validateIgnoreChanges(f *faults) {
	if len(s.IgnoreChanges) > 0 && s.Mode != Invalidate {
		f.add("ignore_changes", "is only for mode invalidate, in which the application fills the cache")
		return
	}

	for i, name := range s.IgnoreChanges {
		field := fmt.Sprintf("ignore_changes[%d]", i)
		checkIdentifier(f, field, name)

		isSame := func(other string) bool { return strings.EqualFold(name, other) } // as in MySQL
		switch {
		case slices.ContainsFunc(s.IgnoreChanges[:i], isSame):
			f.add(field, "repeats %q", name)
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
