package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/outbox/relay"
)

func openOutbox(name string, c config.SourceConfig) (*mysql.OutboxSource, error) {
	account, err := c.MySQL(name, func(c config.SourceConfig) string { return c.Outbox.DSN })
	if err != nil {
		return nil, err
	}
	source, err := mysql.OpenOutbox(account)
	if err != nil {
		return nil, fmt.Errorf("outbox: %w", err)
	}
	return source, nil
}

// LacksFences reports whether the leader could not check the fences of a source's prepared events.
func (p *present) LacksFences(ctx context.Context, source string) bool {
	w := p.use()
	defer w.done()

	outbox := w.servers.outboxes[source]
	return outbox != nil && outbox.LacksFences(ctx)
}

// rowMapper implements relay.Mapper.
type rowMapper struct {
	keys    func(context.Context, fsm.Mapping, catalog.RowKeys) ([]string, error)
	changed func(mapping string) string // returns why the mapping's table no longer fits, or ""
}

// Keys implements relay.Mapper.
func (m rowMapper) Keys(ctx context.Context, record fsm.Mapping, row relay.Keys) ([]string, error) {
	keys, err := m.keys(ctx, record, catalog.RowKeys(row))
	var invalid *mapping.InvalidError
	if errors.As(err, &invalid) && m.changed(record.Name) != "" { // the key belongs to the changed table; the row's former key may fit
		return keys, fmt.Errorf("%w: %s", relay.ErrWhole, m.changed(record.Name))
	}
	if invalid == nil {
		return keys, err
	}

	refusal := fmt.Errorf("%w: %s: %s", relay.ErrKey, invalid.Faults[0].Field, invalid.Faults[0].Reason)
	if unkeyed, isUnkeyed := errors.AsType[*mapping.UnkeyedError](err); isUnkeyed {
		return keys, &mapping.UnkeyedError{Row: unkeyed.Row, Err: refusal}
	}
	return keys, refusal
}

// relaysView shows the relays as the API does.
type relaysView struct{ task *relay.Task }

// Relays implements httpapi.Relays.
func (v relaysView) Relays() []api.Relay {
	out := []api.Relay{}
	for _, s := range v.task.Status() {
		if !s.Running {
			continue
		}
		x := api.Relay{Source: s.Source, State: s.State, Detail: s.Detail, Relayed: s.Relayed, Refused: s.Refused, OldestMs: uint64(s.Oldest.Milliseconds())}
		if s.Drained >= 0 {
			x.DrainedMs = max(uint64(s.Drained.Milliseconds()), 1)
		}
		out = append(out, x)
	}
	return out
}

var (
	descRelayed      = prometheus.NewDesc("quiesce_relay_rows_total", "Rows of the outbox table that this node has made events of.", []string{"source"}, nil)
	descRelayRefused = prometheus.NewDesc("quiesce_relay_refused_total", "Rows of the outbox table that this node has set aside.", []string{"source"}, nil)
	descRelayOldest  = prometheus.NewDesc("quiesce_relay_oldest_seconds", "Age of the first row of the last reading, as the leader sees it.", []string{"source"}, nil)
	descRelayRuns    = prometheus.NewDesc("quiesce_relay_running", "1 while the leader relays rows of the source.", []string{"source"}, nil)
	descFencesOpen   = prometheus.NewDesc("quiesce_relay_fences_open", "Fences that the leader's last look found held by an open transaction.", []string{"source"}, nil)
)

// relayCollector exports the metrics of the relays. Only the leader has gauges.
type relayCollector struct{ task *relay.Task }

// Describe implements prometheus.Collector.
func (c relayCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descRelayed, descRelayRefused, descRelayOldest, descRelayRuns, descFencesOpen} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c relayCollector) Collect(out chan<- prometheus.Metric) {
	for _, s := range c.task.Status() {
		out <- prometheus.MustNewConstMetric(descRelayed, prometheus.CounterValue, float64(s.RelayedTotal), s.Source)
		out <- prometheus.MustNewConstMetric(descRelayRefused, prometheus.CounterValue, float64(s.RefusedTotal), s.Source)
		if !s.Running {
			continue
		}
		runs := 0.0
		if s.State == relay.StateRunning {
			runs = 1
		}
		out <- prometheus.MustNewConstMetric(descRelayOldest, prometheus.GaugeValue, s.Oldest.Seconds(), s.Source)
		out <- prometheus.MustNewConstMetric(descRelayRuns, prometheus.GaugeValue, runs, s.Source)
		out <- prometheus.MustNewConstMetric(descFencesOpen, prometheus.GaugeValue, float64(s.Open), s.Source)
	}
}
