package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	growthFactor = 10

	// During a backfill, one row after another is changed, and its key is read until it has followed.
	liveEvery = 10 * time.Millisecond
	livePoll  = time.Millisecond
	liveStep  = 7_919 // a prime, so that the rows lie before and behind the backfill
)

// fillResult describes how an empty Redis got a key for each row.
type fillResult struct {
	took              time.Duration
	own, mysql, redis float64 // processor seconds
	leaderMB          float64 // the most resident memory that the leader has had
}

// measureFill times fill, and then checks that Redis has every key.
func (b *bench) measureFill(ctx context.Context, f follower, fill func(context.Context) error) (r fillResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, followMax)
	defer cancel()
	if err := b.servers.AwaitQuiet(ctx, b.Say); err != nil {
		return r, err
	}
	stop := f.profile(partFill)
	used := b.servers.Watch(f.pids...)
	began := time.Now()
	err = fill(ctx)
	r.took = time.Since(began)
	var unmeasured error
	r.own, r.mysql, r.redis, unmeasured = used()
	stop()
	if err := errors.Join(err, unmeasured); err != nil {
		return r, err
	}
	id, err := b.firstWithout(ctx, 1, `"status"`)
	if err == nil && id > 0 {
		return r, fmt.Errorf("the cache is reported as filled, but lacks %s", orders.Key(id))
	}
	return r, err
}

// backfill adds the cache to a cluster.
func (b *bench) backfill(ctx context.Context, c cluster) (fillResult, error) {
	spec := orders.Spec()
	if b.sharded {
		spec.Table = shardPattern
	}
	r, err := b.measureFill(ctx, c.follower, func(ctx context.Context) error { return orders.AddCache(ctx, c.client, spec) })
	if err != nil {
		return r, err
	}
	peak, err := system.PeakResident(c.PID(c.Leader()))
	r.leaderMB = float64(peak) / 1e6
	return r, err
}

// grow gives the table ten times its rows.
func (b *bench) grow(t harness.T) {
	b.Say("inserting rows until there are %d", growthFactor*b.rows)
	if err := orders.Grow(t.Context(), b.servers, b.rows, growthFactor*b.rows); err != nil {
		t.Fatal(err)
	}
	b.rows *= growthFactor
}

// measureGrowth backfills ten times the rows: once undisturbed, and once while rows change.
func (b *bench) measureGrowth(t harness.T, rounds []round) {
	large := b.take(t, "Quiesce with ten times the rows", func(t harness.T) (result turn, err error) {
		result.fill, err = b.backfill(t.Context(), b.startCluster(t))
		return result, err
	})
	live := b.take(t, "the same while rows change", b.backfillBesideChanges)
	small := spread(rounds, func(r round) float64 { return r.quiesce.fill.took.Seconds() }).Median
	b.Figures["fill_growth_tenfold"] = large.fill.took.Seconds() / small
	b.Figures["fill_tenfold_leader_mb"] = large.fill.leaderMB
	b.Figures["fill_lag_p99_ms"] = load.P99Ms(live.steady.lag)
	b.Text("\nbackfill of %d rows\t%.1f s, with at most %.0f MB in the leader", b.rows, large.fill.took.Seconds(), large.fill.leaderMB)
	b.Text("the same while rows change\t%.1f s; COMMIT to Redis takes %.1f ms at p50, and %.1f ms at p99",
		live.fill.took.Seconds(), load.P50Ms(live.steady.lag), load.P99Ms(live.steady.lag))
}

// backfillBesideChanges times the changes of rows from the moment at which the backfill has written its first key.
func (b *bench) backfillBesideChanges(t harness.T) (result turn, err error) {
	c := b.startCluster(t)
	var lags []time.Duration
	result.fill, err = b.measureFill(t.Context(), c.follower, func(ctx context.Context) error {
		filling, filled := context.WithCancel(ctx)
		var group errgroup.Group
		group.Go(func() (err error) {
			lags, err = b.changeRows(ctx, filling)
			return err
		})
		err := orders.AddCache(ctx, c.client, orders.Spec())
		filled()
		return errors.Join(err, group.Wait())
	})
	result.steady.lag = load.NewSample(lags, 0)
	return result, err
}

// changeRows changes rows until filling ends, and returns how long each took from its commit to Redis.
func (b *bench) changeRows(ctx, filling context.Context) (lags []time.Duration, err error) {
	if err := b.awaitText(ctx, 1, `"status"`); err != nil {
		return nil, err
	}
	for n := 1; load.Wait(filling, liveEvery) == nil; n++ {
		id := n*liveStep%b.rows + 1
		status := "live" + strconv.Itoa(n)
		if err := b.servers.Exec(ctx, "UPDATE orders SET status = ? WHERE id = ?", status, id); err != nil {
			return nil, err
		}
		committed := time.Now()
		if err := b.awaitText(ctx, id, status); err != nil {
			return nil, err
		}
		lags = append(lags, time.Since(committed))
	}
	return lags, nil
}

func (b *bench) awaitText(ctx context.Context, id int, text string) error {
	for !strings.Contains(b.servers.Cache.Get(ctx, orders.Key(id)).Val(), text) {
		if err := load.Wait(ctx, livePoll); err != nil {
			return fmt.Errorf("%s does not get its new value: %w", orders.Key(id), err)
		}
	}
	return nil
}

// summarizeFill compares the backfill with the plain loader.
func (b *bench) summarizeFill(rounds []round) {
	b.Text("\nbackfill of %d rows\tplain loader\tQuiesce", b.rows)
	for _, x := range []reading{
		fillSeconds,
		{name: "fill_cpu_s", label: "CPU seconds of the loader or the nodes", of: func(t turn) float64 { return t.fill.own }},
		{name: "fill_mysql_s", label: "CPU seconds of MySQL", of: func(t turn) float64 { return t.fill.mysql }},
		{name: "fill_redis_s", label: "CPU seconds of Redis", of: func(t turn) float64 { return t.fill.redis }},
	} {
		b.Figures[x.name+"_bare"] = spread(rounds, func(r round) float64 { return x.of(r.loader) }).Median
		b.Figures[x.name] = spread(rounds, func(r round) float64 { return x.of(r.quiesce) }).Median
		b.Text("%s\t%.2f\t%.2f", x.label, b.Figures[x.name+"_bare"], b.Figures[x.name])
	}
	b.Figures["fill_leader_mb"] = spread(rounds, func(r round) float64 { return r.quiesce.fill.leaderMB }).Median
	b.Text("most MB of the leader\t\t%.0f", b.Figures["fill_leader_mb"])
	ratio := spread(rounds, func(r round) float64 { return r.loader.fill.took.Seconds() / r.quiesce.fill.took.Seconds() })
	b.Figures["fill_ratio_bare"] = ratio.Median
	b.Text("fill_ratio_bare\t\t%.2f, from %.2f to %.2f", ratio.Median, ratio.Low, ratio.High)
}
