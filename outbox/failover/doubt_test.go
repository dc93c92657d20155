package failover

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
)

// doubtful returns a log with mappings of each kind, which all need reconciliation, and what starts their
// reconciliations.
func doubtful(t *testing.T) (*memory, *repairs) {
	m := newMemory(t)
	m.Must(t, fsm.PutMapping{Name: "carts", Source: "main", Target: "cache", Spec: []byte(`{"mode":"write_through","owns_prefix":true}`)})
	m.Must(t, fsm.PutMapping{Name: "menus", Source: "main", Target: "cache", Spec: []byte(`{"mode":"invalidate","owns_prefix":true}`)})
	m.Must(t, fsm.ObserveServer{Kind: fsm.ServerTarget, Name: "cache", Identity: "x", Cause: "restarted"})
	d := repairsOf(m.newTask(t, Default(), nil, nil))
	d.Policy.Retry = time.Nanosecond
	return m, d
}

const startsFree = 3

// repairs starts the reconciliations for what a task has seen, as package health does in a node. No slow reader holds one up.
type repairs struct {
	*health.Repairer
	follows   bool              // the changes of the tables arrive
	postponed map[string]string // by mapping: why the last step has started no reconciliation
}

func repairsOf(task *Task) *repairs {
	d := &repairs{follows: true, postponed: map[string]string{}}
	d.Repairer = &health.Repairer{
		Log:        task.Log,
		Logger:     task.Logger,
		Policy:     health.DefaultPolicy(),
		CheckTable: func(context.Context, string) {},
		Observe: func(f *health.Facts) {
			f.Room = task.Room(f.Mapping.Target)
			f.Follows = d.follows
			f.Horizon.Earlier = f.NowMs + 1
			d.postponed[f.Mapping.Name] = health.Decide(f).Repair.Postponed
		},
	}
	return d
}

func (m *memory) reconciliationOf(mapping string) (p fsm.Reconciliation) {
	d, _ := m.need(mapping)
	m.View(func(s *fsm.State) { p, _ = s.Reconciliation(d.Reconciliation) })
	return p
}

func TestNeed_IsEndedByAReconciliationThatFitsTheMapping(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.Look(t.Context())
	for mapping, want := range map[string]struct {
		mode    fsm.ReconciliationMode
		orphans bool
	}{
		"orders": {fsm.ReconciliationRewrite, true}, "carts": {fsm.ReconciliationRewrite, true}, "pages": {fsm.ReconciliationInvalidate, true}, "menus": {fsm.ReconciliationInvalidate, true},
	} {
		p := m.reconciliationOf(mapping)
		if p.Mode != want.mode || p.Orphans != want.orphans || p.Cap != fsm.TokenMax || p.Fill || p.From != "" || p.SamplePPM != 0 {
			t.Errorf("%s: %+v", mapping, p)
		}
		m.Must(t, fsm.FinishReconciliation{ID: p.ID})
		if _, ok := m.need(mapping); ok {
			t.Errorf("%s: the need outlives its reconciliation", mapping)
		}
	}
}

func TestNeed_WaitsForAReconciliationThatIsHeld(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.Look(t.Context())
	held, paused := m.reconciliationOf("carts"), m.reconciliationOf("orders")
	m.Must(t, fsm.AskForApproval{ID: held.ID, ApprovalFor: fsm.ApproveOrphans, Reason: "3 keys without a row"})
	m.Must(t, fsm.PauseReconciliation{ID: paused.ID})
	for range 3 {
		d.Look(t.Context())
	}
	if now := m.reconciliationOf("carts"); now.ID != held.ID || now.State != fsm.ReconciliationAwaitingApproval {
		t.Errorf("a reconciliation that awaits approval was followed by another: %+v", now)
	}
	if now := m.reconciliationOf("orders"); now.ID != paused.ID {
		t.Errorf("a paused reconciliation was followed by another: %+v", now)
	}
	m.Must(t, fsm.CancelReconciliation{ID: held.ID})
	d.Look(t.Context())
	if now := m.reconciliationOf("carts"); now.ID == held.ID || now.State != fsm.ReconciliationRunning {
		t.Errorf("a reconciliation that was cancelled ends no need, and is followed by none: %+v", now)
	}
}

