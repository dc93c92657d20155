package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	smallTableRows = 50
	tablesTurnMax  = time.Hour
	tablesPoll     = 20 * time.Millisecond

	restMeasured = 30 * time.Second // each table is checked once in this time
)

// tablesTurn measures what grows with the number of cached tables, on new servers and nodes.
type tablesTurn struct {
	*bench
	t      harness.T
	name   string // in figures and profiles
	tables int
	pair   *stores.Pair
	nodes  cluster

	ownReads int // the benchmark's own round trips to Redis
}

func (b *bench) measureTables(t harness.T) {
	for _, distanceMs := range b.distancesMs {
		for _, tables := range b.tableCounts {
			b.Say("%d tables, %d ms away", tables, distanceMs)
			b.Text("\n%d tables, %d ms away\tseconds\tround trips to MySQL\tto Redis", tables, distanceMs)

			err := harness.Run(t.Context(), "turn", os.Stderr, func(t harness.T) {
				ctx, cancel := context.WithTimeout(t.Context(), tablesTurnMax)
				defer cancel()
				x := &tablesTurn{bench: b, t: t, name: fmt.Sprintf("tables_%d_%dms", tables, distanceMs), tables: tables}
				x.start(time.Duration(distanceMs) * time.Millisecond)
				x.run(ctx)
			})
			if err != nil {
				t.Fatalf("the turn with %d tables failed: %v", tables, err)
			}
		}
	}
}

func (x *tablesTurn) start(distance time.Duration) {
	x.pair = stores.Start(x.t)
	source, err := mysql.ParseDSN(x.pair.MySQLDSN)
	x.must(err)
	source.Addr = harness.Distant(x.t, source.Addr, distance)
	x.nodes = x.startNodes(x.t, harness.Options{Binary: x.node, MySQL: source.FormatDSN(), Redis: harness.Distant(x.t, x.pair.RedisAddr, distance)})
}

func (x *tablesTurn) run(ctx context.Context) {
	shell := x.nodes.Shell()
	if x.commandLine != "" {
		shell = shell.With(harness.Path(filepath.Dir(x.commandLine)))
	}
	shell.Write(x.t, "caches.yaml", x.createTables(ctx))
	apply := func() {
		shell.Start(x.t, "quiesce apply -f caches.yaml --yes").Result(x.t, tablesTurnMax).Want(x.t, 0)
	}
	x.begin(ctx, apply)("apply")
	x.begin(ctx, apply)("apply_unchanged")
	x.begin(ctx, func() { shell.Start(x.t, "quiesce export").Result(x.t, tablesTurnMax).Want(x.t, 0) })("export")
	x.begin(ctx, func() { x.must(load.Wait(ctx, restMeasured)) })("rest")

	x.interrupt(ctx, "new_leader", func() { x.must(x.nodes.client.Call(ctx, http.MethodPost, "/v1/cluster/transfer", nil, nil)) })
	for _, node := range x.nodes.Nodes {
		node.Kill()
	}
	x.interrupt(ctx, "cold_start", func() {
		for _, node := range x.nodes.Nodes {
			node.Start()
		}
	})

	x.begin(ctx, func() {
		x.must(x.pair.Exec(ctx, "ALTER TABLE "+smallTable(x.tables)+" ADD COLUMN note INT"))
		x.awaitAllCurrent(ctx)
	})("add_column")

	x.begin(ctx, func() {
		x.must(x.pair.Cache.FlushAll(ctx).Err())
		x.awaitAllKeys(ctx)
		x.awaitAllCurrent(ctx)
	})("flushall")
}

func smallTable(number int) string { return fmt.Sprintf("table_%03d", number) }

