package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// bench is a cluster that caches one row for each writer.
type bench struct {
	options
	*command.Report
	t       harness.T
	servers *stores.Pair
	cluster *system.Quiesce
	client  *client.Client
	written map[string]chan time.Time // by key: when Redis has reported a write
}

func (b *bench) start(t harness.T) {
	b.t = t
	node := b.Node(t, b.Profiles != "")
	b.servers = stores.Start(t)
	b.check(orders.Create(t.Context(), b.servers, writersMax))
	dsn := b.servers.MySQLDSN
	spec, settings := orders.Spec(), harness.Options{Binary: node, MySQL: dsn, Binlog: dsn, Redis: b.servers.RedisAddr}
	if b.triggers {
		spec.Way, settings.Outbox = mapping.WayTrigger, dsn
		b.createTriggers(spec)
	}

	b.cluster = system.StartQuiesce(t, settings)
	var err error
	b.client, err = client.New(b.cluster.Config())
	b.check(err)
	t.Cleanup(b.client.Close)
	b.check(orders.AddCache(t.Context(), b.client, spec))
	b.listen()
}

// createTriggers also creates the outbox tables.
func (b *bench) createTriggers(spec mapping.Spec) {
	schema, err := mysql.OpenSchema(mysql.Config{Name: spec.Source, DSN: b.servers.MySQLDSN})
	b.check(err)
	defer schema.Close()

	b.check(schema.CreateOutboxTables(b.t.Context()))
	plan, err := schema.PlanTriggers(b.t.Context(), mysql.TriggerSpecOf(orders.Table, spec))
	b.check(err)
	_, err = schema.ApplyTriggers(b.t.Context(), plan)
	b.check(err)
}

// listen passes Redis's notifications to the writers.
func (b *bench) listen() {
	ctx := b.t.Context()
	b.written = map[string]chan time.Time{}
	for id := 1; id <= writersMax; id++ {
		b.written[orders.Key(id)] = make(chan time.Time, 1)
	}
	b.check(b.servers.Cache.ConfigSet(ctx, "notify-keyspace-events", "E$").Err())
	events := b.servers.Cache.Subscribe(ctx, "__keyevent@0__:set")
	_, err := events.Receive(ctx)
	b.check(err)
	var listening sync.WaitGroup
	listening.Go(func() {
		for event := range events.Channel() {
			select {
			case b.written[event.Payload] <- time.Now():
			default:
			}
		}
	})
	b.t.Cleanup(func() {
		_ = events.Close() // the server ends as well
		listening.Wait()
	})
}

// addCaches adds caches of empty tables until there are cachesMax.
func (b *bench) addCaches() {
	ctx := b.t.Context()
	var names []string
	for i := 1; i < cachesMax; i++ {
		name := fmt.Sprint("other", i)
		names = append(names, name)
		b.check(b.servers.Exec(ctx, "CREATE TABLE "+name+" LIKE orders"))
		_, err := b.client.PutCache(ctx, name, api.CacheRequest{})
		b.check(err)
	}
	for _, name := range names {
		b.check(b.client.WaitCache(ctx, name))
	}
}

func (b *bench) barrierForAll(ctx context.Context) error { return b.client.Barrier(ctx) }
func (b *bench) barrierForOne(ctx context.Context) error { return b.client.Barrier(ctx, orders.Table) }
func (b *bench) waitCache(ctx context.Context) error     { return b.client.WaitCache(ctx, orders.Table) }

// statements returns how many MySQL has got from all its clients.
func (b *bench) statements() (n float64) {
	var name string
	b.check(b.servers.DB.QueryRowContext(b.t.Context(), "SHOW GLOBAL STATUS LIKE 'Questions'").Scan(&name, &n))
	return n
}

func (b *bench) check(err error) {
	if err != nil {
		b.t.Fatal(err)
	}
}
