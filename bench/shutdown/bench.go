package main

import (
	"context"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// bench is one run.
type bench struct {
	options
	*command.Report
}

// all measures each part, on a cluster of its own.
func (b *bench) all(t harness.T) {
	var node string
	if len(b.Only) > 1 || !b.Has(partBulk) {
		node = b.Node(t, b.Profiles != "")
	}
	for _, part := range []struct {
		name string
		run  func(context.Context, *system.Quiesce) error
	}{
		{partPlanned, b.planned}, {partKill, b.killed}, {partCalm, b.calmRun}, {partGrants, b.grants},
	} {
		b.Part(t, part.name, func(t harness.T) error {
			q := system.StartQuiesce(t, harness.Options{Binary: node})
			if part.name != partPlanned && part.name != partKill { // they replace processes, whose time is gone then
				defer b.WatchOthers(part.name, q.PIDs)()
			}
			return part.run(t.Context(), q)
		})
	}
	b.Part(t, partBulk, b.bulk)
}

// progress is the leader, and how far the cluster is as it knows it: its applied index counts the entries of the log, its index what
// commands have changed.
func progress(ctx context.Context, q *system.Quiesce) (leader int, status api.Cluster, err error) {
	leader = q.Leader()
	status, err = q.StatusBy(ctx, leader)
	return leader, status, err
}

// put notes a sample of durations under the usual names.
func (b *bench) put(name string, s load.Sample) {
	b.Figures[name+"_ms_p50"], b.Figures[name+"_ms_p99"], b.Figures[name+"_ms_max"] = load.Ms(s.P50), load.Ms(s.P99), load.Ms(s.Max)
}

// row adds a sample of durations to the table.
func (b *bench) row(name string, s load.Sample) {
	b.Text("%s\tp50 %.1f ms, p99 %.1f ms, max %.1f ms (of %d)", name, load.Ms(s.P50), load.Ms(s.P99), load.Ms(s.Max), s.Steps)
}

var goals = []figure.Goal{
	{Figure: "planned_gap_ms_p50", Limit: 20, AtMost: true}, {Figure: "planned_gap_ms_max", Limit: 100, AtMost: true},
	{Figure: "kill_gap_ms_p50", Limit: 1_000, AtMost: true}, {Figure: "kill_gap_ms_max", Limit: 1_500, AtMost: true},
	{Figure: "elections", Limit: 0, AtMost: true},
}