// createTables returns the file that declares their caches.
func (x *tablesTurn) createTables(ctx context.Context) string {
	rows := strings.Repeat("('new'), ", smallTableRows-1) + "('new')"
	file := "caches:\n"
	for number := 1; number <= x.tables; number++ {
		table := smallTable(number)
		x.must(x.pair.Exec(ctx, "CREATE TABLE "+table+" (id INT AUTO_INCREMENT PRIMARY KEY, status VARCHAR(40) NOT NULL)"))
		x.must(x.pair.Exec(ctx, "INSERT INTO "+table+" (status) VALUES "+rows))
		file += fmt.Sprintf("  %s: {key: \"%[1]s:{id}\"}\n", table)
	}
	return file
}

// interrupt measures how long after the beginning of an event a later change is delivered, and a barrier is true.
func (x *tablesTurn) interrupt(ctx context.Context, name string, event func()) {
	report := x.begin(ctx, event)

	status := newStatus()
	x.must(x.pair.Exec(ctx, "UPDATE "+smallTable(x.tables)+" SET status = ? WHERE id = 1", status))
	x.pollRedis(ctx, func() bool { return strings.Contains(x.pair.Cache.Get(ctx, smallTable(x.tables)+":1").Val(), status) })
	report(name + "_delivery")

	x.awaitAllCurrent(ctx)
	report(name + "_barrier")
}

// begin runs work, and returns a function that reports the time and the round trips since before it.
func (x *tablesTurn) begin(ctx context.Context, work func()) (report func(step string)) {
	mysqlBefore, redisBefore := x.roundTrips(ctx)
	began := time.Now()
	work()

	return func(step string) {
		seconds := time.Since(began).Seconds()
		toMySQL, toRedis := x.roundTrips(ctx)
		toMySQL -= mysqlBefore
		toRedis -= redisBefore

		name := x.name + "_" + step
		x.Figures[name+"_s"] = seconds
		x.Figures[name+"_mysql"] = float64(toMySQL)
		x.Figures[name+"_redis"] = float64(toRedis)
		x.Say("  %s: %.1f s", step, seconds)
		x.Text("%s\t%.1f\t%d\t%d", strings.ReplaceAll(step, "_", " "), seconds, toMySQL, toRedis)
	}
}

// roundTrips returns the servers' own counts: MySQL's statements, and Redis's reads from its sockets.
func (x *tablesTurn) roundTrips(ctx context.Context) (toMySQL, toRedis int) {
	toMySQL, mysqlErr := x.pair.Status(ctx, "Questions")
	toRedis, redisErr := strconv.Atoi(x.pair.Cache.InfoMap(ctx, "stats").Item("Stats", "total_reads_processed"))
	x.must(errors.Join(mysqlErr, redisErr))
	return toMySQL, toRedis - x.ownReads
}

func (x *tablesTurn) awaitAllKeys(ctx context.Context) {
	for number := 1; number <= x.tables; number++ {
		var keys []string
		for id := 1; id <= smallTableRows; id++ {
			keys = append(keys, fmt.Sprint(smallTable(number), ":", id))
		}
		x.pollRedis(ctx, func() bool { return x.pair.Cache.Exists(ctx, keys...).Val() == smallTableRows })
	}
}

// pollRedis waits for a condition that takes one round trip to check.
func (x *tablesTurn) pollRedis(ctx context.Context, holds func() bool) {
	for x.ownReads++; !holds(); x.ownReads++ {
		x.must(load.Wait(ctx, tablesPoll))
	}
}

func (x *tablesTurn) awaitAllCurrent(ctx context.Context) {
	for x.nodes.client.Barrier(ctx) != nil {
		x.must(load.Wait(ctx, retryEvery))
	}
}

func (x *tablesTurn) must(err error) {
	if err != nil {
		x.t.Fatal(err)
	}
}

// numbersFlag returns the parser of a flag with a list of numbers within bounds.
func numbersFlag(into *[]int, least, most int) func(string) error {
	return func(list string) error {
		*into = nil
		for item := range strings.SplitSeq(list, ",") {
			number, err := strconv.Atoi(item)
			if err != nil || number < least || number > most {
				return fmt.Errorf("%q is not a number from %d to %d", item, least, most)
			}
			*into = append(*into, number)
		}
		return nil
	}
}
