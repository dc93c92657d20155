package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// barrierWorld is a cluster with all accounts, and an application with an ordinary token.
type barrierWorld struct {
	*table
	q     *cli
	redis *services.RedisServer
	app   *client.Client
}

// startBarrierWorld lets prepare change the nodes before they start.
func startBarrierWorld(t *testing.T, o harness.Options, prepare func(*harness.Cluster)) *barrierWorld {
	t.Helper()
	return startBarrierWorldOn(t, services.Own(t).MySQLDSN, o, prepare)
}

// startBarrierWorldOn is startBarrierWorld with a given database as the source.
func startBarrierWorldOn(t *testing.T, dsn string, o harness.Options, prepare func(*harness.Cluster)) *barrierWorld {
	t.Helper()
	w := &barrierWorld{redis: services.OwnRedis(t)}
	w.table = newTable(t, dsn, w.redis.Addr, "")
	w.exec(services.MarkerTable)
	o.MySQL, o.Outbox, o.Binlog, o.Redis = dsn, dsn, dsn, w.redis.Addr
	w.c = harness.New(t, o)
	prepare(w.c)
	for _, n := range w.c.Nodes {
		n.Start()
	}
	w.c.AwaitReady()
	w.q = newCLI(t, w.c)
	w.app = w.clientWith("shop")
	return w
}

// clientWith returns a client with the token that quiesce token new prints for some arguments.
func (w *barrierWorld) clientWith(arguments ...string) *client.Client {
	w.t.Helper()
	printed := w.q.must(w.t, 0, append([]string{"token", "new"}, arguments...)...)
	c, err := client.New(client.Config{Addrs: w.c.Addrs(), Token: strings.TrimSpace(printed)})
	w.check(err)
	w.t.Cleanup(c.Close)
	return c
}

func (w *barrierWorld) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *barrierWorld) counters(tables ...string) {
	for _, name := range tables {
		w.exec("CREATE TABLE " + name + " (id INT PRIMARY KEY, n INT NOT NULL)")
		w.exec("INSERT INTO " + name + " VALUES (1, 0)")
	}
}

func (w *barrierWorld) run(command string) string {
	w.t.Helper()
	return w.q.must(w.t, 0, strings.Fields("--timeout 1m "+command)...)
}

func (w *barrierWorld) value(key string) string { return w.cache.Get(w.t.Context(), key).Val() }

// expectBehind checks that a barrier names a cache without using up its minute, and returns the reason.
func (w *barrierWorld) expectBehind(cache string) string {
	w.t.Helper()
	began := time.Now()
	err := w.app.Barrier(w.t.Context())
	behind, named := errors.AsType[*client.CacheBehindError](err)
	if !named || behind.Cache != cache || time.Since(began) >= time.Minute {
		w.t.Fatalf("the barrier returns %v after %v, want that %s is behind", err, time.Since(began), cache)
	}
	return behind.Reason
}

// G10. Each write is followed at once by a barrier and a read.
func TestBarrier_NextReadSeesTheCommitInEachKindOfCache(t *testing.T) {
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{}, func(*harness.Cluster) {})
	ctx := t.Context()
	w.counters("logged", "triggered", "reported", "prepared", "adopted", "queried", "parents", "part_1")
	w.exec("CREATE TABLE part_2 LIKE part_1")
	w.exec("CREATE TABLE kids (id INT PRIMARY KEY, parent INT NOT NULL, n INT NOT NULL, FOREIGN KEY (parent) REFERENCES parents (id))")
	w.exec("INSERT INTO kids VALUES (1, 1, 0)")
	w.check(w.cache.MSet(ctx, "adopted:1", "old", "orm:query:all", "old").Err())
	for _, command := range []string{
		"add logged", "add triggered --way trigger --mysql " + w.dsn, "add reported --way outbox", "add prepared --way outbox",
		"add parents --embed kids", "add parts --table part_* --key part:{id}",
		"adopt adopted --key adopted:{id}", "adopt queried --prefix orm:query: --yes",
	} {
		w.run("cache " + command)
	}
	if shown := w.run("cache wait"); !strings.Contains(shown, "adopted") || !strings.Contains(shown, "triggered") {
		t.Errorf("cache wait without a name shows:\n%s", shown)
	}

	plain := func(update string) { w.exec(update) }
	for n := 1; n <= 30; n++ {
		for _, c := range []struct {
			table, key string
			removed    bool
			commit     func(update string)
		}{
			{"logged", "logged:1", false, plain},
			{"triggered", "triggered:1", false, plain},
			{"reported", "reported:1", false, w.commitWithOutboxRow},
			{"prepared", "prepared:1", false, w.commitAndSubmitLate},
			{"kids", "parents:1", false, plain},
			{"part_1", "part:1", false, plain},
			{"adopted", "adopted:1", true, plain},
			{"queried", "orm:query:all", true, plain},
		} {
			if c.removed {
				w.check(w.cache.Set(ctx, c.key, "old", 0).Err())
			}
			c.commit(fmt.Sprintf("UPDATE %s SET n = %d", c.table, n))
			w.check(w.app.Barrier(ctx))
			got := w.value(c.key)
			if c.removed && got != "" || !c.removed && !strings.Contains(got, fmt.Sprintf(`"n":%d}`, n)) {
				t.Fatalf("after write %d and a barrier, %s holds %q", n, c.key, got)
			}
		}
	}
}

