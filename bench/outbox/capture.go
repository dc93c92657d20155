package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	captureCommand = "capture"

	partBulk   = "bulk"
	partMemory = "memory"
	partStale  = "stale"

	bulkCallers = 8 // as in accept, with 1,000 events a call
)

var captureGoals = []figure.Goal{
	{Figure: "capture_ratio_accept", Limit: 0.8}, {Figure: "lag_p99_ms", Limit: 25, AtMost: true}, {Figure: "insert_p99_ms", Limit: 25, AtMost: true},
	{Figure: "write_p99_ratio_capture", Limit: 1.1, AtMost: true}, {Figure: "rss_ratio_10x", Limit: 1.2, AtMost: true},
	{Figure: "stale_reads", Limit: 0, AtMost: true}, {Figure: "stale_reads_plain", Limit: 1},
}

type captureOptions struct {
	options
	large int
	reads int
}

func parseCapture(args []string, out io.Writer) (captureOptions, error) {
	var o captureOptions
	flags := o.Flags(captureCommand, []string{partBulk, partLag, partMemory, partStale}, "CPU profiles of leader, follower and client", out)
	flags.BoolVar(&o.short, "short", false, "everything in about half a minute; flags that are given beside it count")
	flags.IntVar(&o.rounds, "rounds", 3, "rounds of bulk")
	flags.IntVar(&o.events, "events", 300_000, "rows of the bulk UPDATE")
	flags.IntVar(&o.rate, "rate", 1_000, "writes a second of lag")
	flags.DurationVar(&o.lag, "lag", 5*time.Second, "length of a window of lag")
	flags.IntVar(&o.windows, "windows", 9, "windows of lag for each way")
	flags.IntVar(&o.large, "large", million, "rows of the larger transaction of memory")
	flags.IntVar(&o.reads, "reads", 100_000, "events of stale; its control has a tenth")
	if err := o.Parse(flags, args); err != nil {
		return o, err
	}
	if o.short {
		small := map[string]string{"rounds": "1", "events": "20000", "rate": "200", "lag": "1s", "windows": "1", "large": "100000", "reads": "5000"}
		flags.Visit(func(f *flag.Flag) { delete(small, f.Name) })
		for name, value := range small {
			if err := flags.Set(name, value); err != nil {
				return o, err
			}
		}
	}
	switch {
	case o.rounds < 1 || o.rounds > roundsMax || o.windows < 1 || o.windows > roundsMax:
		return o, fmt.Errorf("-rounds and -windows: between 1 and %d", roundsMax)
	case min(o.events, o.large, o.reads) < eventsPerCall || max(o.events, o.reads) > eventsMax || o.large > 10*million:
		return o, fmt.Errorf("-events and -reads: between %d and %d; -large: up to ten times that", eventsPerCall, eventsMax)
	case o.rate < 1 || o.rate > rateMax || o.lag < time.Second || o.lag > windowMax:
		return o, fmt.Errorf("-rate: between 1 and %d; -lag: between 1s and %s", rateMax, windowMax)
	}
	return o, nil
}

// captureBench is one run of the command capture.
type captureBench struct {
	*bench
	large, reads int
}

func measureCapture(ctx context.Context, o captureOptions, stdout, stderr io.Writer) error {
	b := captureBench{&bench{options: o.options, Report: command.NewReport(&o.Options, stderr)}, o.large, o.reads}
	return b.Measure(ctx, captureCommand, captureGoals, stdout, b.all)
}

func (b captureBench) all(t harness.T) {
	b.node = b.Node(t, true)
	b.Say("starting MySQL and Redis")
	b.servers = stores.Start(t)
	b.binlog = b.servers.MySQLDSN
	var version string
	if err := errors.Join(b.servers.Exec(t.Context(), services.MarkerTable), b.servers.DB.QueryRowContext(t.Context(), "SELECT @@version").Scan(&version)); err != nil {
		t.Fatal(err)
	}
	b.Text("server\t%s", version)
	onCluster := func(name string, run func(context.Context, *world) error) {
		b.Part(t, name, func(t harness.T) error {
			w, err := b.newWorld(t)
			if err != nil {
				return err
			}
			defer b.WatchOthers(name, w.pids)()
			return run(t.Context(), w)
		})
	}
	onCluster(partBulk, b.bulk)
	onCluster(partLag, b.lagAndWrites)
	b.Part(t, partMemory, func(t harness.T) error { return b.readerMemory(t.Context()) })
	b.Part(t, partStale, func(t harness.T) error { return b.staleReads(t.Context()) })
}

// declareCaptured returns when the changes of the mapping's table are being captured.
func (w *world) declareCaptured(ctx context.Context, name string, spec mapping.Spec) error {
	spec.Way = mapping.WayBinlog
	if err := w.declare(ctx, name, spec); err != nil {
		return err
	}
	return w.q.WaitCache(name, time.Minute)
}

