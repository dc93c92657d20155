package main

import (
	"context"
	"io"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func main() {
	command.Program[options]{Name: "scale", Parse: parse, Measure: measure}.Main()
}

// bench is one run.
type bench struct {
	options
	*command.Report
	node string // the binary that all parts use
}

var goals = []figure.Goal{
	{Figure: "elections_10k_instances", Limit: 0, AtMost: true}, {Figure: "lost_10k_instances", Limit: 0, AtMost: true},
	{Figure: "rss_10k_instances_mb", Limit: 500, AtMost: true},
	{Figure: "idle_cores", Limit: 0.02, AtMost: true}, {Figure: "rss_soak_ratio", Limit: 1.1, AtMost: true},
	{Figure: "idle_percent", Limit: 3, AtMost: true},
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "scale", goals, stdout, func(t harness.T) {
		b.node = b.Node(t, b.Profiles != "")
		b.Part(t, partFleet, b.fleet)
		b.Part(t, partIdle, b.idle)
		b.Part(t, partCache, b.idleCache)
		b.Part(t, partWaiters, b.waiters)
		b.Part(t, partSoak, b.soak)
	})
}
