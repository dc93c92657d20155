package node

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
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

func (p *present) Check(ctx context.Context, name string, spec []byte) (httpapi.Checked, error) {
	w := p.use()
	defer w.done()
	return w.mappings.Check(ctx, name, spec)
}

func (p *present) Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error) {
	w := p.use()
	defer w.done()
	return w.mappings.Inspect(ctx, name, spec)
}

func (p *present) Table(ctx context.Context, source, name string) (api.Table, error) {
	w := p.use()
	defer w.done()
	return w.mappings.Table(ctx, source, name)
}

func (p *present) Key(ctx context.Context, m fsm.Mapping, key []json.RawMessage) (string, error) {
	w := p.use()
	defer w.done()
	return w.mappings.Key(ctx, m, key)
}

func (p *present) Keys(ctx context.Context, m fsm.Mapping, e httpapi.RowKeys) ([]string, error) {
	w := p.use()
	defer w.done()
	return w.mappings.Keys(ctx, m, e)
}

func (p *present) Look(ctx context.Context, m fsm.Mapping, key string) (api.KeyCheck, error) {
	w := p.use()
	defer w.done()
	return w.mappings.Look(ctx, m, key)
}

func (p *present) Reconciliation(ctx context.Context, m fsm.Mapping, asked httpapi.ReconciliationAsked) (from, to string, err error) {
	w := p.use()
	defer w.done()
	return w.mappings.Reconciliation(ctx, m, asked)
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

func (p *present) KillTransaction(ctx context.Context, id, reason string) (api.KillVerdict, error) {
	w := p.use()
	defer w.done()
	return w.transactions.KillTransaction(ctx, id, reason)
}

func (p *present) Transactions(ctx context.Context) api.Transactions {
	return p.Load().transactions.Transactions(ctx)
}

func (p *present) Breakers() []api.Breaker                  { return p.Load().outbox.Breakers() }
func (p *present) Delivery(mapping string) httpapi.Delivery { return p.Load().outbox.Delivery(mapping) }
func (p *present) Sent(row fsm.RowRef) bool                 { return p.Load().outbox.Sent(row) }
func (p *present) Timeline(row fsm.RowRef) api.KeyTimeline  { return p.Load().outbox.Timeline(row) }

func (p *present) Relays() []api.Relay       { return p.Load().relays.Relays() }
func (p *present) Captures() []api.Capture   { return p.Load().readers.captures() }
func (p *present) Serves(source string) bool { return p.Load().relays.Serves(source) }
func (p *present) Nudge(source string) bool  { return p.Load().relays.Nudge(source) }

func (p *present) Progress() []httpapi.ReconciliationProgress {
	return p.Load().reconciliations.Progress()
}

func (p *present) Agreement() []httpapi.Agreement { return p.Load().reconciliations.Agreement() }

func (p *present) Status(mapping string) []api.Cache { return p.Load().caches.Status(mapping) }

func (p *present) Wait(ctx context.Context, mapping string, moment time.Time) bool {
	return p.Load().caches.Wait(ctx, mapping, moment)
}

// Describe describes nothing, because another configuration may have other metrics.
func (p *present) Describe(chan<- *prometheus.Desc) {}

func (p *present) Collect(out chan<- prometheus.Metric) {
	for _, c := range p.Load().collectors {
		c.Collect(out)
	}
}
