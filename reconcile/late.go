package reconcile

import (
	"context"
	"fmt"
	"slices"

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

// comparedRows has the key columns of the rows that the first phase has met.
type comparedRows struct{ tuples tupleSet }

func (c *comparedRows) add(rows []mapping.Row) {
	for _, row := range rows {
		c.tuples.add(row.Key...)
	}
}

func (c *comparedRows) has(row *mapping.Row) bool { return c.tuples.has(row.Key...) }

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
		if x.Row.Key != nil && !p.memory.compared.has(x.Row) {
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
		if err := p.enqueue(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// enqueue enqueues an event for each of some rows in one command.
func (p *reconciliation) enqueue(ctx context.Context, rows []fsm.RowRef) error {
	rows = p.comparer.Events(rows)
	result, err := p.propose(ctx, fsm.EnqueueEvents{Events: rows, Reconciliation: p.logged.ID,
		Drop: p.logged.Mode == fsm.ReconciliationInvalidate, LongKeys: fsm.HasLongKeys(rows), VeryLongKeys: fsm.HasVeryLongKeys(rows)})
	if err == nil && result.Refused() {
		return fmt.Errorf("%w: %s", errMoved, result.Detail)
	}
	return err
}
