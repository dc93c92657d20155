package observe

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	workHalvesEvery = 5 * time.Minute

	// A parent is busy only from this much work on. A single change, such as a new name, is no reason to change a cache.
	busyChildrenMin = 10_000
	busyChangesMin  = 3

	changeKindsMax = 64 // of one parent table
)

// BusyParent is a table whose updates cause most of a cache's work. Its zero value means that there is none.
type BusyParent struct {
	Table   string
	Columns []string // that change most often, together
}

// ParentWork counts the rows that caches with parents have recently delivered, by their cause. Its methods may be called from any
// goroutine, and do nothing on nil.
type ParentWork struct {
	mu     sync.Mutex
	caches map[string]*cacheWork
}

type cacheWork struct {
	revision uint64
	halvedAt time.Time
	rows     map[string]int            // by the parent's table, or by "" for the cache's own changes
	updates  map[string]map[string]int // by the parent's table, and then by the changed columns
}

// NoteRows counts rows that are delivered because of a parent's table, or with "" because they have changed themselves.
func (w *ParentWork) NoteRows(cache string, revision uint64, parent string, rows int) {
	w.with(cache, revision, func(c *cacheWork) { c.rows[parent] += rows })
}

// NoteUpdate counts an update of a parent. The columns are joined by commas.
func (w *ParentWork) NoteUpdate(cache string, revision uint64, parent, columns string) {
	w.with(cache, revision, func(c *cacheWork) {
		if c.updates[parent] == nil {
			c.updates[parent] = map[string]int{}
		}
		if kinds := c.updates[parent]; kinds[columns] > 0 || len(kinds) < changeKindsMax {
			kinds[columns]++
		}
	})
}

// Busy returns the parent that causes more than half of the recent work of a cache's revision.
func (w *ParentWork) Busy(cache string, revision uint64) (busy BusyParent) {
	w.with(cache, revision, func(c *cacheWork) {
		all := 0
		for _, rows := range c.rows {
			all += rows
		}
		for table, kinds := range c.updates {
			if len(kinds) == 0 || c.rows[table] < busyChildrenMin || 2*c.rows[table] <= all {
				continue
			}
			columns := slices.MaxFunc(slices.Sorted(maps.Keys(kinds)), func(a, b string) int { return cmp.Compare(kinds[a], kinds[b]) })
			if kinds[columns] >= busyChangesMin {
				busy = BusyParent{Table: table, Columns: strings.Split(columns, ",")}
			}
		}
	})
	return busy
}

// Forget drops the counts of a cache that was removed.
func (w *ParentWork) Forget(cache string) {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.caches, cache)
	}
}

// with calls use with the counts of a revision, unless a later one has replaced them.
func (w *ParentWork) with(cache string, revision uint64, use func(*cacheWork)) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.caches == nil {
		w.caches = map[string]*cacheWork{}
	}

	c := w.caches[cache]
	if c == nil || c.revision < revision {
		c = &cacheWork{revision: revision, halvedAt: time.Now(), rows: map[string]int{}, updates: map[string]map[string]int{}}
		w.caches[cache] = c
	}
	if c.revision == revision {
		c.age()
		use(c)
	}
}

func (c *cacheWork) age() {
	times := time.Since(c.halvedAt) / workHalvesEvery
	if times == 0 {
		return
	}
	c.halvedAt = c.halvedAt.Add(times * workHalvesEvery)

	for _, counts := range append(slices.Collect(maps.Values(c.updates)), c.rows) {
		for name := range counts {
			if counts[name] >>= times; counts[name] == 0 {
				delete(counts, name)
			}
		}
	}
}
