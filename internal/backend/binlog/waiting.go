package binlog

import (
	"context"
	"slices"
)

// A cache that no longer fits its table cannot write, so each change of a row only invalidates its keys, which stay absent until a person
// acts. A data migration that fills a new column would thereby empty the cache. So while a cache waits, it ignores the columns that it
// does not use.

// noteMigrated notes that a statement may have made a mapping wait.
func (s *Stream) noteMigrated(name string) {
	if s.uncompared == nil {
		s.uncompared = map[string]bool{}
	}
	s.uncompared[name] = true
}

// ignoreUncachedColumns lets the waiting caches of an UPDATE ignore the columns that they do not use.
func (s *Stream) ignoreUncachedColumns(ctx context.Context, l *layout) {
	if l.knowsWaits {
		return
	}
	l.knowsWaits = true

	for i := range l.keys {
		k := &l.keys[i]

		// An update often follows its migration so closely that the table was described after both. If the places are wrong, the repair
		// at the end of the wait makes up for it. Among shards, that repair covers only those that have not fitted.
		knowsPlaces := l.placesAreCertain(&s.current) || (k.shard == "" && l.placesAreLikely())
		if k.unfit != "" || !knowsPlaces || !s.waits(ctx, k.name) {
			continue
		}
		k.ignored = l.indexesOf(slices.Concat(k.ignores, l.table.unusedBy(k.followed)))
	}
}

// waits reports whether a cache that Quiesce writes does not fit its table. An adopted cache may use any column.
func (s *Stream) waits(ctx context.Context, name string) bool {
	if !s.request.Mappings[name].NeedsRow() {
		return false
	}
	if s.uncompared[name] {
		delete(s.uncompared, name)
		s.request.Compare(ctx, name)
	}
	return s.request.Waits(name)
}

// unusedBy returns the columns on which the keys and values of a mapping certainly do not depend.
func (t *watched) unusedBy(m followed) []string {
	// If a used column is gone, any column that the mapping has never seen may be its new name or its copy. The exception is a column
	// that was created with or after the loss.
	hasLostColumn := slices.ContainsFunc(m.uses, func(name string) bool { return t.columns[name].Name == "" })
	isDropped := func(name string) bool { return slices.Contains(t.dropped, name) } // another column may have taken its name
	known := slices.Concat(slices.DeleteFunc(slices.Clone(recall(m.rule).columns), isDropped), t.created)

	var unused []string
	for name := range t.columns {
		mayBeRenamed := hasLostColumn && !slices.Contains(known, name)
		isUsed := slices.Contains(m.uses, name) || slices.Contains(m.keyNames(), name)
		if !isUsed && !mayBeRenamed {
			unused = append(unused, name)
		}
	}
	return t.ignorable(unused)
}
