package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/bench/wire"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	eventsPerCall = api.EventsMax
	drainedMax    = 5 * time.Minute
	pollEvery     = 10 * time.Millisecond
	drainedPoll   = 50 * time.Millisecond // a question every 10 ms takes a tenth of the machine from the delivery
	sourceName    = "main"
	targetName    = "cache"
)

var (
	errDead     = errors.New("events became dead letters")
	errPending  = errors.New("events are still pending")
	errDiffers  = errors.New("the cache does not hold what the table holds")
	errNotAgain = errors.New("the schema has no triggers")
)

// world is one cluster with the servers, the mappings and the tables of a part.
type world struct {
	*stores.Pair
	q      *system.Quiesce
	client *client.Client
	seq    atomic.Uint64 // names of clients on the wire
}

func (b *bench) newWorld(t harness.T) (_ *world, err error) {
	w := &world{Pair: b.servers}
	if err := w.Empty(t.Context()); err != nil {
		return nil, err
	}
	w.q = system.StartQuiesce(t, harness.Options{Binary: b.node, MySQL: w.MySQLDSN, Outbox: w.MySQLDSN, Redis: w.RedisAddr})
	if w.client, err = client.New(client.Config{Addrs: w.q.Addrs()}); err == nil {
		t.Cleanup(w.client.Close)
	}
	return w, err
}

// itemsSpec maps the big table.
func itemsSpec(name string) mapping.Spec {
	spec := mapping.Spec{Source: sourceName, Target: targetName, Table: "items", PrimaryKey: []string{"id"}, Mode: mapping.WriteThrough, Encoding: mapping.JSON, Key: name + ":{id}"}
	for _, column := range []string{"id", "name", "n", "price", "note", "changed", "weight"} {
		spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: column})
	}
	return spec
}

func (w *world) declare(ctx context.Context, name string, spec mapping.Spec) error {
	_, err := w.client.DeclareMapping(ctx, name, spec)
	return err
}

func (w *world) stats(ctx context.Context) (stats api.OutboxStats, err error) {
	err = w.client.Call(ctx, http.MethodGet, "/v1/outbox/stats", nil, &stats)
	return stats, err
}

// drained waits until nothing is pending, and refuses dead letters.
func (w *world) drained(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainedMax)
	defer cancel()
	for {
		stats, err := w.stats(ctx)
		switch {
		case err != nil:
			return err
		case stats.Dead > 0:
			return fmt.Errorf("%w: %d", errDead, stats.Dead)
		case stats.Pending == 0 && stats.Prepared == 0:
			return nil
		}
		if err := load.Wait(ctx, drainedPoll); err != nil {
			return fmt.Errorf("%w: %d: %w", errPending, stats.Pending, err)
		}
	}
}

// leaderAddr is where calls are answered without another hop.
func (w *world) leaderAddr() string { return w.q.Nodes[w.q.Leader()].HTTPAddr }

const eventsPath = "/v1/outbox/events"

// appendEvents writes a call with the rows from first on.
func appendEvents(b []byte, mapping string, first, count int) []byte {
	b = append(b, `{"events":[`...)
	for i := range count {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(append(b, `{"mapping":"`...), mapping...), `","pk":["`...)
		b = append(strconv.AppendInt(b, int64(first+i), 10), `"]}`...)
	}
	return append(b, `]}`...)
}

// preload makes events of rows 1 to n pending, some at a time, over a few connections. It measures nothing, so it survives a leader that is deposed on a busy machine.
func (w *world) preload(ctx context.Context, name string, n, perCall, connections int) error {
	ctx, cancel := context.WithTimeout(ctx, drainedMax)
	defer cancel()
	addr := w.leaderAddr()
	var next atomic.Int64
	faults := make(chan error, connections)
	for range connections {
		go func() { // ends with the rows; joined below
			faults <- func() error {
				p := &wire.Patient{Addr: addr, Name: "bench-" + strconv.FormatUint(w.seq.Add(1), 10), Pause: pollEvery}
				defer p.Close()
				for ctx.Err() == nil {
					first := int(next.Add(int64(perCall))) - perCall
					if first >= n {
						return nil
					}
					if _, err := p.Post(ctx, eventsPath, appendEvents(nil, name, first+1, min(perCall, n-first))); err != nil {
						return err
					}
				}
				return context.Cause(ctx)
			}()
		}()
	}
	var errs []error
	for range connections {
		errs = append(errs, <-faults)
	}
	return errors.Join(errs...)
}

// verify compares a few keys with the rows: a delivery that wrote nothing would be fast.
func (w *world) verify(ctx context.Context, name string, rows int) error {
	for _, id := range []int{1, 2, rows / 3, rows / 2, rows - 1, rows} {
		var want string
		if err := w.DB.QueryRowContext(ctx, "SELECT name FROM items WHERE id = ?", id).Scan(&want); err != nil {
			return err
		}
		key := fmt.Sprintf("%s:%d", name, id)
		var got string
		var value struct {
			Name string `json:"name"`
		}
		if err := json.NewDecoder(strings.NewReader(w.Cache.Get(ctx, key).Val())).Decode(&value); err == nil {
			got = value.Name
		}
		if got != want {
			return fmt.Errorf("%w: %s has the name %q, the row %q", errDiffers, key, got, want)
		}
	}
	there, err := w.cached(ctx, name, rows)
	if err == nil && there < rows {
		err = fmt.Errorf("%w: %d keys of %d rows", errDiffers, there, rows)
	}
	return err
}

// cached counts the keys of rows 1 to n in the cache. It asks for each key, because the number of all keys includes
// guards, which expire after a minute.
func (w *world) cached(ctx context.Context, name string, n int) (there int, err error) {
	for first := 1; first <= n && err == nil; first += eventsPerCall {
		var keys []string
		for id := first; id < min(first+eventsPerCall, n+1); id++ {
			keys = append(keys, name+":"+strconv.Itoa(id))
		}
		var some int64
		some, err = w.Cache.Exists(ctx, keys...).Result()
		there += int(some)
	}
	return there, err
}
