package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/bench/bare"
	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// bench is one run.
type bench struct {
	options
	*command.Report
	node    string
	servers *stores.Pair
	sharded bool // the present turn uses the shards
}

// turn has the measurements of one follower in one round.
type turn struct {
	fill   fillResult // only for the plain loader and Quiesce
	steady steadyResult
	bulk   bulkResult
	change changeResult // only where an adopted cache is compared with a written one

	sessions int           // that the follower has in MySQL after the loads
	handOver time.Duration // until a change that follows a change of leader is in Redis; only if shards are compared
	deletes  float64       // a second; only with shards
}

// round has a turn for each way to keep the cache.
type round struct{ none, bare, loader, quiesce, shards turn }

// follower is a set of running processes that keep Redis equal to the table.
type follower struct {
	pids    []int
	profile func(name string) (stop func())
}

func noProfile(string) (stop func()) { return func() {} }

func (b *bench) all(t harness.T) {
	b.node = b.Node(t, true)
	if b.Has(partTables) {
		b.measureTables(t)
	}
	if b.Has(partTriggers) {
		b.withEachBuild(t, partTriggers, measureTriggers)
	}
	if b.Has(partStall) {
		b.withEachBuild(t, partStall, measureStall)
	}
	if !slices.ContainsFunc(partsWithOrders, b.Has) {
		return
	}

	b.Say("starting MySQL and Redis, and inserting %d rows", b.rows)
	b.servers = stores.Start(t)
	if err := errors.Join(b.describe(t), orders.Create(t.Context(), b.servers, b.rows)); err != nil {
		t.Fatal(err)
	}
	var rounds []round
	if b.hasRounds() {
		rounds = b.measureRounds(t)
	}
	var small kinds
	if b.Has(partAdopted) || b.Has(partAdoptedGrowth) {
		small = b.measureAdopted(t)
	}
	if b.Has(partRedisCluster) {
		b.measureRedisCluster(t)
	}
	if b.Has(partGrowth) || b.Has(partAdoptedGrowth) {
		b.grow(t)
	}
	if b.Has(partGrowth) {
		b.measureGrowth(t, rounds)
	}
	if b.Has(partAdoptedGrowth) {
		b.measureAdoptedGrowth(t, small)
	}
}

// measureRounds runs the rounds, and reports their medians.
func (b *bench) measureRounds(t harness.T) []round {
	if err := b.createShards(t.Context()); err != nil {
		t.Fatal(err)
	}
	rounds := make([]round, b.rounds)
	for i := range rounds {
		b.Say("round %d of %d", i+1, b.rounds)
		if b.follows() {
			rounds[i].none = b.take(t, "no cache", b.withoutCache)
			rounds[i].bare = b.take(t, "bare follower", b.withBare)
		}
		if b.Has(partFill) {
			rounds[i].loader = b.take(t, "plain loader", b.withLoader)
		}
		rounds[i].quiesce = b.take(t, "Quiesce", b.withQuiesce)
		if b.shards > 0 {
			rounds[i].shards = b.take(t, "Quiesce with shards", b.withShards)
		}
	}
	if b.follows() {
		b.summarize(rounds)
	}
	if b.Has(partFill) {
		b.summarizeFill(rounds)
	}
	if b.shards > 0 {
		b.summarizeShards(rounds)
	}
	return rounds
}

// describe reports the server's settings that decide the result, and where the nodes write.
func (b *bench) describe(t harness.T) error {
	var version, syncBinlog, flushLog string
	row := b.servers.DB.QueryRowContext(t.Context(), "SELECT @@version, @@sync_binlog, @@innodb_flush_log_at_trx_commit")
	if err := row.Scan(&version, &syncBinlog, &flushLog); err != nil {
		return err
	}
	b.Text("The database is version %s, with sync_binlog=%s and innodb_flush_log_at_trx_commit=%s.", version, syncBinlog, flushLog)
	var nodes, database syscall.Stat_t
	if err := errors.Join(syscall.Stat(b.folders, &nodes), syscall.Stat(os.TempDir(), &database)); err != nil {
		return fmt.Errorf("-folders must name a folder that exists, and %s does not: %w", b.folders, err)
	}
	if nodes.Dev == database.Dev {
		b.Text("The nodes keep their data in %s, on the same file system as MySQL, so they compete for its disk.", b.folders)
	} else {
		b.Text("The nodes keep their data in %s, on another file system than MySQL.", b.folders)
	}
	return nil
}

// take runs one turn on an empty Redis. Everything that the turn has started ends with it.
func (b *bench) take(t harness.T, name string, run func(harness.T) (turn, error)) (result turn) {
	err := harness.Run(t.Context(), "turn", os.Stderr, func(t harness.T) {
		err := b.servers.Cache.FlushAll(t.Context()).Err()
		if err == nil {
			result, err = run(t)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if err != nil {
		t.Fatalf("the turn of %s failed: %v", name, err)
	}
	b.Say("  %s: %s", name, result)
	return result
}

func (b *bench) withoutCache(t harness.T) (turn, error) {
	return b.work(t, follower{profile: noProfile})
}

func (b *bench) withBare(t harness.T) (turn, error) {
	pid, err := bare.Start(t, b.servers.MySQLDSN, b.servers.RedisAddr, orders.Table)
	if err != nil {
		return turn{}, err
	}
	f := follower{pids: []int{pid}, profile: noProfile}
	if _, err := b.bulk(t.Context(), f); err != nil { // it has no other way to fill the cache
		return turn{}, err
	}
	return b.work(t, f)
}

// cluster is three nodes without a cache.
type cluster struct {
	*system.Quiesce
	follower
	client *client.Client
}

func (b *bench) startCluster(t harness.T) cluster {
	return b.startNodes(t, harness.Options{Binary: b.node, Redis: b.servers.RedisAddr})
}

func (b *bench) startNodes(t harness.T, o harness.Options) cluster {
	if o.MySQL == "" {
		o.MySQL = b.servers.MySQLDSN
	}
	o.Binlog = o.MySQL
	q := system.StartQuiesce(system.Placed{T: t, Parent: b.folders}, o)
	c, err := client.New(client.Config{Addrs: q.Addrs()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	profile := func(name string) (stop func()) {
		if b.sharded {
			name += "-shards"
		}
		return q.Profiles(b.Profiles, name)
	}
	return cluster{Quiesce: q, follower: follower{pids: q.PIDs(), profile: profile}, client: c}
}

func (b *bench) withQuiesce(t harness.T) (turn, error) {
	c := b.startCluster(t)
	fill, err := b.backfill(t.Context(), c)
	if err != nil {
		return turn{}, err
	}
	result, err := b.work(t, c.follower)
	if err != nil {
		return result, err
	}
	result.fill = fill
	result.sessions, err = b.sessions(t.Context())
	if err == nil && b.sharded {
		result.deletes, err = b.deleteSome(t.Context())
	}
	if err == nil && b.shards > 0 {
		result.handOver, err = b.handOver(t.Context(), c)
	}
	return result, err
}

// work runs the loads. Without a follower there is nothing to wait for in bulk.
func (b *bench) work(t harness.T, f follower) (result turn, err error) {
	if err := b.servers.AwaitQuiet(t.Context(), b.Say); err != nil {
		return result, err
	}
	if b.Has(partSteady) {
		if result.steady, err = b.steady(t.Context(), f); err != nil {
			return result, err
		}
	}
	if b.Has(partBulk) && len(f.pids) > 0 {
		result.bulk, err = b.bulk(t.Context(), f)
	}
	return result, err
}
