package main

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// runReconciliation runs a reconciliation of the orders. If the cluster has started one by itself, that one ends first.
func (d *demo) runReconciliation(mode string) api.Reconciliation {
	var started api.ReconciliationStarted
	d.await("a reconciliation to begin", func() string {
		answer, err := d.cluster.Caller().Do(d.Context(), harness.Request{Method: http.MethodPost, Path: "/v1/reconciliations",
			Body: api.StartReconciliation{Mapping: mappingName, ReconciliationOptions: api.ReconciliationOptions{Mode: mode, ConfirmDelayMs: 5_000}}})
		if err == nil {
			err = answer.Into(&started)
		}
		if err != nil && answer.Problem().Code != api.CodeReconciliationRunning {
			d.Fatalf("start a reconciliation: %v", err)
		}
		return text(err)
	})
	return d.passed(started.ID)
}

func text(err error) string {
	if err != nil {
		return err.Error()
	}
	return ""
}

// passed waits for the end of a reconciliation, and returns it.
func (d *demo) passed(id uint64) (reconciliation api.Reconciliation) {
	d.await("a reconciliation to end", func() string {
		d.get(reconciliationPath(id), &reconciliation)
		if reconciliation.State == "running" {
			return fmt.Sprintf("reconciliation %d is at %q with %+v", reconciliation.ID, reconciliation.Cursor, reconciliation.Counts)
		}
		return ""
	})
	if reconciliation.State != "done" {
		d.Fatalf("reconciliation %d ended as %s: %s", reconciliation.ID, reconciliation.State, reconciliation.Reason)
	}
	return reconciliation
}

func reconciliationPath(id uint64) string { return "/v1/reconciliations/" + strconv.FormatUint(id, 10) }

// awaitVouched waits until no mapping needs reconciliation. Until then, the cluster may start one by itself, which
// would repair the planted differences.
func (d *demo) awaitVouched() {
	d.await("the cluster to vouch for the cache", func() string {
		for _, m := range d.outbox().Mappings {
			if m.NeedsReconciliation != nil {
				return fmt.Sprintf("%s: %+v", m.Mapping, *m.NeedsReconciliation)
			}
		}
		return ""
	})
}

// differences returns the keys that a reconciliation reported, sorted. One page has all of them, because the demo
// plants only a few.
func (d *demo) differences(id uint64) (stale, missing []string) {
	var found api.Differences
	d.get(reconciliationPath(id)+"/differences", &found)
	for _, d := range found.Differences {
		switch d.Class {
		case "stale":
			stale = append(stale, d.Key)
		case "missing":
			missing = append(missing, d.Key)
		}
	}
	slices.Sort(stale)
	slices.Sort(missing)
	return stale, missing
}
