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
	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// expectBehind checks that a barrier names a cache without using up its minute, and returns the reason.
func expectBehind(w *counting.World, cache string) string {
	w.T.Helper()
	began := time.Now()
	err := w.App.Barrier(w.T.Context())
	behind, named := errors.AsType[*client.CacheBehindError](err)
	if !named || behind.Cache != cache || time.Since(began) >= time.Minute {
		w.T.Fatalf("the barrier returns %v after %v, want that %s is behind", err, time.Since(began), cache)
	}
	return behind.Reason
}

// G10. Each write is followed at once by a barrier and a read.
func TestBarrier_NextReadSeesTheCommitInEachKindOfCache(t *testing.T) {
	t.Parallel()
	w := counting.Start(t, harness.Options{}, func(*harness.Cluster) {})
	ctx := t.Context()
	w.Counters("logged", "triggered", "reported", "prepared", "adopted", "queried", "parents", "part_1")
	w.Exec("CREATE TABLE part_2 LIKE part_1")
	w.Exec("CREATE TABLE kids (id INT PRIMARY KEY, parent INT NOT NULL, n INT NOT NULL, FOREIGN KEY (parent) REFERENCES parents (id))")
	w.Exec("INSERT INTO kids VALUES (1, 1, 0)")
	w.Redis.Do("MSET", "adopted:1", "old", "orm:query:all", "old")
	for _, command := range []string{
		"add logged", "add triggered --way trigger --mysql " + w.DSN, "add reported --way outbox", "add prepared --way outbox",
		"add parents --embed kids", "add parts --table part_* --key part:{id}",
		"adopt adopted --key adopted:{id}", "adopt queried --prefix orm:query: --yes",
	} {
		w.Run("cache " + command)
	}
	if shown := w.Run("cache wait"); !strings.Contains(shown, "adopted") || !strings.Contains(shown, "triggered") {
		t.Errorf("cache wait without a name shows:\n%s", shown)
	}

	plain := func(update string) { w.Exec(update) }
	for n := 1; n <= tier.Choose(10, 30); n++ {
		for _, c := range []struct {
			table, key string
			removed    bool
			commit     func(update string)
		}{
			{"logged", "logged:1", false, plain},
			{"triggered", "triggered:1", false, plain},
			{"reported", "reported:1", false, func(update string) { commitWithOutboxRow(w, update) }},
			{"prepared", "prepared:1", false, func(update string) { commitAndSubmitLate(w, update) }},
			{"kids", "parents:1", false, plain},
			{"part_1", "part:1", false, plain},
			{"adopted", "adopted:1", true, plain},
			{"queried", "orm:query:all", true, plain},
		} {
			if c.removed {
				w.Redis.Do("SET", c.key, "old")
			}
			c.commit(fmt.Sprintf("UPDATE %s SET n = %d", c.table, n))
			w.Check(w.App.Barrier(ctx))
			got := w.Value(c.key)
			if c.removed && got != "" || !c.removed && !strings.Contains(got, fmt.Sprintf(`"n":%d}`, n)) {
				t.Fatalf("after write %d and a barrier, %s holds %q", n, c.key, got)
			}
		}
	}
}

func commitWithOutboxRow(w *counting.World, update string) {
	ctx := w.T.Context()
	tx, err := w.DB.BeginTx(ctx, nil)
	w.Check(err)
	_, errUpdate := tx.ExecContext(ctx, update)
	_, errEnqueue := w.App.EnqueueTx(ctx, tx, "main", client.Change{Mapping: "reported", PK: 1})
	w.Check(errors.Join(errUpdate, errEnqueue, tx.Commit()))
}

// commitAndSubmitLate also checks that no barrier passes between the commit and its report.
func commitAndSubmitLate(w *counting.World, update string) {
	ctx := w.T.Context()
	prepared, err := w.App.Prepare(ctx, []client.Change{{Mapping: "prepared", PK: 1}}, client.PrepareTTL(time.Hour))
	w.Check(err)
	tx, err := w.DB.BeginTx(ctx, nil)
	w.Check(err)
	errFence := prepared.Fence(ctx, tx)
	_, errUpdate := tx.ExecContext(ctx, update)
	w.Check(errors.Join(errFence, errUpdate, tx.Commit()))

	short, cancel := context.WithTimeout(ctx, 30*time.Millisecond)
	defer cancel()
	if w.App.Barrier(short) == nil {
		w.T.Fatal("a barrier has passed a commit whose events are only prepared")
	}
	_, err = prepared.Submit(ctx)
	w.Check(err)
}