// A reconciliation that waits for approval does not delay the one for a new need. It is ended only if this task began
// it.
func TestNeed_NewOneDoesNotWaitForWhatTheLastOneAsks(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.Look(t.Context())
	held, need := m.reconciliationOf("carts"), "restarted again"
	m.Must(t, fsm.AskForApproval{ID: held.ID, ApprovalFor: fsm.ApproveOrphans, Reason: "3 keys without a row"})
	theirs := m.reconciliationOf("orders").ID
	m.Must(t, fsm.CancelReconciliation{ID: theirs})
	m.Must(t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite}})
	m.View(func(s *fsm.State) { p, _ := s.Unfinished("orders"); theirs = p.ID })
	m.Must(t, fsm.AskForApproval{ID: theirs, ApprovalFor: fsm.ApproveCap, Reason: "more differ"})
	m.Must(t, fsm.ObserveServer{Kind: fsm.ServerTarget, Name: "cache", Before: "x", Identity: "y", Cause: fsm.Cause(need)})
	d.Look(t.Context())
	if now := m.reconciliationOf("carts"); now.ID == held.ID || now.State != fsm.ReconciliationRunning || string(now.Cause) != need {
		t.Errorf("the new need has %+v", now)
	}
	m.View(func(s *fsm.State) {
		if p, _ := s.Reconciliation(held.ID); p.State != fsm.ReconciliationCancelled || p.Reason == "" {
			t.Errorf("the reconciliation of the last need is %+v", p)
		}
		if p, _ := s.Reconciliation(theirs); p.State != fsm.ReconciliationAwaitingApproval {
			t.Errorf("somebody's reconciliation is %+v", p)
		}
	})
	m.Must(t, fsm.CancelReconciliation{ID: theirs})
	d.Look(t.Context())
	if now := m.reconciliationOf("orders"); string(now.Cause) != need {
		t.Errorf("after somebody's reconciliation: %+v", now)
	}
}

// Redis was restarted, and more mappings need a reconciliation than may run at once.
func TestNeed_NextReconciliationBeginsWhenOneHasEnded(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.Policy.Retry = time.Hour
	for i := range fsm.ReconciliationsRunningMax - 3 { // one more than may run at once
		name := fmt.Sprintf("more%02d", i)
		m.Must(t, fsm.PutMapping{Name: name, Source: "main", Target: "cache", Spec: []byte(`{"mode":"write_through"}`)})
		m.Must(t, fsm.ObserveTable{Mapping: name, Need: "restarted"})
	}
	started := func() (all []fsm.Reconciliation) {
		d.Look(t.Context())
		m.View(func(s *fsm.State) {
			s.Reconciliations(0, func(p fsm.Reconciliation) bool { all = append(all, p); return true })
		})
		return all
	}
	started()
	first := started() // no slot is free
	if len(first) != fsm.ReconciliationsRunningMax {
		t.Fatalf("%d have begun", len(first))
	}
	m.Must(t, fsm.FinishReconciliation{ID: first[0].ID})
	if n := len(started()); n != len(first)+1 {
		t.Errorf("%d have begun after one has ended", n)
	}
}

// A reconciliation fails if the table has changed. When the table fits again, the next one begins at once.
func TestNeed_HealedMappingIsReconciledAtOnce(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.Policy.Retry = time.Hour
	d.Look(t.Context())
	failed := m.reconciliationOf("orders")
	m.Must(t, fsm.FinishReconciliation{ID: failed.ID, Reason: "table_changed"})
	d.Look(t.Context())
	if now := m.reconciliationOf("orders"); now.ID != failed.ID {
		t.Errorf("nothing has changed, and another has begun: %+v", now)
	}
	for _, changed := range []string{"column note is gone", ""} {
		var record fsm.Mapping
		m.View(func(s *fsm.State) { record, _ = s.Mapping("orders") })
		m.Must(t, fsm.ObserveTable{Mapping: "orders", Index: record.Index, Changed: fsm.Cause(changed)})
		d.Look(t.Context())
		if now := m.reconciliationOf("orders"); (now.ID != failed.ID && now.State == fsm.ReconciliationRunning) != (changed == "") {
			t.Errorf("change %q: %+v", changed, now)
		}
	}
}

