package main

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func main() {
	command.Program[options]{Name: "wide", Parse: parse, Measure: measure}.Main()
}

var parts = []string{"locks", "services", "caches", "scan", "prepared", "restart", "disk"}

type options struct {
	command.Options
	cli   string
	times int
	each  time.Duration
}

func parse(args []string, out io.Writer) (options, error) {
	var o options
	flags := o.Flags("wide", parts, "CPU and heap profiles of the first three parts at the larger size", out)
	flags.StringVar(&o.cli, "cli", "", "a quiesce that is built already")
	flags.IntVar(&o.times, "times", 10, "the larger size, as a multiple of the usual one")
	flags.DurationVar(&o.each, "each", 100*time.Millisecond, "how long each operation is repeated; 0 for once")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	if o.times < 2 || o.times > 50 {
		return o, errors.New("-times: between 2 and 50")
	}
	return o, nil
}

// bench is one run.
type bench struct {
	options
	*command.Report
	node string // the binary that all parts use
}

var goals = []figure.Goal{
	{Figure: "damaged_service_ms", Limit: 5, AtMost: true},
	{Figure: "rollout_restart_ratio", Limit: 2, AtMost: true},
	{Figure: "new_names_ratio", Limit: 1.5, AtMost: true},
	{Figure: "holding_waiters_ratio", Limit: 3, AtMost: true},
	{Figure: "session_page_ratio", Limit: 1.5, AtMost: true},
	{Figure: "idle_adopted_names_per_s", Limit: 3_000, AtMost: true},
	{Figure: "prepared_beside_open_s", Limit: 4, AtMost: true},
	{Figure: "restart_after_events_ratio", Limit: 2, AtMost: true},
	{Figure: "deposed_growth_mib", Limit: 64, AtMost: true},
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "wide", goals, stdout, func(t harness.T) {
		b.node = b.Node(t, b.Profiles != "")
		if b.cli == "" {
			b.cli = harness.Build(t, b.Root, "cmd/quiesce")
		}

		b.Part(t, "locks", b.locks)
		b.Part(t, "services", b.services)
		b.Part(t, "caches", b.caches)
		b.Part(t, "scan", b.scan)
		b.Part(t, "prepared", b.prepared)
		b.Part(t, "restart", b.restart)
		b.Part(t, "disk", b.disk)
	})
}
