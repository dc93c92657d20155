package reconcile

import (
	"context"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// beforeSweep runs a function when the second phase begins to list the keys.
type beforeSweep struct {
	Target
	run func()
}

func (s beforeSweep) BeginSweep(ctx context.Context) (rediscache.Sweep, error) {
	s.run()
	return s.Target.BeginSweep(ctx)
}

func TestLateRow_DoesNotHideItsKeyFromBothPhases(t *testing.T) {
	t.Parallel()
	for _, mode := range []fsm.ReconciliationMode{fsm.ReconciliationRewrite, fsm.ReconciliationDryRun} {
		w := newWorld(t, 20, nil)
		w.exec("DELETE FROM orders WHERE id = ?", id(7))
		w.log.Must(t, fsm.ObserveTable{Mapping: "orders", Miss: "the table was restored"})

		restore := sync.OnceFunc(func() { w.exec("INSERT INTO orders VALUES (?, 'restored', 1, NULL)", id(7)) })
		w.lead(w.task(func(p *Parts) { p.Targets = map[string]Target{"cache": beforeSweep{w.target, restore}} }))
		w.ended(w.begin(fsm.ReconciliationOptions{Mode: mode, Orphans: true, Cap: 100}))

		w.log.View(func(s *fsm.State) {
			m, _ := s.Mapping("orders")
			_, hasEvent := s.Event(w.ref(7))
			if repairs := mode == fsm.ReconciliationRewrite; hasEvent != repairs || (m.Miss == nil) != repairs || s.PendingCount() > 1 {
				t.Errorf("%s: got the miss %+v and %d events; want the miss to end only with an event for the late row", mode, m.Miss, s.PendingCount())
			}
		})
	}
}
