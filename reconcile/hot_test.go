package reconcile

import (
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// stuckRelay is a relay that has not reached the end of its table. The real one cannot be stopped there on purpose.
type stuckRelay struct {
	mu      sync.Mutex
	marks   uint64
	drained bool
	asked   chan struct{} // receives when a caller got the answer "not yet"
}

func newStuckRelay() *stuckRelay { return &stuckRelay{asked: make(chan struct{}, 1)} }

func (r *stuckRelay) Mark(string) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.marks++
	return r.marks
}

func (r *stuckRelay) Drained(source string, _ uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if source != "shop" {
		return false
	}
	if !r.drained {
		select {
		case r.asked <- struct{}{}:
		default:
		}
	}
	return r.drained
}

// drain makes the relay reach the end of its table with every read from now on.
func (r *stuckRelay) drain() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drained = true
}

func TestTask_RowsWithAnnouncedEventsAreHot(t *testing.T) {
	t.Parallel()
	const rows, planted = 2_000, 40
	w := newWorld(t, rows, nil)
	refs := w.unlink(0, rows, rows/planted)
	announced := w.log.Must(t, fsm.PrepareEvents{Source: "shop", Events: refs[:30], TTLMs: 60_000}).Prepared.ID
	if p := w.run(fsm.ReconciliationDryRun, 0, 0); (p.Counts != fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, InFlight: 30, Missing: 10}) {
		t.Errorf("announced: %+v", p.Counts)
	}
	w.log.Must(t, fsm.CancelPrepared{ID: announced})
	if p := w.run(fsm.ReconciliationDryRun, 0, 0); (p.Counts != fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, Missing: planted}) {
		t.Errorf("the transaction was rolled back: %+v", p.Counts)
	}
}

// A difference is not reported while the outbox table may have an event for it that was not read yet. The scan
// continues meanwhile.
func TestTask_DifferencesWaitForTheRelay(t *testing.T) {
	t.Parallel()
	const rows, planted = 5_000, 20
	w := newWorld(t, rows, nil)
	refs := w.unlink(0, 1_000, 1_000/planted)
	w.config.RelayWait = reconciliationTimeout
	relay := newStuckRelay()
	task := w.task(func(p *Parts) { p.Relays = relay })
	defer w.lead(task)()
	reconciliation := w.start(fsm.ReconciliationDryRun, 0, 0)
	p := w.until(reconciliation, "waiting for the relay", func(fsm.Reconciliation) bool {
		under := task.Progress()
		return len(under) == 1 && under[0].Waiting == waitRelay && under[0].Rows == rows
	})
	if p.Counts.Differences() != 0 || p.Counts.InFlight != 0 || p.State != fsm.ReconciliationRunning {
		t.Errorf("while the relay is behind: %s %+v", p.State, p.Counts)
	}
	w.log.Must(t, fsm.EnqueueEvents{Events: refs[:15]}) // the relay finds events for fifteen of them
	relay.drain()
	if p := w.ended(reconciliation); (p.Counts != fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, InFlight: 15, Missing: 5}) {
		t.Errorf("%+v", p.Counts)
	}
}

func TestTask_RelayThatNeedsTooLongMakesRowsHot(t *testing.T) {
	t.Parallel()
	const rows, planted = 1_000, 20
	w := newWorld(t, rows, nil)
	w.unlink(0, rows, rows/planted)
	w.config.RelayWait = 50 * time.Millisecond
	relay := newStuckRelay()
	resign := w.lead(w.task(func(p *Parts) { p.Relays = relay }))
	p := w.ended(w.start(fsm.ReconciliationDryRun, 0, 0))
	resign()
	if want := (fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, InFlight: planted}); p.Counts != want {
		t.Errorf("%+v, want %+v", p.Counts, want)
	}
}

