package reconcile

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestRemovals_ThatNobodyAskedForArePaced(t *testing.T) {
	t.Parallel()
	const rows = 2 * removalsPerSecondMin
	for _, automatic := range []bool{true, false} {
		w := newWorld(t, rows, func(s *mapping.Spec) { s.Mode, s.Columns, s.Encoding = mapping.Invalidate, nil, "" })
		for i := range rows {
			w.cache.do("SET", w.key(i), "whatever a reader put there")
		}
		var largest atomic.Int64
		w.log.Must(t, fsm.ObserveTable{Mapping: "orders", Need: "the table was altered"})
		options := fsm.ReconciliationOptions{Mode: fsm.ReconciliationInvalidate, Cap: unlimited}
		id := w.log.Must(t, fsm.StartReconciliation{Mapping: "orders", Need: automatic, ReconciliationOptions: options}).Reconciliation.ID
		w.log.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
			if c, ok := ops[0].Command.(fsm.CheckpointReconciliation); ok {
				largest.Store(max(largest.Load(), int64(len(c.Repairs))))
			}
			return apply(ops...), nil
		})
		began, resign := time.Now(), w.lead(w.task(nil))
		p := w.ended(id)
		resign()
		switch took := time.Since(began); {
		case p.State != fsm.ReconciliationDone || p.Counts.Repaired != rows:
			t.Errorf("got %s %q with %+v, want done with %d repaired rows", p.State, p.Reason, p.Counts, rows)
		case automatic && (largest.Load() > removalsPerSecondMin/4 || took < 1500*time.Millisecond):
			t.Errorf("%d keys were removed within %v, up to %d at once", rows, took, largest.Load())
		case !automatic && largest.Load() != rows:
			t.Errorf("a person asked for it, and at most %d keys were removed at once", largest.Load())
		}
	}
}

func TestRemovals_RateFollowsTheKeysThatWereFoundUpToTheSetting(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		estimate, removed uint64
		setting, want     int
	}{{50, 0, 1_000, 20}, {1 << 30, 0, 1_000, 20}, {1, 3_000, 1_000, 300}, {1 << 30, 1 << 20, 1_000, 1_000}, {9_000, 0, 5, 5}, {9_000, 0, 0, 0}} {
		p := reconciliation{config: Config{RemovalsPerSecond: c.setting}, removals: newLimiter(uint64(c.setting)), estimate: c.estimate}
		p.logged.Mode, p.logged.Cause, p.logged.Counts.Repaired = fsm.ReconciliationInvalidate, "altered", c.removed
		if got := p.removalRate(); got != c.want {
			t.Errorf("%+v: %d a second", c, got)
		}
	}
}
