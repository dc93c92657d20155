package ordinary

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const barrierWait = 500 * time.Millisecond // the SDK's default

// instance is one process of a team's application.
type instance struct {
	app    *client.App
	redis  *redis.Client
	leases *redisquiesce.Cache
	typed  map[string]func(context.Context, int) (int64, error)
	front  func(context.Context, int) (int64, error) // a slow page that depends on all articles
	stop   func()                                    // ends its traffic, and then the instance
}

// startInstance starts an instance with the readers and writers of its team.
func (d *day) startInstance(team string) *instance {
	d.instancesStarted++
	in := &instance{redis: redis.NewClient(&redis.Options{Addr: d.redis.Addr}), typed: map[string]func(context.Context, int) (int64, error){}}

	var err error
	in.app, err = client.Join(team, client.With(d.cluster.Config()), client.Name(fmt.Sprint(team, "-", d.instancesStarted)),
		client.Signals(nil), client.Logger(slog.New(slog.DiscardHandler)))
	d.must(err)
	d.must(redisquiesce.Attach(in.app, in.redis))
	in.leases, err = redisquiesce.NewCache(in.redis, redisquiesce.InMemory(1<<20))
	d.must(err)

	var writers, readers []func()
	for _, c := range caches {
		if c.team == team {
			d.openTyped(in, c)
			writers = append(writers, func() { d.writeAndCheck(in, c) })
			readers = append(readers, func() { _, _ = d.read(in, c, 1+rand.N(hotRows)) }) // a server may be restarting
		}
	}
	if team == "shop" {
		in.front = d.typedReader(in, "front:{id}", d.loadFront, redisquiesce.DependsOn("any:articles"))
		writers = append(writers, func() { d.serveWrite(in) })
	}
	in.app.Ready()

	stopWriters := repeat(d.every, writers...)
	stopReaders := repeat(d.every/10, readers...)
	in.stop = sync.OnceFunc(func() {
		stopWriters()
		stopReaders()
		in.leases.Close()
		in.app.Shutdown(context.Background())
	})
	d.Cleanup(in.stop)
	return in
}

func (d *day) openTyped(in *instance, c cache) {
	options := []redisquiesce.TypedOption{}
	switch c.kind {
	case writeThrough, adopted:
		return
	case strict:
		options = append(options, redisquiesce.Strict())
	}

	load := func(ctx context.Context, id int) (int64, error) { return d.load(ctx, c, id) }
	in.typed[c.name] = d.typedReader(in, c.name+":{id}", load, options...)
}

// typedReader returns the reader of a typed cache. Every other release of the shop caches a struct instead of a number.
func (d *day) typedReader(in *instance, template string, load func(context.Context, int) (int64, error),
	options ...redisquiesce.TypedOption) func(context.Context, int) (int64, error) {
	if d.release%2 == 0 {
		numbers, err := redisquiesce.NewTyped(in.leases, template, time.Hour, load, options...)
		d.must(err)
		return numbers.Get
	}

	type changed struct{ Added, N int64 }
	structs, err := redisquiesce.NewTyped(in.leases, template, time.Hour, func(ctx context.Context, id int) (changed, error) {
		n, err := load(ctx, id)
		return changed{N: n}, err
	}, options...)
	d.must(err)
	return func(ctx context.Context, id int) (int64, error) {
		value, err := structs.Get(ctx, id)
		return value.N, err
	}
}

func (d *day) loadFront(ctx context.Context, _ int) (sum int64, err error) {
	d.frontLoads.Add(1)
	err = d.db.QueryRowContext(ctx, "SELECT SUM(n) FROM articles").Scan(&sum)
	time.Sleep(20 * time.Millisecond)
	return sum, err
}

// repeat runs each step at intervals, until the returned function is called.
func repeat(every time.Duration, steps ...func()) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	for _, step := range steps {
		running.Go(func() {
			time.Sleep(rand.N(every))
			for ticks := time.Tick(every); ; {
				select {
				case <-stopped:
					return
				case <-ticks:
					step()
				}
			}
		})
	}

	return sync.OnceFunc(func() {
		close(stopped)
		running.Wait()
	})
}

func (d *day) load(ctx context.Context, c cache, id int) (n int64, err error) {
	if c.team == "shop" {
		d.count(func(h *harm) { h.loads++ })
	}
	err = d.db.QueryRowContext(ctx, fmt.Sprintf("SELECT n FROM %s WHERE id = %d", d.tableOf(c.name, id), id)).Scan(&n)
	return n, err
}

