package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
)

// series has the turns of one way to wait.
type series struct {
	name string
	wait func(context.Context) error // nil for the baseline

	waits      []load.Sample // from the commit to the end of the wait
	arrivals   []load.Sample // from the commit to Redis's notification
	statements []float64     // of Quiesce, for each write
}

// alternate gives each series a turn in each round, and reports the medians.
func (b *bench) alternate(writers int, all ...*series) {
	for range b.rounds {
		for _, s := range all {
			b.turn(writers, s)
		}
	}
	for _, s := range all {
		median := func(value func(load.Sample) float64) float64 { return load.Median(load.Of(s.waits, value)) }
		b.Text("%d writing, %s\tmedian %.2f ms, 99th percentile %.1f ms, %.0f writes a second, %.2f statements for each",
			writers, s.name, median(load.P50Ms), median(load.P99Ms), median(load.Rate), load.Median(s.statements))
	}
}

func (b *bench) turn(writers int, s *series) {
	waits := make([][]time.Duration, writers)
	arrivals := make([][]time.Duration, writers)
	before := b.statements()
	took := b.repeat(writers, func(ctx context.Context, i int) error {
		waited, arrived, err := b.writeAndRead(ctx, i+1, s.wait)
		waits[i] = append(waits[i], waited)
		arrivals[i] = append(arrivals[i], arrived)
		return err
	})
	sample := load.NewSample(slices.Concat(waits...), took)
	writes := float64(sample.Steps)
	s.statements = append(s.statements, (b.statements()-before-writes)/writes)
	s.waits = append(s.waits, sample)
	s.arrivals = append(s.arrivals, load.NewSample(slices.Concat(arrivals...), took))
}

// writeAndRead returns the times from a commit to the end of the wait, and to Redis's notification.
func (b *bench) writeAndRead(ctx context.Context, id int, wait func(context.Context) error) (waited, arrived time.Duration, err error) {
	key := orders.Key(id)
	if len(b.written[key]) > 0 { // the row was delivered twice
		<-b.written[key]
	}
	status := fmt.Sprint(time.Now().UnixNano())
	if err := b.servers.Exec(ctx, fmt.Sprintf("UPDATE orders SET status = '%s' WHERE id = %d", status, id)); err != nil {
		return 0, 0, err
	}
	committed := time.Now()
	if wait == nil {
		arrived, err = b.awaitNotification(ctx, key, committed)
		return arrived, arrived, errors.Join(err, b.servers.Cache.Get(ctx, key).Err())
	}
	if err := wait(ctx); err != nil {
		return 0, 0, err
	}
	waited = time.Since(committed)
	if read := b.servers.Cache.Get(ctx, key); !strings.Contains(read.Val(), status) {
		return 0, 0, fmt.Errorf("the status %s is missing after the wait: %v", status, read)
	}
	arrived, err = b.awaitNotification(ctx, key, committed)
	return waited, arrived, err
}

func (b *bench) awaitNotification(ctx context.Context, key string, committed time.Time) (time.Duration, error) {
	select {
	case at := <-b.written[key]:
		return max(0, at.Sub(committed)), nil
	case <-ctx.Done():
		return 0, fmt.Errorf("waiting for %s: %w", key, ctx.Err())
	}
}

// flood calls the barrier as often as possible, without any write.
func (b *bench) flood() {
	var calls atomic.Int64
	before := b.statements()
	took := b.repeat(floodCallers, func(ctx context.Context, _ int) error {
		calls.Add(1)
		return b.barrierForAll(ctx)
	})
	callRate := float64(calls.Load()) / took.Seconds()
	statementRate := (b.statements() - before) / took.Seconds()
	b.Figures["flood_calls_per_s"] = callRate
	b.Figures["flood_statements_per_s"] = statementRate
	b.Text("%d callers without writes\t%.0f barriers and %.0f statements a second", floodCallers, callRate, statementRate)
}

// repeat has several goroutines repeat a step for the length of a turn, and returns how long that took.
func (b *bench) repeat(goroutines int, step func(ctx context.Context, goroutine int) error) time.Duration {
	ctx, cancel := context.WithTimeout(b.t.Context(), b.window+time.Minute)
	defer cancel()
	began := time.Now()
	failures := make([]error, goroutines)
	var running sync.WaitGroup
	for i := range goroutines {
		running.Go(func() {
			for failures[i] == nil && time.Since(began) < b.window {
				failures[i] = step(ctx, i)
			}
		})
	}
	running.Wait()
	b.check(errors.Join(failures...))
	return time.Since(began)
}
