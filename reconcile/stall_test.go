package reconcile

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
)

func TestTask_ReconciliationThatWaitsGivesUpItsPlace(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 100, nil)
	w.config.ReconciliationsMax = 1
	var record fsm.Mapping
	w.log.View(func(s *fsm.State) { record, _ = s.Mapping("orders") })
	w.log.Must(t, fsm.PutMapping{Name: "others", Source: "elsewhere", Target: record.Target, Table: record.Table, Spec: record.Spec, Columns: record.Columns})
	w.log.Must(t, fsm.StartReconciliation{Mapping: "others", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun}})
	task := w.task(nil)
	defer w.lead(task)()
	if p := w.ended(w.start(fsm.ReconciliationDryRun, 0, 0)); p.Counts.Equal != 100 {
		t.Errorf("got %+v, want 100 equal rows", p)
	}
	if first := task.Progress()[0]; first.Waiting != "source_missing" {
		t.Errorf("got %+v, want it to wait with source_missing", first)
	}
}

func TestTask_UnknownErrorThatRepeatsFailsWithTheServersText(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 100, nil)
	w.exec("ALTER TABLE " + w.mapping.Spec().Table + " DISCARD TABLESPACE")
	if p := w.run(fsm.ReconciliationDryRun, 0, 0); p.State != fsm.ReconciliationFailed || !strings.Contains(p.Reason, "discarded") {
		t.Errorf(`got %s: %s; want a failure whose reason says "discarded"`, p.State, p.Reason)
	}
}

func TestTask_BacklogOfAnotherTargetHoldsUpOnlyItsOwnMappings(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 100, nil)
	w.config.ReconciliationsMax, w.config.BacklogMax = 1, 1
	var record fsm.Mapping
	w.log.View(func(s *fsm.State) { record, _ = s.Mapping("orders") })
	w.log.Must(t, fsm.PutMapping{Name: "others", Source: record.Source, Target: "full", Table: record.Table, Spec: record.Spec, Columns: record.Columns})
	w.log.Must(t, fsm.EnqueueEvents{Events: []fsm.RowRef{{Mapping: "others", PK: `["1"]`}, {Mapping: "others", PK: `["2"]`}}})
	w.log.Must(t, fsm.StartReconciliation{Mapping: "others", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun}})
	task := w.task(func(p *Parts) { p.Targets["full"] = w.target })
	defer w.lead(task)()
	if p := w.ended(w.start(fsm.ReconciliationDryRun, 0, 0)); p.Counts.Equal != 100 {
		t.Errorf("got %+v, want 100 equal rows", p)
	}
	harness.Until(t, `the first one is throttled by "backlog 2 > 1"`, func() bool { return task.Progress()[0].Throttled == "backlog 2 > 1" })
}
