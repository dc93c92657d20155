package main

import (
	"context"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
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
	b.node = b.Node(t, b.Profiles != "")
	b.Say("starting MySQL and Redis")
	b.servers = stores.Start(t)
	for _, part := range []struct {
		name string
		run  func(context.Context, *world) error
	}{
		{partClean, b.clean}, {partPlanted, b.planted}, {partReads, b.readsBeside}, {partAlarms, b.alarms}, {partMemory, b.memory},
		{partSpots, b.spots}, {partSpotsOfMany, b.spotsOfMany}, {partSpotsUnderWrites, b.spotsUnderWrites},
	} {
		b.Part(t, part.name, func(t harness.T) error {
			w, err := b.newWorld(t)
			if err != nil {
				return err
			}
			return part.run(t.Context(), w)
		})
	}
}

var goals = []figure.Goal{
	{Figure: "reconciliation_ratio_bare_json", Limit: 0.85}, {Figure: "reconciliation_ratio_bare_hash", Limit: 0.85},
	{Figure: "invented", Limit: 0, AtMost: true}, {Figure: "false_alarms_under_load", Limit: 0, AtMost: true},
	{Figure: "rss_ratio_10m_to_10k", Limit: 2, AtMost: true},
	{Figure: "spot_cpu_percent_node_one", Limit: 2, AtMost: true}, {Figure: "spot_cpu_percent_mysql_one", Limit: 2, AtMost: true},
	{Figure: "spot_cpu_percent_redis_one", Limit: 2, AtMost: true}, {Figure: "spot_false_alarms", Limit: 0, AtMost: true},
	{Figure: "spot_notice_s_neighbours", Limit: 60, AtMost: true}, {Figure: "spot_notice_s_many_max", Limit: 60, AtMost: true},
	{Figure: "spot_one_key_ratio_promised", Limit: 1, AtMost: true},
}
