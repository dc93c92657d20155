package alert

import (
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// check does what the task does at each tick, and returns the condition of one kind.
func (l *lingering) check(m *memory, kind Kind) (n Notice, holds bool) {
	m.View(func(s *fsm.State) {
		found := conditions(s, s.Now(), time.Hour)
		l.keep(s, found)
		n, holds = found[subject{kind, "orders"}]
	})
	return n, holds
}

func TestTask_DeadLetterThatIsTriedAgainIsNotResolved(t *testing.T) {
	t.Parallel()
	m, r := newMemory(t), newReceiver(t, "")
	start(t, m, Hook{URL: r.URL, Kinds: []Kind{DeadLetter, Need}})
	m.bury(t, 1, "wrong_type")
	r.await(t, 1)

	// The notice of a later need shows that the task has seen the retry.
	m.Must(t, fsm.EnqueueEvents{Events: []fsm.RowRef{row(1)}})
	m.Must(t, fsm.ObserveTable{Mapping: "orders", Need: "flushed"})
	r.await(t, 2)
	m.Must(t, fsm.PutMapping{Name: "other"})
	m.Must(t, fsm.ObserveTable{Mapping: "other", Need: "flushed"})
	r.await(t, 3)
	for _, n := range r.all() {
		if n.State == Resolved {
			t.Fatalf("got %+v before the row was delivered", n)
		}
	}

	m.Must(t, fsm.SettleEvents{Events: []fsm.Settlement{{Row: row(1), Revision: 1, Token: 1 << 40}}})
	if n := r.await(t, 4); n.Kind != DeadLetter || n.State != Resolved {
		t.Errorf("got %+v, want the end of the dead letter", n)
	}
}

func TestTask_DivergenceOutlastsAComparisonOfOtherRows(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	compare := func(from string, stale uint64) {
		options := fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, From: from}
		id := m.Must(t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: options}).Reconciliation.ID
		m.Must(t, fsm.CheckpointReconciliation{ID: id, Counts: fsm.ReconciliationCounts{Rows: stale, Stale: stale}})
		m.Must(t, fsm.FinishReconciliation{ID: id, Keep: true})
	}

	var l lingering
	for _, step := range []struct {
		from  string
		stale uint64
		holds bool
	}{{"", 2, true}, {`["5"]`, 0, true}, {"", 0, false}} {
		compare(step.from, step.stale)
		if _, holds := l.check(m, Divergence); holds != step.holds {
			t.Errorf("after %+v, the condition holds: %t", step, holds)
		}
	}
}
