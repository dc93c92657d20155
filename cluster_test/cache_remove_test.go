package cluster_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// startRemovalWorld returns a world with the caches carts and orders, and a viewer of its page.
func startRemovalWorld(t *testing.T) (*barrierWorld, viewer) {
	w := startBarrierWorld(t, harness.Options{Nodes: 1, Open: true}, func(*harness.Cluster) {})
	w.counters("carts", "orders")
	w.run("cache add carts")
	w.run("cache add orders")
	return w, newViewer(t, "http://"+w.c.Nodes[0].HTTPAddr+"/ui/", nil)
}

func TestRemoval_PageRemovesFormerKeysToo(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	w.run("cache add carts --key basket:{id} --yes")
	if w.value("carts:1") == "" {
		t.Fatal("the cache has left no former key")
	}
	v.sees(v.open("remove", "name=carts&keys=on"), 200, "The cache carts was removed.")
	if left := w.value("carts:1") + w.value("basket:1"); left != "" {
		t.Errorf("Redis still has %s", left)
	}
}

func TestRemoval_RefusedCleanupLeavesNoCachePaused(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	w.check(w.cache.Do(t.Context(), "ACL", "SETUSER", "default", "-scan").Err())
	for name, remove := range map[string]func(){
		"the page":  func() { v.sees(v.open("remove", "name=carts&keys=on"), 409) },
		"cache rm":  func() { w.q.must(t, 1, "cache", "rm", "carts", "--keys") },
		"uninstall": func() { w.q.must(t, 1, "uninstall", "--yes") },
	} {
		remove()
		w.run("cache wait carts")
		harness.Until(t, "no removal of orders", func() bool { return w.statusOf("orders").Reason != api.CacheRemoving })
		if stats := w.run("outbox stats"); strings.Contains(stats, "paused for") {
			t.Errorf("%s has left a pause:\n%s", name, stats)
			w.run("outbox resume --mapping carts")
			w.run("outbox resume --mapping orders")
		}
	}

	w.run("outbox pause --mapping carts --reason maintenance")
	w.q.must(t, 1, "cache", "rm", "carts", "--keys")
	if stats := w.run("outbox stats"); !strings.Contains(stats, "maintenance") {
		t.Errorf("the operator's pause is gone:\n%s", stats)
	}
}

// statusOf returns the status of a cache, which is zero if the cache does not exist.
func (w *barrierWorld) statusOf(name string) (cache api.Cache) {
	w.t.Helper()
	answer, err := w.c.Caller().Do(w.t.Context(), harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + name})
	w.check(err)
	if answer.Status != http.StatusNotFound {
		w.check(answer.Into(&cache))
	}
	return cache
}

func (w *barrierWorld) awaitRemoved(name string) {
	w.t.Helper()
	harness.UntilExplained(w.t, "the end of the cache "+name, func() (bool, string) {
		cache := w.statusOf(name)
		return cache.Name == "", cache.Why
	})
}

// deleteCache sends DELETE for a name with its query.
func (w *barrierWorld) deleteCache(name string, wantStatus int) (removal api.CacheRemoval) {
	w.t.Helper()
	answer, err := w.c.Caller().Do(w.t.Context(), harness.Request{Method: http.MethodDelete, Path: "/v1/caches/" + name})
	w.check(err)
	if answer.Status != wantStatus {
		w.t.Fatalf("DELETE %s: got %d %s, want %d", name, answer.Status, answer.Body, wantStatus)
	}
	if wantStatus < http.StatusBadRequest {
		w.check(answer.Into(&removal))
	}
	return removal
}

func (w *barrierWorld) wantKeys(pattern string, want ...string) {
	w.t.Helper()
	got := w.cache.Keys(w.t.Context(), pattern).Val()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.t.Errorf("got the keys %q, want %q", got, want)
	}
}

func TestRemoval_OutlivesItsCallerAndSparesOtherKeys(t *testing.T) {
	t.Parallel()
	w, _ := startRemovalWorld(t)
	w.redis.Do("SET", "carts:next_id", 2)
	w.redis.Do("HSET", "carts:900", "item", "chair")

	caller := w.q.start(t, "cache", "rm", "carts", "--keys")
	harness.Until(t, "the cleanup of the keys", func() bool {
		var all api.Cleanups
		w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/cleanups"}, &all)
		return slices.ContainsFunc(all.Cleanups, func(c api.Cleanup) bool { return !c.DryRun })
	})
	_ = caller.Process.Signal(syscall.SIGINT) // on a slow machine, it may have ended

	w.exec("INSERT INTO carts VALUES (2, 0)")
	w.check(w.app.Barrier(t.Context()))
	w.awaitRemoved("carts")
	w.wantKeys("carts:*", "carts:900", "carts:next_id")
	w.wantKeys("orders:*", "orders:1")
}

