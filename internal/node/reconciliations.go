package node

import (
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/reconcile"
)

// reconciliationsView implements httpapi.Reconciliations.
type reconciliationsView struct{ task *reconcile.Task }

// Progress implements httpapi.Reconciliations.
func (v reconciliationsView) Progress() []httpapi.ReconciliationProgress {
	var out []httpapi.ReconciliationProgress
	for _, p := range v.task.Progress() {
		out = append(out, httpapi.ReconciliationProgress{Reconciliation: p.Reconciliation, Mapping: p.Mapping, RowsPerSecond: p.RowsPerSecond, ETA: p.ETA, Waiting: p.Waiting, Throttled: p.Throttled, Open: p.Open, ChunkRows: p.ChunkRows})
	}
	return out
}

// Agreement implements httpapi.Reconciliations.
func (v reconciliationsView) Agreement() []httpapi.Agreement {
	var out []httpapi.Agreement
	for _, a := range v.task.Agreement() {
		out = append(out, httpapi.Agreement(a))
	}
	return out
}
