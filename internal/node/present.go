package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// present is the work that is in force. It implements the API's ports and prometheus.Collector by passing each call on,
// so that the API outlives a reload.
type present struct{ atomic.Pointer[work] }

// use returns the work for a call that uses its servers. They stay open until the caller has called done.
func (p *present) use() *work {
	for {
		if w := p.Load(); w.requests.TryRLock() { // it fails only for a work that was replaced
			return w
		}
	}
}

func (w *work) done() { w.requests.RUnlock() }

// withCatalog calls f with the work in force, and converts its error from package catalog to package httpapi.
func withCatalog[T any](p *present, f func(*work) (T, error)) (T, error) {
	w := p.use()
	defer w.done()
	out, err := f(w)
	return out, apiErrorOf(err)
}

// apiErrorOf returns the error of package httpapi for one of package catalog.
func apiErrorOf(err error) error {
	if invalid, ok := errors.AsType[*mapping.InvalidError](err); ok {
		out := &httpapi.InvalidError{}
		for _, f := range invalid.Faults {
			out.Faults = append(out.Faults, api.Fault{Field: f.Field, Reason: f.Reason})
		}
		if unkeyed, isUnkeyed := errors.AsType[*mapping.UnkeyedError](err); isUnkeyed {
			return &mapping.UnkeyedError{Row: unkeyed.Row, Err: out}
		}
		return out
	}

	for _, pair := range []struct{ from, to error }{
		{catalog.ErrSourceUnreachable, httpapi.ErrSourceUnreachable},
		{catalog.ErrTargetUnreachable, httpapi.ErrTargetUnreachable},
		{catalog.ErrTableChanged, httpapi.ErrTableChanged},
	} {
		if failure := address.FailureOf(err); failure != nil && errors.Is(err, pair.from) {
			return errors.Join(pair.to, failure)
		}
		if errors.Is(err, pair.from) {
			return fmt.Errorf("%w%s", pair.to, strings.TrimPrefix(err.Error(), pair.from.Error()))
		}
	}
	return err
}

func (p *present) Check(ctx context.Context, name string, spec []byte) (httpapi.Checked, error) {
	checked, err := withCatalog(p, func(w *work) (catalog.Checked, error) {
		if err := w.mappings.CheckPrefixes(name, spec); err != nil {
			return catalog.Checked{}, err
		}
		return w.mappings.Check(ctx, name, spec)
	})
	return httpapi.Checked{Spec: checked.Spec, Source: checked.Source, Sources: checked.Sources, Target: checked.Target, Table: checked.Table,
		Columns: checked.Columns, Succession: checked.Succession}, err
}

func (p *present) Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error) {
	return withCatalog(p, func(w *work) (api.MappingCheck, error) { return w.mappings.Inspect(ctx, name, spec) })
}

func (p *present) Table(ctx context.Context, source, name string) (api.Table, error) {
	return withCatalog(p, func(w *work) (api.Table, error) { return w.mappings.Table(ctx, source, name) })
}

func (p *present) Tables(ctx context.Context, source string) ([]string, error) {
	return withCatalog(p, func(w *work) ([]string, error) { return w.mappings.Tables(ctx, source) })
}

func (p *present) SearchKeys(ctx context.Context, target string, asked api.KeySearch) (api.KeysFound, error) {
	return withCatalog(p, func(w *work) (api.KeysFound, error) { return w.mappings.SearchKeys(ctx, target, asked) })
}

func (p *present) Key(ctx context.Context, m fsm.Mapping, key []json.RawMessage, bytesMax int) (string, error) {
	return withCatalog(p, func(w *work) (string, error) { return w.mappings.Key(ctx, m, key, bytesMax) })
}

func (p *present) Keys(ctx context.Context, m fsm.Mapping, e httpapi.RowKeys) ([]string, error) {
	return withCatalog(p, func(w *work) ([]string, error) { return w.mappings.RequestKeys(ctx, m, catalog.RowKeys(e)) })
}

func (p *present) Look(ctx context.Context, m fsm.Mapping, key string) (api.KeyCheck, error) {
	return withCatalog(p, func(w *work) (api.KeyCheck, error) { return w.mappings.Look(ctx, m, key) })
}