// While the relay is paused, the reconciliation does not wait for it. Rows without a difference get their verdict
// anyway.
func TestTask_PausedRelayMakesWhatDiffersHotAtOnce(t *testing.T) {
	t.Parallel()
	const rows, planted = 1_000, 20
	w := newWorld(t, rows, nil)
	w.unlink(0, rows, rows/planted)
	w.config.RelayWait = reconciliationTimeout
	relay := newStuckRelay()
	w.log.Must(t, fsm.PauseOutbox{Scope: fsm.PauseSource, Name: "shop"})
	defer w.lead(w.task(func(p *Parts) { p.Relays = relay }))()
	if p := w.ended(w.start(fsm.ReconciliationDryRun, 0, 30_000)); (p.Counts != fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, InFlight: planted}) {
		t.Errorf("paused: %+v", p.Counts)
	}
	w.log.Must(t, fsm.ResumeOutbox{Scope: fsm.PauseSource, Name: "shop"})
	reconciliation := w.start(fsm.ReconciliationDryRun, 0, 0)
	<-relay.asked
	relay.drain()
	if p := w.ended(reconciliation); (p.Counts != fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, Missing: planted}) {
		t.Errorf("resumed: %+v", p.Counts)
	}
}

func TestTask_RepairThatAPersonAskedForDoesNotSkipWhatTheRelayLeavesOpen(t *testing.T) {
	t.Parallel()
	const rows, planted = 1_000, 20
	for mode, repaired := range map[fsm.ReconciliationMode]uint64{fsm.ReconciliationRewrite: planted, fsm.ReconciliationDryRun: 0} {
		w := newWorld(t, rows, nil)
		w.unlink(0, rows, rows/planted)
		w.config.RelayWait = 50 * time.Millisecond
		resign := w.lead(w.task(func(p *Parts) { p.Relays = newStuckRelay() }))
		p := w.ended(w.start(mode, rows, 0))
		resign()
		if want := (fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, InFlight: planted, Repaired: repaired}); p.Counts != want {
			t.Errorf("%s: got %+v, want %+v", mode, p.Counts, want)
		}
	}
}

// A mapping that needs reconciliation may have differences that no event explains, such as after a restart of Redis. If the relay cannot say
// which they are, all are repaired: otherwise the need would be over and the cache still wrong.
func TestTask_NeededReconciliationRepairsWhatTheRelayLeavesOpen(t *testing.T) {
	t.Parallel()
	const rows, planted, keys = 1_000, 20, 5
	for name, paused := range map[string]bool{"behind": false, "paused": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, _ := newKeyWorld(t, rows, nil)
			refs := w.unlink(0, rows, rows/planted)
			w.plantKeys(keys)
			w.config.RelayWait = 50 * time.Millisecond
			if paused {
				w.log.Must(t, fsm.PauseOutbox{Scope: fsm.PauseSource, Name: "shop"})
			}
			defer w.lead(w.task(func(p *Parts) { p.Relays = newStuckRelay() }))()
			w.log.Must(t, fsm.ObserveTable{Mapping: "orders", Need: "Redis restarted"})
			p := w.ended(w.log.Must(t, fsm.StartReconciliation{Mapping: "orders", Need: true, ReconciliationOptions: fsm.ReconciliationOptions{
				Mode: fsm.ReconciliationRewrite, Cap: fsm.TokenMax, Orphans: true}}).Reconciliation.ID)
			if want := (fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, InFlight: planted, Repaired: planted}); p.Counts != want {
				t.Errorf("%+v, want %+v", p.Counts, want)
			}
			if p.Keys.Orphan != keys || p.Keys.InFlight != 0 {
				t.Errorf("%+v", p.Keys)
			}
			w.log.View(func(s *fsm.State) {
				for _, ref := range refs {
					if _, enqueued := s.Event(ref); !enqueued {
						t.Errorf("row %s is not repaired", ref.PK)
					}
				}
			})
		})
	}
}

func TestTask_RowsWithoutAVerdictCauseNoQuestion(t *testing.T) {
	t.Parallel()
	const rows, planted, limit = 1_000, 20, 5
	w := newWorld(t, rows, nil)
	w.unlink(0, rows, rows/planted)
	w.config.RelayWait = 50 * time.Millisecond
	w.lead(w.task(func(p *Parts) { p.Relays = newStuckRelay() }))

	p := w.ended(w.start(fsm.ReconciliationRewrite, limit, 0))
	if p.State != fsm.ReconciliationDone || p.Counts.Repaired != limit {
		t.Errorf("got %s with %+v, want it done with %d repairs", p.State, p.Counts, limit)
	}
}