func TestRemoval_OutlivesTheLeader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{}, func(*harness.Cluster) {})
	w.counters("carts")
	w.run("cache add carts")

	// Redis hangs, so that the first leader cannot finish.
	w.redis.Freeze()
	first := w.deleteCache("carts?keys=true", http.StatusAccepted)
	w.c.Leader().Kill()
	if again := w.deleteCache("carts?keys=true", http.StatusAccepted); again.Cleanup != first.Cleanup {
		t.Errorf("the repeated request got cleanup %d, want %d", again.Cleanup, first.Cleanup)
	}
	w.redis.Thaw()

	w.awaitRemoved("carts")
	w.wantKeys("carts:*")
	w.deleteCache("carts?keys=true", http.StatusNotFound)
	w.c.Shell().Run(t, "quiesce cache status").Want(t, 0, "!former")
}

func TestRemoval_HangingRedisIsReportedAndHasAWayOut(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	shell := w.c.Shell()
	w.redis.Freeze()
	defer w.redis.Thaw()

	caller := shell.Start(t, "exec quiesce cache rm carts --keys")
	v.sees(v.open("remove", "name=carts&keys=on"), 200, "The leader has begun to remove the cache carts")
	caller.AwaitOutput(t, "target cache does not answer")
	w.check(caller.Signal(syscall.SIGINT))
	t.Log(caller.Result(t, harness.ReadyWithin).Want(t, 75, "goes on with it"))
	shell.Run(t, "quiesce cache add carts").Want(t, 1, "is being removed")
	t.Log(shell.Run(t, "quiesce cache status carts || true").Want(t, 0, "it is being removed", "!resume"))

	shell.Run(t, w.statusOf("carts").Next).Want(t, 0, "carts is removed")
	shell.Run(t, "quiesce cache status || true").Want(t, 0, "note on the removed cache carts")
}

func TestRemoval_CancelledOneLeavesAWholeCache(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := startRemovalWorld(t)
	const rows = 1 << 14
	for present := 1; present < rows; present *= 2 {
		w.exec(fmt.Sprintf("INSERT INTO carts SELECT id + %d, 0 FROM carts", present))
	}
	w.run("cache wait carts")

	// The test deletes the keys in place of a cleanup that has nearly finished.
	keys := w.cache.Keys(t.Context(), "carts:*").Val()
	w.check(w.cache.Del(t.Context(), keys...).Err())
	w.redis.Freeze()
	begun := w.deleteCache("carts?keys=true", http.StatusAccepted)
	w.run(fmt.Sprint("cleanup cancel ", begun.Cleanup))
	w.redis.Thaw()

	w.c.Shell().Run(t, "quiesce cache wait carts && quiesce cache status carts").Want(t, 0, "it was not removed")
	if got := len(w.cache.Keys(t.Context(), "carts:*").Val()); got != rows {
		t.Errorf("got %d keys, want %d", got, rows)
	}
}

func TestRemoval_HTTPHasTheGuardsOfTheCommandLine(t *testing.T) {
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.counters("adopted", "triggered")
	w.redis.Do("SET", "adopted:1", `{"id":1,"n":0}`)
	w.run("cache adopt adopted --key adopted:{id}")
	w.run("cache add triggered --way trigger --mysql " + w.dsn)

	w.deleteCache("adopted?keys=true", http.StatusUnprocessableEntity)
	w.deleteCache("adopted?key=true", http.StatusUnprocessableEntity)
	w.deleteCache("triggered", http.StatusUnprocessableEntity)
	const withoutTarget = "QUIESCE_TOKEN=$(quiesce token new narrow operate:adopted) quiesce cache rm adopted --keys --owns-prefix"
	w.c.Shell().Run(t, withoutTarget).Want(t, 67, "nothing was changed")

	w.deleteCache("adopted", http.StatusOK)
	w.deleteCache("triggered?keep_triggers=true", http.StatusOK)
	w.wantKeys("[at]*:1", "adopted:1", "triggered:1")
}
