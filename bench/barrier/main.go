package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	partWriters = "writers"
	partFlood   = "flood"
	partCaches  = "caches"

	writersMax   = 32
	floodCallers = 256
	cachesMax    = 50
)

var goals = []figure.Goal{
	{Figure: "w1_p50_ratio_redis", Limit: 1.5, AtMost: true},
	{Figure: "w1_p99_ratio_redis", Limit: 1.5, AtMost: true},
	{Figure: "w1_p50_ratio_wait", Limit: 0.2, AtMost: true},
	{Figure: "w1_statements_added", Limit: 1, AtMost: true},
	{Figure: "w32_p50_ratio_redis", Limit: 1.5, AtMost: true},
	{Figure: "w32_p99_ratio_redis", Limit: 1.5, AtMost: true},
	{Figure: "w32_p50_ratio_wait", Limit: 0.2, AtMost: true},
	{Figure: "w32_statements_added", Limit: 0.25, AtMost: true},
	{Figure: "w1_p50_ratio_one_cache", Limit: 1, AtMost: true},
	{Figure: "w32_p50_ratio_one_cache", Limit: 1, AtMost: true},
}

type options struct {
	command.Options
	rounds   int
	window   time.Duration
	triggers bool
}

func main() { command.Program[options]{Name: "barrier", Parse: parse, Measure: measure}.Main() }

func parse(args []string, out io.Writer) (options, error) {
	var o options
	flags := o.Flags("barrier", []string{partWriters, partFlood, partCaches}, "CPU profiles of leader, follower and client", out)
	flags.IntVar(&o.rounds, "rounds", 3, "rounds, each with a turn for each way to wait")
	flags.DurationVar(&o.window, "window", 2*time.Second, "length of a turn")
	flags.BoolVar(&o.triggers, "triggers", false, "capture the changes of the written table with triggers instead of the binary log")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	if o.rounds < 1 || o.window < 100*time.Millisecond {
		return o, errors.New("-rounds must be at least 1, and -window at least 100ms")
	}
	return o, nil
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "barrier", goals, stdout, func(t harness.T) {
		b.start(t)
		if o.Has(partWriters) {
			b.compareWaits(1)
			b.compareWaits(writersMax)
		}
		if o.Has(partFlood) {
			b.flood()
		}
		if o.Has(partCaches) {
			b.addCaches()
			defer b.cluster.Profiles(o.Profiles, partCaches)()
			b.compareCaches(1)
			b.compareCaches(writersMax)
		}
	})
}

func (b *bench) compareWaits(writers int) {
	redis := &series{name: "notification from Redis"}
	barrier := &series{name: "barrier", wait: b.barrierForAll}
	wait := &series{name: "WaitCache", wait: b.waitCache}
	b.alternate(writers, redis, barrier, wait)

	prefix := fmt.Sprintf("w%d_", writers)
	b.Figures[prefix+"p50_ratio_redis"] = load.Ratios(barrier.waits, redis.waits, load.P50Ms).Median
	b.Figures[prefix+"p99_ratio_redis"] = load.Ratios(barrier.waits, redis.waits, load.P99Ms).Median
	b.Figures[prefix+"p50_ratio_own_arrival"] = load.Ratios(barrier.waits, barrier.arrivals, load.P50Ms).Median
	b.Figures[prefix+"p99_ratio_own_arrival"] = load.Ratios(barrier.waits, barrier.arrivals, load.P99Ms).Median
	b.Figures[prefix+"p50_ratio_wait"] = load.Ratios(barrier.waits, wait.waits, load.P50Ms).Median
	b.Figures[prefix+"statements_added"] = load.Median(barrier.statements) - load.Median(redis.statements)
}

func (b *bench) compareCaches(writers int) {
	one := &series{name: "barrier for one of 50 caches", wait: b.barrierForOne}
	all := &series{name: "barrier for 50 caches", wait: b.barrierForAll}
	b.alternate(writers, one, all)
	b.Figures[fmt.Sprintf("w%d_p50_ratio_one_cache", writers)] = load.Ratios(all.waits, one.waits, load.P50Ms).Median
}
