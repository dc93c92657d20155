package reconcile

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/quiescehq/quiesce/fsm"
)

var errTermOver = errors.New("the term is over")

// shortTerm is the log of a leader that may advance a reconciliation only a few times.
type shortTerm struct {
	testLog
	id    uint64
	steps atomic.Int64 // that are left
}

func (l *shortTerm) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	if l.steps.Load() <= 0 {
		return nil, errTermOver
	}
	before := l.reconciliation(l.id)
	results, err := l.testLog.Propose(ctx, ops...)
	if after := l.reconciliation(l.id); after.Cursor != before.Cursor || after.Scan != before.Scan {
		l.steps.Add(-1)
	}
	return results, err
}

// leadFor lets a new leader advance a reconciliation by some checkpoints, or to its end. The log ends the term, because a test that
// only watches would miss checkpoints on a busy machine.
func (w *world) leadFor(reconciliation uint64, checkpoints int) {
	w.t.Helper()
	term := &shortTerm{testLog: w.log, id: reconciliation}
	term.steps.Store(int64(checkpoints))
	resign := w.lead(w.task(func(p *Parts) { p.Log = term }))
	w.until(reconciliation, "further", func(p fsm.Reconciliation) bool {
		return term.steps.Load() <= 0 || p.State != fsm.ReconciliationRunning
	})
	resign()
}
