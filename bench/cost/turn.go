package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/bench/bare"
	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	questions = "Questions" // the status variable that counts statements
	warmUp    = time.Second

	barePrefix = "bare_"
)

// bench is one run.
type bench struct {
	options
	*command.Report
	node    string
	servers *stores.Pair
	orders  int // the id of the last one
}

// turn has the measurements of one way in one round.
type turn struct {
	write, lag load.Sample
	mysqlCores float64
	redisCores float64
	ownCores   float64 // of the follower
	statements float64 // of the follower, for each transaction
	wrongKeys  int
}

func (t turn) String() string {
	return fmt.Sprintf("MySQL %.3f cores, follower %.3f cores and %.1f statements, write %.2f ms, lag %.1f and %.1f ms, %d wrong keys",
		t.mysqlCores, t.ownCores, t.statements, load.P50Ms(t.write), load.P50Ms(t.lag), load.P99Ms(t.lag), t.wrongKeys)
}

// way is a way to keep the cache, or to do without.
type way struct {
	prefix string // of its figures
	label  string
	part   string
	run    func(harness.T) (turn, error)
}

func (b *bench) all(t harness.T) {
	b.node = b.Node(t, true)
	b.Say("starting MySQL and Redis, and inserting %d rows", seedRows*len(tables))
	b.servers, b.orders = stores.Start(t), seedRows
	if err := errors.Join(b.describe(t.Context()), createShop(t.Context(), b.servers)); err != nil {
		t.Fatal(err)
	}
	b.compare(t,
		way{barePrefix, "bare follower", partRows, b.withBare},
		way{"", "Quiesce, rows", partRows, b.with(caches{})},
		b.otherBuild("other_", partRows),
		way{"documents_", "orders with their lines", partDocuments, b.with(caches{embed: true})},
		way{"adopted_", "adopted caches", partAdopted, b.with(caches{adopt: true})},
		way{"distant_", "rows, 2 ms to each server", partDistant, b.with(caches{toMySQL: distantTrip, toRedis: distantTrip})})
	b.Part(t, partIdle, b.measureRest)
	b.Part(t, partTrips, b.measureTrips)
	b.Part(t, partGTIDs, func(t harness.T) error {
		err := b.enableGTIDs(t.Context())
		if err == nil {
			b.compare(t, way{"gtids_", "rows, with GTIDs", partGTIDs, b.with(caches{})}, b.otherBuild("other_gtids_", partGTIDs))
		}
		return err
	})
	b.Part(t, partLarge, b.measureLargeRows)
	b.Part(t, partStatements, b.listStatements)
}

// otherBuild returns the way of the flag -against. Without that flag, it has nothing to run.
func (b *bench) otherBuild(prefix, part string) way {
	if b.against == "" {
		return way{}
	}
	return way{prefix, "the same with the other build", part, b.with(caches{node: b.against})}
}

// describe reports the server's settings that decide the result.
func (b *bench) describe(ctx context.Context) error {
	var version, syncBinlog, image string
	if err := b.servers.DB.QueryRowContext(ctx, "SELECT @@version, @@sync_binlog, @@binlog_row_image").Scan(&version, &syncBinlog, &image); err != nil {
		return err
	}
	b.Text("The database is version %s, with sync_binlog=%s and binlog_row_image=%s.", version, syncBinlog, image)
	return nil
}

func (b *bench) enableGTIDs(ctx context.Context) error {
	for _, setting := range []string{"enforce_gtid_consistency = ON", "gtid_mode = OFF_PERMISSIVE", "gtid_mode = ON_PERMISSIVE", "gtid_mode = ON"} {
		if err := b.servers.Exec(ctx, "SET GLOBAL "+setting); err != nil {
			return fmt.Errorf("this part needs MySQL, not MariaDB: %w", err)
		}
	}
	return nil
}

// compare takes the requested ways in turn, with a turn without a cache before every third one, and reports them.
func (b *bench) compare(t harness.T, ways ...way) {
	var requested []way
	for _, w := range ways {
		if w.run != nil && b.Has(w.part) {
			requested = append(requested, w)
		}
	}
	if len(requested) == 0 {
		return
	}
	pairs := make([][]pair, len(requested))
	for round := range b.rounds {
		b.Say("round %d of %d", round+1, b.rounds)
		var none turn
		for i, w := range requested {
			if i%3 == 0 {
				none = b.take(t, way{label: "no cache", run: b.withoutCache})
			}
			pairs[i] = append(pairs[i], pair{none: none, own: b.take(t, w)})
		}
	}
	b.summarize(requested, pairs)
}

