package main

import (
	"context"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// bench is one run.
type bench struct {
	options
	*command.Report
	node    string // the binary that all parts use
	servers *stores.Pair
}

// all measures each part, on a cluster of its own.
func (b *bench) all(t harness.T) {
	b.node = b.Node(t, true) // with the profiler, which also allows it to collect its garbage before its memory is read
	b.Say("starting MySQL and Redis")
	b.servers = stores.Start(t)
	for _, part := range []struct {
		name string
		run  func(context.Context, *world) error
	}{
		{partLag, b.lags}, {partInsert, b.inserts}, {partPending, b.pendings},
	} {
		b.Part(t, part.name, func(t harness.T) error {
			w, err := b.newWorld(t)
			if err != nil {
				return err
			}
			if part.name != partPending { // this part replaces a process, whose processor time is lost then
				defer b.WatchOthers(part.name, w.pids)()
			}
			return part.run(t.Context(), w)
		})
	}
}

// pids of all servers that take part.
func (w *world) pids() []int {
	mysql, redis := w.PIDs()
	return append(w.q.PIDs(), mysql, redis)
}

// put notes the percentiles of durations.
func (b *bench) put(name string, s load.Sample) {
	b.Figures[name+"_p50_ms"], b.Figures[name+"_p99_ms"], b.Figures[name+"_max_ms"] = load.Ms(s.P50), load.Ms(s.P99), load.Ms(s.Max)
}

var goals = []figure.Goal{
	{Figure: "lag_p99_ms_direct", Limit: 25, AtMost: true}, {Figure: "lag_p99_ms_prepared", Limit: 25, AtMost: true},
	{Figure: "lag_p99_ms_outbox", Limit: 60, AtMost: true}, {Figure: "lag_p99_ms_trigger", Limit: 60, AtMost: true},
	{Figure: "lag_p99_ms_outbox_nudge", Limit: 25, AtMost: true}, {Figure: "lag_p99_ms_trigger_nudge", Limit: 25, AtMost: true},
	{Figure: "restart_1m_s", Limit: 5, AtMost: true},
}