func TestBarrier_NamesACacheThatIsStuckAndCoversThoseOfTheToken(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	ctx := t.Context()
	w.Counters("carts", "orders")
	w.Run("cache add carts")
	w.Run("cache add orders")

	const calls = 200
	before, err := w.Cluster.Status()
	w.Check(err)
	for range calls {
		w.Check(w.App.Barrier(ctx))
	}
	after, err := w.Cluster.Status()
	w.Check(err)
	if entries := after.AppliedIndex - before.AppliedIndex; entries > calls/10 { // the leader's tasks write a few
		t.Errorf("the log has got %d entries during %d barriers", entries, calls)
	}

	w.Run("outbox pause --mapping carts")
	w.Exec("UPDATE carts, orders SET carts.n = 1, orders.n = 1")
	if reason := expectBehind(w, "carts"); reason != api.CachePaused || w.Value("orders:1") != `{"id":1,"n":1}` {
		t.Errorf("the reason is %s, and the other cache holds %s", reason, w.Value("orders:1"))
	}
	w.Cluster.Command(t, 75, "cache", "wait", "--within", "100ms")
	narrow := w.ClientWith("narrow", "use:orders", "use:absent")
	w.Check(narrow.Barrier(ctx))
	for name, code := range map[string]api.Code{"carts": api.CodeForbidden, "absent": api.CodeMappingNotFound} {
		err := narrow.Barrier(ctx, name)
		if refused, is := errors.AsType[*client.Error](err); !is || refused.Code != code {
			t.Errorf("a barrier for %s returns %v, want %s", name, err, code)
		}
	}
	var uncovered api.BarrierResult
	w.Check(w.ClientWith("worker", "use:jobs").Call(ctx, http.MethodPost, "/v1/barrier", api.Barrier{WaitMs: 1_000}, &uncovered))
	if uncovered.Current || !uncovered.Empty || uncovered.Reason != api.BarrierCoversNothing {
		t.Errorf("a barrier that covers no cache returns %+v, want false with the reason %s", uncovered, api.BarrierCoversNothing)
	}
	w.Run("outbox resume --mapping carts")
	w.Check(w.App.Barrier(ctx))

	w.Redis.Freeze()
	defer w.Redis.Thaw()
	w.Exec("UPDATE carts SET n = 2")
	expectBehind(w, "carts")
}

// Neither the binary log nor a trigger names the rows of these changes. A barrier may say false while they are repaired, but never true too early.
func TestBarrier_DoesNotPassACascadeOrATruncateThatRedisLacks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Counters("parents", "emptied", "triggered", "spared")
	w.Run("cache add spared --way trigger --mysql " + w.DSN)
	w.Exec("CREATE TABLE kids (id INT PRIMARY KEY, parent INT NOT NULL, FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE)")
	w.Exec("INSERT INTO kids VALUES (1, 1)")
	for cache, change := range map[string]string{"kids": "DELETE FROM parents", "emptied": "TRUNCATE emptied", "triggered": "TRUNCATE triggered"} {
		flags := ""
		if cache == "triggered" {
			flags = " --way trigger --mysql " + w.DSN
		}
		w.Run("cache add " + cache + flags)
		w.Check(w.App.Barrier(t.Context(), cache))
		w.Exec(change)
		if w.App.Barrier(t.Context(), cache) == nil && w.Value(cache+":1") != "" {
			t.Errorf("after %s and a barrier, Redis still has the row", change)
		}
		w.Check(w.App.Barrier(t.Context(), "spared"))
	}
}

func TestBarrier_DoesNotPassDDLThatFiresNoTrigger(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Counters("spared", "parted", "swapped", "unwatched")
	w.Exec("ALTER TABLE parted PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9), PARTITION b VALUES LESS THAN MAXVALUE)")
	w.Exec("CREATE TABLE fresh LIKE swapped")
	w.Run("cache add spared --way trigger --mysql " + w.DSN)

	for cache, statements := range map[string][]string{
		"parted":    {"ALTER TABLE parted DROP PARTITION a"},
		"swapped":   {"RENAME TABLE swapped TO former, fresh TO swapped"},
		"unwatched": {"DROP TRIGGER quiesce_unwatched_ad", "DELETE FROM unwatched"},
	} {
		w.Run("cache add " + cache + " --way trigger --mysql " + w.DSN)
		w.Check(w.App.Barrier(t.Context(), cache))
		for _, statement := range statements {
			w.Exec(statement)
		}
		if w.App.Barrier(t.Context(), cache) == nil && w.Value(cache+":1") != "" {
			t.Errorf("after %s and a barrier, Redis still has the row", statements[0])
		}
		w.Check(w.App.Barrier(t.Context(), "spared"))
	}
}

func TestBarrier_ThatCoversNothingDoesNotDisturbAServiceWithoutCaches(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	config := client.Config{Addrs: w.Cluster.Addrs(), Token: strings.TrimSpace(w.Run("token new mailer use:mailer"))}
	logged := &lineCounter{word: "Redis"}
	app, err := client.Join("mailer", client.With(config), client.Signals(nil), client.BarrierWait(time.Minute),
		client.Logger(slog.New(slog.NewTextHandler(logged, nil))))
	w.Check(err)
	defer app.Close()
	w.Check(app.Barrier(t.Context())) // the cluster has no cache

	w.Counters("orders")
	w.Run("cache add orders")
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
	w := counting.Start(t, harness.Options{Links: true, Prompt: true}, func(c *harness.Cluster) {
		c.Nodes[0].Settings["election_timeout"] = "1m"
	})
	old := w.Cluster.Nodes[0]
	w.Cluster.AwaitWhole()
	w.Cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/nodes/" + old.ID + "/lead"}, nil)
	w.Counters("orders")
	w.Run("cache add orders --way trigger --mysql " + w.DSN)
	ask := func() error {
		var result api.BarrierResult
		answer, err := w.Cluster.Send(t.Context(), old, harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{WaitMs: 1_000}})
		if err != nil || answer.Into(&result) != nil || !result.Current {
			return fmt.Errorf("it answers %s, %v", answer.Body, err)
		}
		return nil
	}
	w.Cluster.Await("a barrier to pass", ask)
	for _, n := range w.Cluster.Others(old) {
		w.Cluster.Links.Stall(old.ID, n.ID)
		w.Cluster.Links.Stall(n.ID, old.ID)
	}
	if ask() == nil {
		t.Error("a leader without a majority says that the cache is current")
	}
}
