package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	fewCaches, manyCaches = 30, 300
	uncachedTables        = 800
	timedBarriers         = 100

	stallDistance = 100 * time.Millisecond
	stallTime     = 1400 * time.Millisecond
	stallRows     = 600
)

var upkeepGoals = []figure.Goal{
	{Figure: "triggers_rest_mysql_growth_tenfold", Limit: 2, AtMost: true},
	{Figure: "triggers_barrier_after_truncate_ratio", Limit: 2, AtMost: true},
	{Figure: "stall_later_changes_ratio", Limit: 1.5, AtMost: true},
}

// withEachBuild gives the node a turn on new servers, and then the build to compare it with. The figures of the latter begin with other_.
func (b *bench) withEachBuild(t harness.T, part string, run func(x *tablesTurn, node string)) {
	for _, build := range []struct{ name, node string }{{part, b.node}, {"other_" + part, b.against}} {
		if build.node == "" {
			continue
		}

		b.Say("the turn of %s", build.name)
		b.Text("\n%s\t", build.name)
		err := harness.Run(t.Context(), "turn", os.Stderr, func(t harness.T) {
			run(&tablesTurn{bench: b, t: t, name: build.name, pair: stores.Start(t)}, build.node)
		})
		if err != nil {
			t.Fatalf("the turn of %s failed: %v", build.name, err)
		}
	}
}

func (x *tablesTurn) note(name, label string, value float64) float64 {
	x.Figures[x.name+"_"+name] = value
	x.Text("%s\t%.2f", label, value)
	return value
}

// measureTriggers measures what caches with triggers cost at rest, and what the TRUNCATE of another table costs their barrier.
func measureTriggers(x *tablesTurn, node string) {
	ctx, cancel := context.WithTimeout(x.t.Context(), tablesTurnMax)
	defer cancel()
	schema, err := mysql.OpenSchema(mysql.Config{DSN: x.pair.MySQLDSN})
	x.must(err)
	defer schema.Close()
	x.must(schema.CreateOutboxTables(ctx))
	x.nodes = x.startNodes(x.t, harness.Options{Binary: node, MySQL: x.pair.MySQLDSN, Outbox: x.pair.MySQLDSN, Redis: x.pair.RedisAddr})

	restWith := func(caches int) float64 {
		for ; x.tables < caches; x.tables++ {
			x.addTriggered(ctx, schema, smallTable(x.tables))
		}
		x.awaitAllCurrent(ctx)
		x.must(load.Wait(ctx, restMeasured)) // the first spot checks are no rest

		used := x.pair.Watch()
		x.must(load.Wait(ctx, time.Minute))
		_, seconds, _, err := used()
		x.must(err)
		return x.note(fmt.Sprint("rest_mysql_s_", caches), fmt.Sprintf("CPU seconds of MySQL in a minute of rest, %d caches", caches), seconds)
	}
	few := restWith(fewCaches)
	x.note("rest_mysql_growth_tenfold", "their ratio", restWith(manyCaches)/few)

	for i := range uncachedTables {
		x.must(x.pair.Exec(ctx, fmt.Sprintf("CREATE TABLE uncached_%d (id INT PRIMARY KEY)", i)))
	}
	plain := x.note("barrier_ms", "milliseconds of a barrier", x.barrierMsAfter(ctx, "DO 0"))
	truncated := x.note("barrier_after_truncate_ms", "after the TRUNCATE of another table", x.barrierMsAfter(ctx, "TRUNCATE uncached_0"))
	x.note("barrier_after_truncate_ratio", "their ratio", truncated/plain)
}

// addTriggered creates a table of one row with its triggers and its cache.
func (x *tablesTurn) addTriggered(ctx context.Context, schema *mysql.Schema, table string) {
	x.must(x.pair.Exec(ctx, "CREATE TABLE "+table+" (id INT PRIMARY KEY, status VARCHAR(40) NOT NULL)"))
	x.must(x.pair.Exec(ctx, "INSERT INTO "+table+" VALUES (1, 'new')"))

	spec := orders.Spec()
	spec.Table, spec.Key, spec.Way = table, table+":{id}", mapping.WayTrigger
	spec.Columns = []mapping.ColumnSpec{{Name: "id"}, {Name: "status"}}
	plan, err := schema.PlanTriggers(ctx, mysql.TriggerSpecOf(table, spec))
	x.must(err)
	_, err = schema.ApplyTriggers(ctx, plan)
	x.must(err)

	encoded, err := json.Marshal(spec)
	x.must(err)
	_, err = x.nodes.client.PutCache(ctx, table, api.CacheRequest{Spec: encoded})
	x.must(err)
}

// barrierMsAfter returns the median time of a barrier for all caches that follows a statement.
func (x *tablesTurn) barrierMsAfter(ctx context.Context, statement string) float64 {
	times := make([]time.Duration, timedBarriers)
	for i := range times {
		x.must(x.pair.Exec(ctx, statement))
		began := time.Now()
		x.awaitAllCurrent(ctx)
		times[i] = time.Since(began)
	}
	return load.P50Ms(load.NewSample(times, 0))
}

// measureStall times a bulk change with distant servers, before and after Redis has stalled during the delivery of one row.
func measureStall(x *tablesTurn, node string) {
	ctx, cancel := context.WithTimeout(x.t.Context(), tablesTurnMax)
	defer cancel()
	x.must(orders.Create(ctx, x.pair, stallRows))
	source, err := driver.ParseDSN(x.pair.MySQLDSN)
	x.must(err)
	source.Addr = harness.Distant(x.t, source.Addr, stallDistance)
	x.nodes = x.startNodes(x.t, harness.Options{Binary: node, MySQL: source.FormatDSN(), Redis: harness.Distant(x.t, x.pair.RedisAddr, stallDistance)})
	x.must(orders.AddCache(ctx, x.nodes.client, orders.Spec()))

	change := func(rows int) float64 {
		began := time.Now()
		x.must(x.pair.Exec(ctx, "UPDATE orders SET status = ? WHERE id <= ?", newStatus(), rows))
		x.awaitAllCurrent(ctx)
		return time.Since(began).Seconds()
	}
	change(stallRows) // it opens the connections
	before := x.note("changes_s", "seconds for 600 changes", change(stallRows))

	// The pause also covers the time in which the change travels to the node and on to Redis.
	x.must(x.pair.Cache.ClientPause(ctx, stallTime+2*stallDistance).Err())
	change(1)
	after := x.note("later_changes_s", "after a pause of Redis", change(stallRows))
	x.note("later_changes_ratio", "their ratio", after/before)
}