// bulk measures how fast the keys of one UPDATE are logged, beside calls with the same keys. Delivery is paused for both.
func (b captureBench) bulk(ctx context.Context, w *world) error {
	const name = "bulk"
	if err := w.fill(ctx, b.events); err != nil {
		return err
	}
	if err := w.declareCaptured(ctx, name, itemsSpec(name, mapping.JSON, mapping.WriteThrough)); err != nil {
		return err
	}
	timed := func(profile string, log func() error) (s load.Sample, err error) {
		stop, began := w.q.Profiles(b.Profiles, profile), time.Now()
		err = errors.Join(log(), w.awaitPending(ctx, b.events))
		s.Rate = float64(b.events) / time.Since(began).Seconds()
		stop()
		return s, errors.Join(err, w.resume(ctx, name), w.drained(ctx))
	}
	var captured, posted []load.Sample
	source := api.OutboxScope{Source: sourceName}
	for range b.rounds {
		// The reader is paused during the UPDATE, so that the time is its own.
		if err := errors.Join(w.pause(ctx, name), w.client.Call(ctx, http.MethodPost, "/v1/outbox/pause", api.PauseOutbox{OutboxScope: source}, nil),
			w.Exec(ctx, "UPDATE items SET name = CONCAT(LEFT(name, 40), 'x')")); err != nil {
			return err
		}
		one, err := timed("captured", func() error { return w.client.Call(ctx, http.MethodPost, "/v1/outbox/resume", source, nil) })
		if err = errors.Join(err, w.verify(ctx, name, mapping.JSON, b.events), w.pause(ctx, name)); err != nil {
			return err
		}
		other, err := timed("posted", func() error { return w.preload(ctx, name, b.events, eventsPerCall, bulkCallers) })
		if err != nil {
			return err
		}
		captured, posted = append(captured, one), append(posted, other)
		b.Say("  captured %.0f, posted %.0f keys/s", one.Rate, other.Rate)
	}
	ratio := load.Ratios(captured, posted, load.Rate)
	b.Figures["capture_per_s"], b.Figures["accept_per_s"] = load.Median(load.Of(captured, load.Rate)), load.Median(load.Of(posted, load.Rate))
	b.Figures["capture_ratio_accept"] = ratio.Median
	b.Text("%d keys logged, a second\tcaptured %.0f\tposted %.0f\t%s", b.events, b.Figures["capture_per_s"], b.Figures["accept_per_s"], spread(ratio))
	return nil
}

func (w *world) awaitPending(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, drainedMax)
	defer cancel()
	for {
		if stats, err := w.stats(ctx); err != nil || stats.Pending >= n {
			return err
		}
		if err := load.Wait(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// lagAndWrites measures windows of INSERTs in turn: without any cache, with capture, and with triggers.
func (b captureBench) lagAndWrites(ctx context.Context, w *world) error {
	if err := w.Cache.ConfigSet(ctx, "notify-keyspace-events", "K$").Err(); err != nil {
		return err
	}
	all := []way{{name: "neither", table: "plain"}, {name: "capture", table: "captured"}, {name: "triggers", table: "triggered"}}
	lags, writes := map[string][]load.Sample{}, map[string][]load.Sample{}
	for range b.windows {
		for _, t := range all {
			lag, write, err := b.window(ctx, w, t)
			if err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
			lags[t.name], writes[t.name] = append(lags[t.name], lag), append(writes[t.name], write)
			b.Say("  %s: INSERT p99 %.1f ms, lag p99 %.1f ms", t.name, load.Ms(write.P99), load.Ms(lag.P99))
		}
	}
	median := func(s []load.Sample, of func(load.Sample) float64) float64 { return load.Median(load.Of(s, of)) }
	b.Figures["lag_p50_ms"], b.Figures["lag_p99_ms"] = median(lags["capture"], load.P50Ms), median(lags["capture"], load.P99Ms)
	b.Figures["insert_p99_ms"], b.Figures["insert_p99_ms_neither"] = median(writes["capture"], load.P99Ms), median(writes["neither"], load.P99Ms)
	b.Text("%d writes/s\tINSERT p50 ms\tINSERT p99 ms\tp99 / neither\tlag p99 ms", b.rate)
	for _, t := range all {
		ratio := load.Ratios(writes[t.name], writes["neither"], load.P99Ms)
		b.Text("%s\t%.2f\t%.2f\t%s\t%.1f", t.name, median(writes[t.name], load.P50Ms), median(writes[t.name], load.P99Ms), spread(ratio), median(lags[t.name], load.P99Ms))
		if t.name != "neither" {
			b.Figures["write_p99_ratio_"+t.name] = ratio.Median
		}
	}
	return nil
}

// window measures a way on a new table. Its mapping ends with it, so that nobody reads the binary log during the others.
func (b captureBench) window(ctx context.Context, w *world, t way) (lag, write load.Sample, err error) {
	var mu sync.Mutex
	var took []time.Duration
	warm := min(warmWrites, b.rate)
	t.change = func(ctx context.Context, r *wayRun, id int) (time.Time, error) {
		began := time.Now()
		_, err := w.DB.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s (id, name, n) VALUES (%d, 'a name of usual length', 7)", r.table, id))
		committed := time.Now()
		mu.Lock()
		defer mu.Unlock()
		if id > warm {
			took = append(took, committed.Sub(began))
		}
		return committed, err
	}
	if err = w.declareWay(ctx, t); err == nil && t.name == "capture" {
		err = w.declareCaptured(ctx, t.table, waySpec(t))
	}
	switch {
	case err != nil:
	case t.name == "neither":
		err = load.Paced(ctx, int(b.lag.Seconds()*float64(b.rate))+warm, b.rate, func(ctx context.Context, k int) error {
			_, err := t.change(ctx, &wayRun{way: t}, k+1)
			return err
		})
	default:
		var one []load.Sample
		if one, err = b.lagOf(ctx, w, t, 1); err == nil {
			lag = one[0]
		}
	}
	return lag, load.NewSample(took, 0), errors.Join(err, w.drained(ctx), w.client.Call(ctx, http.MethodDelete, "/v1/mappings/"+t.table, nil, nil))
}