func TestFill_BeginsWhenChangesArriveAndIsNeverPostponed(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.follows, d.Policy.Retry = false, time.Hour
	put := fsm.PutCache{Fill: true, Mapping: fsm.PutMapping{Name: "new", Spec: []byte(`{"mode":"write_through","ttl_ms":60000}`)}}
	m.Must(t, put)
	if waiting := d.Step(t.Context()); !waiting || m.reconciliationOf("new").ID != 0 {
		t.Fatal("the fill does not wait for the table's changes")
	}
	d.follows = true
	for round := range 2 * startsFree {
		d.Look(t.Context())
		p := m.reconciliationOf("new")
		if !p.Fill || p.Mode != fsm.ReconciliationRewrite {
			t.Fatalf("fill %d: %+v", round, p)
		}
		m.Must(t, fsm.FinishReconciliation{ID: p.ID})
		m.Must(t, put)
	}
}

func TestFill_IsFollowedAtOnceWhenItsOwnTriggersAreReplaced(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.Policy.Retry = time.Hour
	begins := func(cause fsm.Command) bool {
		m.Must(t, cause)
		d.Look(t.Context())
		p := m.reconciliationOf("new")
		if p.State == fsm.ReconciliationRunning {
			m.Must(t, fsm.FinishReconciliation{ID: p.ID})
		}
		return p.State == fsm.ReconciliationRunning
	}
	for range startsFree {
		begins(fsm.PutCache{Fill: true, Mapping: fsm.PutMapping{Name: "new", Spec: []byte(`{"mode":"write_through"}`)}})
	}
	for i, want := range []bool{true, true, false} {
		if got := begins(fsm.ObserveTable{Mapping: "new", Need: "its triggers were created anew"}); got != want {
			t.Errorf("need %d after the fill begins at once: %v", i+1, got)
		}
	}
}

func TestNeed_ScanRemovesWhatItFoundAlthoughItsCauseRecurs(t *testing.T) {
	t.Parallel()
	cascade := fsm.ObserveTable{Mapping: "new", Need: "a cascade", Overflow: true}
	m, d := doubtful(t)
	m.Must(t, fsm.PutMapping{Name: "new", Spec: []byte(`{"mode":"write_through","owns_prefix":true}`)})
	m.Must(t, cascade)
	d.Look(t.Context())
	id := m.reconciliationOf("new").ID
	after := func(commands ...fsm.Command) (p fsm.Reconciliation) {
		for _, c := range commands {
			m.Must(t, c)
		}
		d.Look(t.Context())
		m.View(func(s *fsm.State) { p, _ = s.Reconciliation(id) })
		return p
	}
	found := fsm.CheckpointKeys{ID: id, Counts: fsm.KeyCounts{Orphan: 3}}
	question, ownAnswer := fsm.AskForApproval{ID: id, ApprovalFor: fsm.ApproveOrphans}, fsm.ApproveReconciliation{ID: id, Limit: fsm.TokenMax}
	if p := after(found, cascade, question, ownAnswer); p.State != fsm.ReconciliationRunning {
		t.Fatalf("it does not go on to remove these keys, and those of later cascades: %+v", p)
	}
	if p := after(fsm.ObserveTable{Mapping: "new", Need: "TRUNCATE"}); p.State != fsm.ReconciliationCancelled {
		t.Errorf("it would remove the keys of a truncated table without approval: %+v", p)
	}
}

// Otherwise the status would offer to approve a reconciliation that the next look replaces.
func TestNeed_IsNotPostponedWhileAnEarlierReconciliationRuns(t *testing.T) {
	t.Parallel()
	m, d := doubtful(t)
	d.Policy.Retry = time.Hour
	d.Look(t.Context())
	m.Must(t, fsm.ObserveTable{Mapping: "orders", Need: "again"})
	if d.Look(t.Context()); d.postponed["orders"] != "" {
		t.Error(d.postponed["orders"])
	}
}
