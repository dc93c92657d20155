package reconcile

import (
	"context"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	// A removal that nobody asked for begins with removalsPerSecondMin. Later it removes, in each second, as many keys as
	// it has removed before divided by removalGrowth.
	removalGrowth        = 10
	removalsPerSecondMin = 20

	// pacedFor is how long after a wait for its rate a reconciliation gives its place to another one.
	pacedFor = 5 * time.Second
)

// removalRate returns how many rows may lose their keys in a second, or 0 without a limit. The reader of each removed key
// goes to MySQL, so the cluster limits the reconciliations that it begins itself. The rate follows the keys that were
// found and not the size of the table, because a cache may hold only a few of the rows.
func (p *reconciliation) removalRate() int {
	if p.removals == nil || !p.needed() {
		return 0
	}
	removesKeys := p.logged.Mode == fsm.ReconciliationInvalidate || p.mapping.Foreign()
	if !removesKeys {
		return 0
	}
	return int(min(max(p.logged.Counts.Repaired/removalGrowth, removalsPerSecondMin), uint64(p.config.RemovalsPerSecond)))
}

// repairsAtOnce returns the largest number of repairs in the next checkpoint.
func (p *reconciliation) repairsAtOnce() int {
	if perSecond := p.removalRate(); perSecond > 0 {
		return min(max(perSecond/4, 1), fsm.RepairsBatchMax)
	}
	return fsm.RepairsBatchMax
}

// paceRemovals waits until the keys of n rows may be removed: for its own rate, and for that of all reconciliations.
func (p *reconciliation) paceRemovals(ctx context.Context, n int) error {
	perSecond := p.removalRate()
	if perSecond == 0 || n == 0 {
		return nil
	}

	if p.removedAt.IsZero() {
		p.logger.Warn("keys of a cache may be stale, so all that cannot be verified are invalidated gradually",
			"cause", explain.Cause(p.logged.Cause), "rows_per_second", perSecond, "to_stop", fmt.Sprint("quiesce reconciliation pause ", p.logged.ID))
	}

	if wait := time.Duration(n)*time.Second/time.Duration(perSecond) - time.Since(p.removedAt); wait > 0 {
		p.progress.paced(fmt.Sprintf("removals %d/s", perSecond))
		if err := pause.For(ctx, wait); err != nil {
			return err
		}
	}

	err := p.spendFrom(ctx, p.removals, n)
	p.removedAt = time.Now()
	return err
}
