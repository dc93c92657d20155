package compare

import (
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// An application may compute a member that has the name of a column, as it does for a price with tax. That looks like a stale
// value until its key has been removed, and has come back with the same difference although the row has not changed. Another
// removal would only cause another miss, so such a difference is reported and no longer repaired.

const (
	// relapsesPerColumn is how many keys must have come back before the column's difference is left alone in all keys.
	relapsesPerColumn = 3
	// removalsPerColumn is how often a key is removed whose member is another one each time, as a signed link is.
	removalsPerColumn = 2

	removalsKeptMax = 1 << 15 // the first ones are kept, because the next reconciliation begins with the same rows
	removalsKeptFor = 48 * time.Hour
)

// Removal identifies a difference for which a key is removed, by hashes of the key and the row.
type Removal struct {
	value   uint64   // with what the key has held
	columns []uint64 // with each differing column
}

var removalSeed = maphash.MakeSeed()

// Removal has no columns unless the value of an adopted cache differs from its row.
func (r *Reading) Removal() (removal Removal) {
	type difference struct {
		key, column string
		row, value  mapping.Sum
	}
	removal.value = maphash.Comparable(removalSeed, difference{key: r.Key, row: r.Expected, value: r.Actual})
	for _, column := range r.Columns {
		removal.columns = append(removal.columns, maphash.Comparable(removalSeed, difference{key: r.Key, row: r.Expected, column: column}))
	}
	return removal
}

// Relapses remembers which removals have not helped in one cache. Its zero value is ready, and any goroutine may use it.
type Relapses struct {
	mu       sync.Mutex
	since    time.Time
	removed  map[uint64]int      // how often, by the hashes of removals
	relapsed map[string][]string // the first keys that have come back, by column
}

// Removed notes that the event for a removal was enqueued.
func (x *Relapses) Removed(removal Removal) {
	if len(removal.columns) == 0 {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.forgetOld()
	for _, hash := range append(removal.columns, removal.value) {
		if x.removed[hash] > 0 || len(x.removed) < removalsKeptMax {
			x.removed[hash]++
		}
	}
}

func (x *Relapses) forgetOld() {
	if time.Since(x.since) > removalsKeptFor {
		x.since = time.Now()
		x.removed = map[uint64]int{}
	}
}

// Columns returns those whose differences have come back.
func (x *Relapses) Columns() []string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Sorted(maps.Keys(x.relapsed))
}

// Recover is called when no key has such a difference any more, so that the columns are repaired again.
func (x *Relapses) Recover() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.relapsed = nil
}

// isFutile takes a confirmed difference, and reports whether a removal would mend none of its columns.
func (x *Relapses) isFutile(r *Reading) bool {
	if x == nil || len(r.Columns) == 0 {
		return false
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	if x.relapsed == nil {
		x.relapsed = map[string][]string{}
	}

	futile := true
	x.forgetOld()
	removal := r.Removal()
	isSameValue := x.removed[removal.value] > 0
	for i, hash := range removal.columns {
		keys := x.relapsed[r.Columns[i]]
		switch {
		case len(keys) == relapsesPerColumn:
		case !isSameValue && x.removed[hash] < removalsPerColumn:
			futile = false
		case !slices.Contains(keys, r.Key):
			x.relapsed[r.Columns[i]] = append(keys, r.Key)
		}
	}
	return futile
}

// excuse turns a difference that a removal would not mend into a value that is not understood.
func (r *Reading) excuse() {
	why := "keys come back with the same difference in " + strings.Join(r.Columns, ", ") + " after their removal"
	r.Result = Result{Verdict: mapping.NotComparable, Why: why, Key: r.Key, Values: r.Values, worst: r.worst}
	r.Relapsed = true
}