func (p *present) Reconciliation(ctx context.Context, m fsm.Mapping, asked httpapi.ReconciliationAsked) (from, to string, err error) {
	from, to, err = p.Load().mappings.Reconciliation(ctx, m, catalog.ReconciliationAsked(asked)) // it asks no server
	return from, to, apiErrorOf(err)
}

func (p *present) PlanCache(ctx context.Context, name string, r api.CacheRequest, permit func(string) error) (api.CachePlan, error) {
	return withCatalog(p, func(w *work) (api.CachePlan, error) { return w.planner.Plan(ctx, name, r, permit) })
}

func (p *present) SurveyCache(ctx context.Context, name string, r api.SurveyRequest, permit func(string) error) (api.Survey, error) {
	return withCatalog(p, func(w *work) (api.Survey, error) { return w.planner.Survey(ctx, name, r, permit) })
}

func (p *present) CacheCommand(ctx context.Context, plan api.CachePlan) (fsm.PutCache, error) {
	return withCatalog(p, func(w *work) (fsm.PutCache, error) { return w.planner.Command(ctx, plan) })
}

func (p *present) Source(ctx context.Context, name string) (api.Server, bool) {
	w := p.use()
	defer w.done()
	return w.servers.Source(ctx, name)
}

func (p *present) Target(ctx context.Context, name string) (api.Server, bool) {
	w := p.use()
	defer w.done()
	return w.servers.Target(ctx, name)
}

func (p *present) OtherServer(kind, name string) []string {
	return p.Load().prober.OtherServer(reach.Server{Kind: kind, Name: name})
}

func (p *present) KillTransaction(ctx context.Context, id, reason string) (api.KillVerdict, error) {
	w := p.use()
	defer w.done()
	return w.transactions.KillTransaction(ctx, id, reason)
}

func (p *present) Transactions(ctx context.Context) api.Transactions {
	if w := p.Load(); w.opened.Load() { // the cluster's status is served while this node starts
		return w.transactions.Transactions(ctx)
	}
	return api.Transactions{}
}

func (p *present) Breakers() []api.Breaker                  { return p.Load().outbox.Breakers() }
func (p *present) Delivery(mapping string) httpapi.Delivery { return p.Load().outbox.Delivery(mapping) }
func (p *present) Sent(row fsm.RowRef) bool                 { return p.Load().outbox.Sent(row) }
func (p *present) Timeline(row fsm.RowRef) api.KeyTimeline  { return p.Load().outbox.Timeline(row) }

func (p *present) KeepGuards(mapping string) { p.Load().outbox.task.KeepGuards(mapping) }

func (p *present) Relays() []api.Relay       { return p.Load().relays.Relays() }
func (p *present) Captures() []api.Capture   { return p.Load().readers.captures() }
func (p *present) Serves(source string) bool { return p.Load().relays.task.Serves(source) }
func (p *present) Nudge(source string) bool  { return p.Load().relays.task.Nudge(source) }

func (p *present) Progress() []httpapi.ReconciliationProgress {
	return p.Load().reconciliations.Progress()
}

func (p *present) Agreement() []httpapi.Agreement { return p.Load().reconciliations.Agreement() }

func (p *present) WithValues(of fsm.Reconciliation) (fsm.Reconciliation, bool) {
	return p.Load().reconciliations.WithValues(of)
}

func (p *present) Status(mapping string) []api.Cache { return p.Load().caches.Status(mapping) }

func (p *present) History(mapping string) []api.CacheSample { return p.Load().caches.History(mapping) }

func (p *present) Wait(ctx context.Context, mapping string, moment time.Time) bool {
	return p.Load().caches.Wait(ctx, mapping, moment)
}

func (p *present) Barrier(ctx context.Context, caches []string) (api.BarrierResult, bool) {
	return p.Load().caches.Barrier(ctx, caches)
}

func (p *present) PublishesWatermarks() bool { return true }

// Describe describes nothing, because another configuration may have other metrics.
func (p *present) Describe(chan<- *prometheus.Desc) {}

func (p *present) Collect(out chan<- prometheus.Metric) {
	for _, c := range p.Load().collectors {
		c.Collect(out)
	}
}
