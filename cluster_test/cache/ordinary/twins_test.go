package ordinary

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// adoptItems returns one node with an adopted cache.
func adoptItems(t *testing.T, rows int) *world {
	w := newWorld(t, size{nodes: 1})
	w.createTable("items", rows, "")
	w.store("items:1")
	w.declare("items: {adopt: ['items:{id}']}")
	w.awaitCurrent("items")
	return w
}

func (w *world) declare(entry string) {
	w.Helper()
	w.operator.Write(w, "caches.yaml", "caches:\n  "+entry+"\n")
	w.quiesce("apply --yes -f caches.yaml")
}

func (w *world) awaitCurrent(cache string) {
	w.Helper()
	w.must(w.cluster.WaitCache(cache, time.Minute))
	harness.Eventually(w, time.Minute, "a true barrier", func() error { return w.client.Barrier(w.Context(), cache) })
}

func (w *world) expectGone(keys ...string) {
	w.Helper()
	for _, key := range keys {
		if w.redis.Do("EXISTS", key) != int64(0) {
			w.Errorf("the stale key %.40s is still there after a true barrier", key)
		}
	}
}

func TestTwin_MigrationThatRoundsValuesIsRepaired(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := adoptItems(t, 9)

	w.store("items:2")
	w.exec("ALTER TABLE items MODIFY price DECIMAL(12,1)")
	w.awaitCurrent("items")
	w.expectGone("items:2")
}

// The snapshot of a running server is what a crash leaves that loses commits. If capture is paused, it never reads the lost commit.
func TestTwin_MySQLThatHasLostACommitIsRepaired(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, c := range []struct{ running, paused bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			w := adoptItems(t, 9)
			w.awaitCurrent("items") // the leader has now seen that capture works
			if c.paused {
				w.quiesce("outbox pause --source main")
			}
			restore := w.pair.CopyMySQL(c.running)

			w.exec("UPDATE items SET n = 7 WHERE id = 2")
			if !c.paused {
				harness.Until(t, "the last repeat", w.isSettled("items"))
			}
			w.store("items:2")

			// A barrier may miss a server that was replaced within three seconds, and a fast machine restores this one sooner.
			w.pair.KillMySQL()
			time.Sleep(3 * time.Second)
			restore()
			if c.paused {
				w.quiesce("outbox resume --source main")
			}
			w.awaitCurrent("items")
			w.expectGone("items:2")
		})
	}
}

// isSettled returns a function that reports whether the changes from before this call have had their repeats.
func (w *world) isSettled(cache string) func() bool {
	began := time.Now()
	return func() bool {
		var status api.Cache
		elapsedMs := uint64(time.Since(began).Milliseconds())
		w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + cache}, &status)
		return status.SettledAgeMs != nil && *status.SettledAgeMs < elapsedMs
	}
}

func TestTwin_RedisThatLoadsAnOldDumpIsRepaired(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.createTable("items", 9, "")
	w.store("items:2")
	w.redis.Do("SAVE") // without a marker, which an empty server lacks too
	w.exec("UPDATE items SET n = 7 WHERE id = 2")
	w.redis.Do("DEL", "items:2")
	w.store("items:1")
	w.declare("items: {adopt: ['items:{id}']}")
	w.awaitCurrent("items")

	w.redis.Stop()
	w.redis.Start()
	w.awaitCurrent("items")
	w.expectGone("items:2")
}