// take runs one turn on an empty Redis. Everything that the turn has started ends with it.
func (b *bench) take(t harness.T, w way) (result turn) {
	err := harness.Run(t.Context(), "turn", os.Stderr, func(t harness.T) {
		err := b.servers.Cache.FlushAll(t.Context()).Err()
		if err == nil {
			result, err = w.run(t)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if err != nil {
		t.Fatalf("the turn of %s failed: %v", w.label, err)
	}
	b.Say("  %s: %s", w.label, result)
	return result
}

// follower is a set of running processes that follow the tables.
type follower struct {
	pids    []int
	writes  bool // it writes the key of each new order
	profile func() (stop func())
}

func (b *bench) withoutCache(t harness.T) (turn, error) { return b.work(t.Context(), follower{}) }

func (b *bench) withBare(t harness.T) (turn, error) {
	pid, err := bare.Start(t, b.servers.MySQLDSN, b.servers.RedisAddr, tableNames()...)
	if err != nil {
		return turn{}, err
	}
	return b.work(t.Context(), follower{pids: []int{pid}, writes: true})
}

// with returns the turn of three nodes with some caches.
func (b *bench) with(kind caches) func(harness.T) (turn, error) {
	return func(t harness.T) (turn, error) {
		c, err := b.startCluster(t, kind)
		if err != nil {
			return turn{}, err
		}
		profile := func() (stop func()) { return c.Profiles(b.Profiles, kind.name()) }
		result, err := b.work(t.Context(), follower{pids: c.PIDs(), writes: !kind.adopt, profile: profile})
		if err != nil {
			return result, err
		}
		result.wrongKeys, err = c.wrongKeys(t.Context())
		return result, err
	}
}

// work measures the load after it has run for a moment.
func (b *bench) work(ctx context.Context, f follower) (r turn, err error) {
	if err := b.servers.AwaitQuiet(ctx, b.Say); err != nil {
		return r, err
	}
	if _, _, _, err := b.placeOrders(ctx, warmUp); err != nil {
		return r, err
	}
	arrivals, err := b.servers.Listen(ctx, "orders:", b.orders+1, b.ordersIn(b.window))
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, arrivals.Close(ctx)) }()
	before, err := b.servers.Status(ctx, questions)
	if err != nil {
		return r, err
	}
	if f.profile != nil {
		defer f.profile()()
	}
	used, began := b.servers.Watch(f.pids...), time.Now()
	committed, took, sent, err := b.placeOrders(ctx, b.window)
	seconds := time.Since(began).Seconds()
	own, mysql, redis, unmeasured := used()
	after, uncounted := b.servers.Status(ctx, questions)
	r = turn{write: load.NewSample(took, 0), ownCores: own / seconds, mysqlCores: mysql / seconds, redisCores: redis / seconds,
		statements: float64(after-before-1-sent) / float64(len(committed))}
	if err = errors.Join(err, unmeasured, uncounted); err != nil || !f.writes {
		return r, err
	}
	r.lag, err = arrivals.Since(ctx, committed)
	return r, err
}

func (b *bench) ordersIn(window time.Duration) int { return int(window.Seconds() * float64(b.rate)) }

// placeOrders runs the load for a time. It returns when each transaction was committed, how long each took, and the number of statements.
func (b *bench) placeOrders(ctx context.Context, window time.Duration) (committed []time.Time, took []time.Duration, statements int, err error) {
	n, first := b.ordersIn(window), b.orders+1
	b.orders += n
	committed, took = make([]time.Time, n), make([]time.Duration, n)
	var all atomic.Int64
	err = load.Paced(ctx, n, b.rate, func(ctx context.Context, k int) error {
		began := time.Now()
		sent, err := commit(ctx, b.servers.DB, purchase(first+k))
		committed[k] = time.Now()
		took[k] = committed[k].Sub(began)
		all.Add(int64(sent))
		return err
	})
	return committed, took, int(all.Load()), err
}