func (w *barrierWorld) commitWithOutboxRow(update string) {
	ctx := w.t.Context()
	tx, err := w.db.BeginTx(ctx, nil)
	w.check(err)
	_, errUpdate := tx.ExecContext(ctx, update)
	_, errEnqueue := w.app.EnqueueTx(ctx, tx, "main", client.Change{Mapping: "reported", PK: 1})
	w.check(errors.Join(errUpdate, errEnqueue, tx.Commit()))
}

// commitAndSubmitLate also checks that no barrier passes between the commit and its report.
func (w *barrierWorld) commitAndSubmitLate(update string) {
	ctx := w.t.Context()
	prepared, err := w.app.Prepare(ctx, []client.Change{{Mapping: "prepared", PK: 1}}, client.PrepareTTL(time.Hour))
	w.check(err)
	tx, err := w.db.BeginTx(ctx, nil)
	w.check(err)
	errFence := prepared.Fence(ctx, tx)
	_, errUpdate := tx.ExecContext(ctx, update)
	w.check(errors.Join(errFence, errUpdate, tx.Commit()))

	short, cancel := context.WithTimeout(ctx, 30*time.Millisecond)
	defer cancel()
	if w.app.Barrier(short) == nil {
		w.t.Fatal("a barrier has passed a commit whose events are only prepared")
	}
	_, err = prepared.Submit(ctx)
	w.check(err)
}

func TestBarrier_NamesACacheThatIsStuckAndCoversThoseOfTheToken(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	ctx := t.Context()
	w.counters("carts", "orders")
	w.run("cache add carts")
	w.run("cache add orders")

	const calls = 200
	before, err := w.c.Status()
	w.check(err)
	for range calls {
		w.check(w.app.Barrier(ctx))
	}
	after, err := w.c.Status()
	w.check(err)
	if entries := after.AppliedIndex - before.AppliedIndex; entries > calls/10 { // the leader's tasks write a few
		t.Errorf("the log has got %d entries during %d barriers", entries, calls)
	}

	w.run("outbox pause --mapping carts")
	w.exec("UPDATE carts, orders SET carts.n = 1, orders.n = 1")
	if reason := w.expectBehind("carts"); reason != api.CachePaused || w.value("orders:1") != `{"id":1,"n":1}` {
		t.Errorf("the reason is %s, and the other cache holds %s", reason, w.value("orders:1"))
	}
	w.q.must(t, 75, "cache", "wait", "--within", "100ms")
	narrow := w.clientWith("narrow", "use:orders", "use:absent")
	w.check(narrow.Barrier(ctx))
	for name, code := range map[string]api.Code{"carts": api.CodeForbidden, "absent": api.CodeMappingNotFound} {
		err := narrow.Barrier(ctx, name)
		if refused, is := errors.AsType[*client.Error](err); !is || refused.Code != code {
			t.Errorf("a barrier for %s returns %v, want %s", name, err, code)
		}
	}
	var uncovered api.BarrierResult
	w.check(w.clientWith("worker", "use:jobs").Call(ctx, http.MethodPost, "/v1/barrier", api.Barrier{WaitMs: 1_000}, &uncovered))
	if uncovered.Current || !uncovered.Empty || uncovered.Reason != api.BarrierCoversNothing {
		t.Errorf("a barrier that covers no cache returns %+v, want false with the reason %s", uncovered, api.BarrierCoversNothing)
	}
	w.run("outbox resume --mapping carts")
	w.check(w.app.Barrier(ctx))

	w.redis.Freeze()
	defer w.redis.Thaw()
	w.exec("UPDATE carts SET n = 2")
	w.expectBehind("carts")
}

