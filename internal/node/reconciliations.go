package node

import (
	"context"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/explain"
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

// heldBack implements health.Parts.HeldBack.
func (v reconciliationsView) heldBack(id uint64) string {
	for _, p := range v.task.Progress() {
		if p.Reconciliation == id {
			return explain.HeldBack(p.Throttled, p.Waiting)
		}
	}
	return ""
}

// Agreement implements httpapi.Reconciliations.
func (v reconciliationsView) Agreement() []httpapi.Agreement {
	var out []httpapi.Agreement
	for _, a := range v.task.Agreement() {
		out = append(out, httpapi.Agreement(a))
	}
	return out
}

// Orphans implements httpapi.Reconciliations.
func (p *present) Orphans(ctx context.Context, of fsm.Reconciliation, at fsm.KeyCursor) (page api.Orphans, next fsm.KeyCursor, err error) {
	w := p.use()
	defer w.done()

	found, next, err := w.reconciliations.task.Orphans(ctx, of, at)
	for _, x := range found {
		kind := orphan.KindOf(x.Value)
		key := api.Orphan{Key: x.Key, Content: kind.Content, Spared: x.IsSpared}
		if kind.Expires {
			key.TTLMs = uint64(max(1, x.Value.TTLMillis))
		}
		page.Keys = append(page.Keys, key)
	}
	page.Covers = w.reconciliations.task.Covers(of)
	return page, next, err
}

// WithValues implements httpapi.Reconciliations.
func (v reconciliationsView) WithValues(of fsm.Reconciliation) (fsm.Reconciliation, bool) {
	return v.task.WithValues(of)
}
