package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/reconcile"
)

func TestReconciliationTable_SaysWhatEachWaitsFor(t *testing.T) {
	pool.Parallel(t)
	waiting := api.Reconciliation{State: api.ReconciliationRunning, Progress: &api.ReconciliationProgress{Waiting: "turn"}}
	if got := fmt.Sprint(reconciliationTable([]api.Reconciliation{waiting})); !strings.Contains(got, "waiting: turn") {
		t.Errorf(`got %s, want a table with "waiting: turn"`, got)
	}
}

func TestOnceReport_TakesTheEstimateOfASampleAsItIs(t *testing.T) {
	pool.Parallel(t)
	log := solo.New("n1")
	log.Must(t, fsm.PutMapping{Name: "m", Source: "s", Target: "c", Spec: []byte("{}")})
	id := log.Must(t, fsm.StartReconciliation{Mapping: "m", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, SamplePPM: 100_000}}).Reconciliation.ID
	log.Must(t, fsm.CheckpointReconciliation{ID: id, Cursor: `["1"]`, Estimate: 500})
	if got := onceReport(log, &reconcile.Task{}, id, false).Reconciliation.Estimate; got != 500 {
		t.Errorf("estimate %d, want 500", got)
	}
}