// Neither the binary log nor a trigger names the rows of these changes. A barrier may say false while they are repaired, but never true too early.
func TestBarrier_DoesNotPassACascadeOrATruncateThatRedisLacks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.counters("parents", "emptied", "triggered", "spared")
	w.run("cache add spared --way trigger --mysql " + w.dsn)
	w.exec("CREATE TABLE kids (id INT PRIMARY KEY, parent INT NOT NULL, FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE)")
	w.exec("INSERT INTO kids VALUES (1, 1)")
	for cache, change := range map[string]string{"kids": "DELETE FROM parents", "emptied": "TRUNCATE emptied", "triggered": "TRUNCATE triggered"} {
		flags := ""
		if cache == "triggered" {
			flags = " --way trigger --mysql " + w.dsn
		}
		w.run("cache add " + cache + flags)
		w.check(w.app.Barrier(t.Context(), cache))
		w.exec(change)
		if w.app.Barrier(t.Context(), cache) == nil && w.value(cache+":1") != "" {
			t.Errorf("after %s and a barrier, Redis still has the row", change)
		}
		w.check(w.app.Barrier(t.Context(), "spared"))
	}
}

func TestBarrier_DoesNotPassDDLThatFiresNoTrigger(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.counters("spared", "parted", "swapped", "unwatched")
	w.exec("ALTER TABLE parted PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9), PARTITION b VALUES LESS THAN MAXVALUE)")
	w.exec("CREATE TABLE fresh LIKE swapped")
	w.run("cache add spared --way trigger --mysql " + w.dsn)

	for cache, statements := range map[string][]string{
		"parted":    {"ALTER TABLE parted DROP PARTITION a"},
		"swapped":   {"RENAME TABLE swapped TO former, fresh TO swapped"},
		"unwatched": {"DROP TRIGGER quiesce_unwatched_ad", "DELETE FROM unwatched"},
	} {
		w.run("cache add " + cache + " --way trigger --mysql " + w.dsn)
		w.check(w.app.Barrier(t.Context(), cache))
		for _, statement := range statements {
			w.exec(statement)
		}
		if w.app.Barrier(t.Context(), cache) == nil && w.value(cache+":1") != "" {
			t.Errorf("after %s and a barrier, Redis still has the row", statements[0])
		}
		w.check(w.app.Barrier(t.Context(), "spared"))
	}
}

func TestBarrier_ThatCoversNothingDoesNotDisturbAServiceWithoutCaches(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	config := client.Config{Addrs: w.c.Addrs(), Token: strings.TrimSpace(w.run("token new mailer use:mailer"))}
	logged := &lineCounter{word: "Redis"}
	app, err := client.Join("mailer", client.With(config), client.Signals(nil), client.BarrierWait(time.Minute),
		client.Logger(slog.New(slog.NewTextHandler(logged, nil))))
	w.check(err)
	defer app.Close()
	w.check(app.Barrier(t.Context())) // the cluster has no cache

	w.counters("orders")
	w.run("cache add orders")
	var failures atomic.Int64
	app.OnFailedBarrier(func(context.Context) { failures.Add(1) })
	post := func() {
		app.Handler(app.ReadYourWrites(http.NotFoundHandler())).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	}
	for range 10 {
		post()
	}
	if failures.Load() != 0 || logged.lines.Load() != 1 {
		t.Errorf("ten requests have warned the strict caches %d times and logged %d lines, want 0 and 1", failures.Load(), logged.lines.Load())
	}

	app.Client().ExpectCaches()
	post()
	if failures.Load() != 1 {
		t.Errorf("a service that reads caches has warned the strict caches %d times, want once", failures.Load())
	}
}

// lineCounter counts the lines of a log that have a word.
type lineCounter struct {
	word  string
	lines atomic.Int64
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.word) {
		c.lines.Add(1)
	}
	return len(line), nil
}

// The former leader finds the outbox table empty, as it would if its successor had taken rows from there. It has not noticed
// anything, because its election timeout is a minute.
func TestBarrier_LeaderThatIsCutOffNeverSaysTrue(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{Links: true, Prompt: true}, func(c *harness.Cluster) {
		c.Nodes[0].Settings["election_timeout"] = "1m"
	})
	old := w.c.Nodes[0]
	w.c.AwaitWhole()
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/nodes/" + old.ID + "/lead"}, nil)
	w.counters("orders")
	w.run("cache add orders --way trigger --mysql " + w.dsn)
	ask := func() error {
		var result api.BarrierResult
		answer, err := w.c.Send(t.Context(), old, harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{WaitMs: 1_000}})
		if err != nil || answer.Into(&result) != nil || !result.Current {
			return fmt.Errorf("it answers %s, %v", answer.Body, err)
		}
		return nil
	}
	w.c.Await("a barrier to pass", ask)
	for _, n := range w.c.Others(old) {
		w.c.Links.Stall(old.ID, n.ID)
		w.c.Links.Stall(n.ID, old.ID)
	}
	if ask() == nil {
		t.Error("a leader without a majority says that the cache is current")
	}
}