// read returns the counter of a row, as the application gets it.
func (d *day) read(in *instance, c cache, id int) (int64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if c.team == "shop" {
		d.count(func(h *harm) { h.reads++ })
	}

	switch c.kind {
	case writeThrough:
		value, err := in.redis.Get(ctx, c.key(id)).Bytes()
		if err != nil {
			return d.load(ctx, c, id)
		}
		var row struct{ N int64 }
		err = json.Unmarshal(value, &row)
		return row.N, err

	case adopted:
		value, err := in.leases.Fetch(ctx, c.key(id), time.Hour, func(ctx context.Context) ([]byte, error) {
			n, err := d.load(ctx, c, id)
			return fmt.Append(nil, unreadable, n), err
		})
		if err != nil {
			return 0, err
		}
		return strconv.ParseInt(strings.TrimPrefix(string(value), unreadable), 10, 64)
	}
	return in.typed[c.name](ctx, id)
}

// increment raises the counter of a row, and returns its new value.
func (d *day) increment(name string, id int) (int64, error) {
	result, err := d.db.Exec(fmt.Sprintf("UPDATE %s SET n = LAST_INSERT_ID(n + 1) WHERE id = %d", d.tableOf(name, id), id))
	if err != nil {
		return 0, err
	}
	return result.LastInsertId()
}

// writeAndCheck changes a hot row, passes a barrier and reads the row (G10).
func (d *day) writeAndCheck(in *instance, c cache) {
	id := 1 + rand.N(hotRows)
	written, err := d.increment(c.name, id)
	if err != nil { // MySQL is restarting
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), barrierWait)
	defer cancel()
	began := time.Now()
	err = in.app.Barrier(ctx, c.name)
	d.count(func(h *harm) { h.addBarrier(c.name, began, err) })
	if err != nil {
		return
	}

	if got, err := d.read(in, c, id); err == nil && got < written {
		d.count(func(h *harm) {
			h.staleReads++
			h.note("%s had the counter %d after a true barrier, want at least %d", c.key(id), got, written)
		})
	}
}

// serveWrite measures a request behind ReadYourWrites, whose barrier covers the caches of both teams.
func (d *day) serveWrite(in *instance) {
	handler := in.app.ReadYourWrites(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		_, _ = d.increment("orders", hotRows+coldRows+1) // MySQL may be restarting
	}))

	began := time.Now()
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	d.count(func(h *harm) { h.writes = append(h.writes, time.Since(began)) })
}

// startJobs starts the work that belongs to no instance: two thirds of an update a second for each shard, cached misses, and locks.
func (d *day) startJobs() {
	visit := func() { _, _ = d.increment("visits", firstSpareRow+rand.N(d.shards)) } // MySQL may be restarting
	d.Cleanup(repeat(6*time.Second/time.Duration(d.shards), visit, visit, visit, visit))

	cacheDefault := func() {
		services.GoRedis(d.redis).SetNX(context.Background(), "prefs:777", `{"user_id":777,"theme":"light"}`, time.Hour)
	}

	// Visitors ask for members who do not exist. One application caches a pickled None for them, and another a mark of its own.
	cacheMiss := func() {
		for _, mark := range []string{"\x80\x05N.", unreadable + "not found"} {
			services.GoRedis(d.redis).Set(context.Background(), fmt.Sprint("member:guest", rand.Uint32()), mark, d.missLasts)
		}
	}
	d.Cleanup(repeat(d.every, cacheDefault, cacheMiss))
	d.takeLocks()
}

func (d *day) takeLocks() {
	d.boots++
	d.unlock = repeat(d.every, d.lockHolder(fmt.Sprint("shop/report/", d.boots)), d.lockHolder(fmt.Sprint("blog/digest/", d.boots)))
	d.Cleanup(d.unlock)
}

// lockHolder takes a lock, and returns the step that checks whether it is still held.
func (d *day) lockHolder(name string) (check func()) {
	// After a long outage, the client waits only 50 ms for the cluster, which a busy machine exceeds.
	var session *client.Session
	harness.Eventually(d, time.Minute, "a session", func() (err error) {
		session, err = d.client.OpenSession(d.Context(), name, 0)
		return err
	})
	lock, err := session.Lock(d.Context(), name)
	d.must(err)

	report := sync.OnceFunc(func() {
		d.count(func(h *harm) {
			h.locksLost++
			h.note("the lock %s was lost: %v", name, lock.Err())
		})
	})
	return func() {
		if lock.Err() != nil {
			report()
		}
	}
}
