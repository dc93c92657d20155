package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	usualCaches = 10
	usualRows   = 2_000
	items       = "items" // the table, and the cache that gets the events
)

func (b *bench) caches(t harness.T) error {
	servers := stores.Start(t)
	b.table("caches", func(scale int) (*world, []operation) {
		w := b.newCacheWorld(t, servers, scale, usualCaches*scale)
		return w, cacheOperations(w, servers)
	})
	return nil
}

// newCacheWorld empties the servers, and starts a node with caches of one table.
func (b *bench) newCacheWorld(t harness.T, servers *stores.Pair, scale, caches int) *world {
	ctx := t.Context()
	if err := servers.Empty(ctx); err != nil {
		t.Fatal(err)
	}
	w := b.newWorld(t, scale, harness.Options{MySQL: servers.MySQLDSN, Outbox: servers.MySQLDSN, Redis: servers.RedisAddr})

	w.check(servers.Exec(ctx, "DROP TABLE IF EXISTS items"))
	w.check(servers.Exec(ctx, "CREATE TABLE items (id BIGINT NOT NULL PRIMARY KEY, n BIGINT NOT NULL DEFAULT 0)"))
	w.check(servers.Exec(ctx, "INSERT INTO items (id) VALUES (1)"))
	for rows := 1; rows < usualRows*scale; rows *= 2 {
		w.check(servers.Exec(ctx, "INSERT INTO items (id) SELECT id + ? FROM items WHERE id + ? <= ?", rows, rows, usualRows*scale))
	}

	c, err := client.New(client.Config{Addrs: w.q.Addrs()})
	w.check(err)
	defer c.Close()
	for name := items; caches > 0; name, caches = w.fresh("other"), caches-1 {
		_, err := c.DeclareMapping(ctx, name, mapping.Spec{Source: "main", Target: "cache", Table: items, PrimaryKey: []string{"id"},
			Mode: mapping.WriteThrough, Encoding: mapping.Hash, Key: name + ":{id}", Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "n"}}})
		w.check(err)
	}
	return w
}

func cacheOperations(w *world, servers *stores.Pair) []operation {
	rows, all := usualRows*w.scale, api.OutboxScope{All: true}
	pause := func(w *world) { w.post("/v1/outbox/pause", api.PauseOutbox{OutboxScope: all}, nil) }
	resume := func(w *world) { w.post("/v1/outbox/resume", all, nil) }
	var prepared []api.Prepared
	var reconciliation api.Reconciliation
	reconcile := func(w *world) {
		w.post("/v1/reconciliations", map[string]string{"mapping": items, "mode": api.ReconciliationDryRun}, &reconciliation)
		w.await("the reconciliation to end", func() bool {
			w.get(fmt.Sprint("/v1/reconciliations/", reconciliation.ID), &reconciliation)
			return reconciliation.State == api.ReconciliationDone
		})
	}
	bury := func(w *world) {
		w.enqueue(rows)
		w.awaitOutbox(rows)
	}
	deadLetters := api.ReplayDead{Filter: api.DeadFilter{All: true}}

	healthy := []operation{
		timed("events are enqueued and delivered", func(w *world) {
			w.enqueue(rows)
			w.awaitOutbox(0)
		}),
		get("/v1/mappings"), get("/v1/caches"), get("/v1/caches/items"), get("/v1/caches/items/history"), get("/v1/why?about=cache/items"),
		get("/v1/sources"), get("/v1/sources/main/tables"), get("/v1/targets"), get("/v1/transactions"), get("/v1/schedules"), get("/v1/watermarks"),
		post("/v1/barrier", api.Barrier{WaitMs: 1_000}), cli("cache status"), cli("mapping ls"), cli("export"),
		timed("a reconciliation", reconcile),
		get("/v1/reconciliations"), cli("reconciliation ls"),
		timed("a cleanup counts the keys", func(w *world) {
			var cleanup api.Cleanup
			w.post("/v1/cleanups", api.NewCleanup{Target: "cache", Patterns: []string{"unmapped:*"}, DryRun: true}, &cleanup)
			w.await("the cleanup to end", func() bool {
				w.get(fmt.Sprint("/v1/cleanups/", cleanup.ID), &cleanup)
				return cleanup.State == api.CleanupDone
			})
		}),
		get("/v1/cleanups"),

		{"", func(w *world) {
			pause(w)
			w.enqueue(rows)
			prepared = w.prepare(rows/10, time.Hour)
		}},
		get("/v1/outbox/stats"), get("/v1/outbox/events"), get("/v1/outbox/events?mapping=items&limit=1000"), get("/v1/outbox/prepared"),
		cli("outbox stats"), cli("outbox ls"), cli("outbox prepared"),
		{"", func(w *world) {
			batch[ignored](w, api.OpCancelPrepared, len(prepared), func(i int) (string, any) { return prepared[i].ID, nil })
			resume(w)
			w.awaitOutbox(0)

			// A string in the place of a hash makes the row's event a dead letter.
			const spoil = "for id = 1, ARGV[1] do redis.call('SET', 'items:' .. id, '') end return 0"
			w.check(servers.Cache.Eval(w.t.Context(), spoil, nil, rows).Err())
			bury(w)
		}},
	}
	return slices.Concat(healthy, damaged(
		get("/v1/outbox/dead"), get("/v1/outbox/stats"), get("/v1/caches"), get("/v1/why?about=cache/items"), cli("outbox dead ls"), cli("cache status"),
		operation{"all dead letters are replayed", func(w *world) {
			w.timed(func() { w.post("/v1/outbox/dead/replay", deadLetters, nil) })
			w.awaitOutbox(rows)
		}},
		operation{"all dead letters are discarded", func(w *world) {
			w.timed(func() { w.post("/v1/outbox/dead/discard", deadLetters, nil) })
			bury(w)
		}},
	), damaged(overviews()...))
}

func event(row int) api.RowEvent {
	return api.RowEvent{Mapping: items, PK: []json.RawMessage{strconv.AppendInt(nil, int64(row), 10)}}
}

// enqueue reports a change of the rows 1 to n.
func (w *world) enqueue(n int) {
	events := make([]api.RowEvent, n)
	for i := range events {
		events[i] = event(i + 1)
	}
	for some := range slices.Chunk(events, api.EventsMax) {
		w.post("/v1/outbox/events", api.EnqueueEvents{Events: some}, nil)
	}
}

// prepare announces one transaction for each of the rows 1 to n.
func (w *world) prepare(n int, ttl time.Duration) []api.Prepared {
	return batch[api.Prepared](w, api.OpPrepare, n, func(i int) (string, any) {
		return "", api.PrepareEvents{Events: []api.RowEvent{event(i + 1)}, TTLMs: uint64(ttl.Milliseconds())}
	})
}

// awaitOutbox waits until no event is pending, and the outbox has a number of dead letters.
func (w *world) awaitOutbox(dead int) {
	w.await("the outbox to be empty", func() bool {
		var stats api.OutboxStats
		w.get("/v1/outbox/stats", &stats)
		return stats.Pending == 0 && stats.Dead == dead
	})
}

// await asks rarely, because the node's responses may count towards an operation.
func (w *world) await(what string, holds func() bool) {
	for began := time.Now(); !holds(); w.check(load.Wait(w.t.Context(), 50*time.Millisecond)) {
		if time.Since(began) > 2*time.Minute {
			w.t.Fatalf("timed out waiting for %s", what)
		}
	}
}
