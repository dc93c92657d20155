package reconcile

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A reconciliation first compares the rows with their keys, and then looks for keys without a row. A row that arrives in between
// without an event, as from a dump that is restored without the binary log, would hide its key from both phases: the first one has
// not met the row, and the second one finds that the key has a row. We call such a row late.
//
// So a reconciliation that ends a doubt remembers the rows that it has compared, and compares each other row that a key leads it to.
// A row that it does not remember only costs that second comparison.

// comparedRowsMax limits the rows that one reconciliation remembers, at eight bytes each.
const comparedRowsMax = 1 << 22

// comparedRows has hashes of the key columns of rows. Any goroutine may use it. A nil one has no rows, and remembers none.
type comparedRows struct {
	mu       sync.Mutex
	hashes   []uint64
	isSorted bool
}

var comparedSeed = maphash.MakeSeed()

func hashOfTuple(tuple []string) (hash uint64) {
	type link struct {
		earlier uint64
		part    string
	}
	for _, part := range tuple {
		hash = maphash.Comparable(comparedSeed, link{hash, part})
	}
	return hash
}

func (c *comparedRows) add(rows []mapping.Row) {
	if c == nil {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, row := range rows[:min(len(rows), comparedRowsMax-len(c.hashes))] {
		c.hashes = append(c.hashes, hashOfTuple(row.Key))
	}
	c.isSorted = false
}

func (c *comparedRows) has(row *mapping.Row) bool {
	if c == nil {
		return false
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isSorted {
		slices.Sort(c.hashes)
		c.isSorted = true
	}
	_, found := slices.BinarySearch(c.hashes, hashOfTuple(row.Key))
	return found
}

// comparedRowsOf returns the rows that this leader has compared for a reconciliation. They outlast its wait for an approval.
func (t *Task) comparedRowsOf(id uint64) *comparedRows {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.compared[id] == nil {
		t.compared[id] = &comparedRows{}
	}
	return t.compared[id]
}

// forgetComparedRows drops the rows of all reconciliations but the given ones.
func (t *Task) forgetComparedRows(unfinished []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.compared {
		if !slices.Contains(unfinished, id) {
			delete(t.compared, id)
		}
	}
}

// seeksLateRows reports whether the second phase looks for late rows. After reading only some shards, it would take the rows of
// all others for late.
func (p *reconciliation) seeksLateRows() bool {
	return p.endsDoubt && p.logged.Orphans && p.logged.Shards == "" && p.comparesRows()
}

// repairLateRows compares those of some rows with their keys that the first phase has not met, and returns how many of them differ.
// Unless this is a dry run, each of these gets an event. That needs no confirmation, because a needless event does no harm.
func (p *reconciliation) repairLateRows(ctx context.Context, found []compare.RowOfKey) (differing int, err error) {
	var late [][]string
	for _, x := range found {
		if x.Row.Key != nil && !p.compared.has(x.Row) {
			late = append(late, x.Row.Key)
		}
	}

	for batch := range slices.Chunk(late, sparseChunkRows) {
		read, err := p.comparer.ReadRows(ctx, p.mapping, batch)
		if err != nil {
			return 0, err
		}
		var rows []mapping.Row
		for _, row := range read {
			if row != nil {
				rows = append(rows, *row)
			}
		}

		results, err := p.comparer.Rows(ctx, rows)
		if err != nil {
			return 0, err
		}
		var stale []fsm.RowRef
		for _, result := range results {
			if result.Differs() && !result.Pending {
				stale = append(stale, result.Ref)
			}
		}

		differing += len(stale)
		if err := p.enqueueRepairs(ctx, stale); err != nil {
			return 0, err
		}
	}
	return differing, nil
}

// enqueueRepairs enqueues an event for each of some rows outside a checkpoint, unless this is a dry run.
func (p *reconciliation) enqueueRepairs(ctx context.Context, rows []fsm.RowRef) error {
	if p.logged.Mode == fsm.ReconciliationDryRun {
		return nil
	}

	for batch := range slices.Chunk(rows, p.repairsAtOnce()) {
		if err := p.paceRemovals(ctx, len(batch)); err != nil {
			return err
		}
		batch = p.comparer.Events(batch)
		result, err := p.propose(ctx, fsm.EnqueueEvents{Events: batch, Reconciliation: p.logged.ID,
			Drop: p.logged.Mode == fsm.ReconciliationInvalidate, LongKeys: fsm.HasLongKeys(batch), VeryLongKeys: fsm.HasVeryLongKeys(batch)})
		if err != nil {
			return err
		}
		if result.Refused() {
			return fmt.Errorf("%w: %s", errMoved, result.Detail)
		}
	}
	return nil
}
