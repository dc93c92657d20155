package operating

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/kit/viewer"
)

// startRemovalWorld returns a world with the caches carts and orders, and a viewer of its page.
func startRemovalWorld(t *testing.T) (*counting.World, viewer.Viewer) {
	w := counting.Start(t, harness.Options{Nodes: 1, Open: true}, func(*harness.Cluster) {})
	w.Counters("carts", "orders")
	w.Run("cache add carts")
	w.Run("cache add orders")
	return w, viewer.New(t, "http://"+w.Cluster.Nodes[0].HTTPAddr+"/ui/", nil)
}

func TestRemoval_PageRemovesFormerKeysToo(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	w.Run("cache add carts --key basket:{id} --yes")
	if w.Value("carts:1") == "" {
		t.Fatal("the cache has left no former key")
	}
	v.Sees(v.Open("remove?name=carts", ""), 200, "That includes its former keys", "carts:{id}")
	v.Sees(v.Open("remove", "name=carts&keys=on"), 200, "The cache carts was removed.")
	if left := w.Value("carts:1") + w.Value("basket:1"); left != "" {
		t.Errorf("Redis still has %s", left)
	}
}

func TestFormerKeys_PageCancelsAndHastensTheirCleanup(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	rekey := func(cache string) (id string) {
		w.Run("cache add " + cache + " --yes --key new-" + cache + ":{id}")
		v.Sees(v.Open("cache?name="+cache, ""), 200, "Cancel the cleanup", "Remove them now")
		return regexp.MustCompile(`cleanup (\d+) removes`).FindStringSubmatch(w.Run("cache status " + cache))[1]
	}

	id := rekey("carts")
	v.Sees(v.Open("do", "do=keep-former-keys&on=carts&number="+id), 200, "the former keys stay")
	awaitOutput(w, "quiesce cleanup show "+id, "cancelled")
	v.Sees(v.Open("do", "do=remove-former-keys&on=carts&number="+id), 409, "no longer waits")

	v.Sees(v.Open("do", "do=remove-former-keys&on=orders&number="+rekey("orders")), 200, "has started")
	harness.Until(t, "the former keys to go", func() bool { return w.Value("orders:1") == "" })
	if w.Value("carts:1") == "" || w.Value("new-orders:1") == "" {
		t.Error("a key is gone that should stay")
	}
}

func TestRemoval_RefusedCleanupLeavesNoCachePaused(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	w.Redis.Do("ACL", "SETUSER", "default", "-scan")
	for name, remove := range map[string]func(){
		"the page":  func() { v.Sees(v.Open("remove", "name=carts&keys=on"), 409) },
		"cache rm":  func() { w.Cluster.Command(t, 1, "cache", "rm", "carts", "--keys") },
		"uninstall": func() { w.Cluster.Command(t, 1, "uninstall", "--yes") },
	} {
		remove()
		w.Run("cache wait carts")
		harness.Until(t, "no removal of orders", func() bool { return statusOf(w, "orders").Reason != api.CacheRemoving })
		if stats := w.Run("outbox stats"); strings.Contains(stats, "paused for") {
			t.Errorf("%s has left a pause:\n%s", name, stats)
			w.Run("outbox resume --mapping carts")
			w.Run("outbox resume --mapping orders")
		}
	}

	w.Run("outbox pause --mapping carts --reason maintenance")
	w.Cluster.Command(t, 1, "cache", "rm", "carts", "--keys")
	if stats := w.Run("outbox stats"); !strings.Contains(stats, "maintenance") {
		t.Errorf("the operator's pause is gone:\n%s", stats)
	}
}

// statusOf returns the status of a cache, which is zero if the cache does not exist.
func statusOf(w *counting.World, name string) (cache api.Cache) {
	w.T.Helper()
	answer, err := w.Cluster.Caller().Do(w.T.Context(), harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + name})
	w.Check(err)
	if answer.Status != http.StatusNotFound {
		w.Check(answer.Into(&cache))
	}
	return cache
}

func awaitRemoved(w *counting.World, name string) {
	w.T.Helper()
	harness.UntilExplained(w.T, "the end of the cache "+name, func() (bool, string) {
		cache := statusOf(w, name)
		return cache.Name == "", cache.Why
	})
}

// deleteCache sends DELETE for a name with its query.
func deleteCache(w *counting.World, name string, wantStatus int) (removal api.CacheRemoval) {
	w.T.Helper()
	answer, err := w.Cluster.Caller().Do(w.T.Context(), harness.Request{Method: http.MethodDelete, Path: "/v1/caches/" + name})
	w.Check(err)
	if answer.Status != wantStatus {
		w.T.Fatalf("DELETE %s: got %d %s, want %d", name, answer.Status, answer.Body, wantStatus)
	}
	if wantStatus < http.StatusBadRequest {
		w.Check(answer.Into(&removal))
	}
	return removal
}

func wantKeys(w *counting.World, pattern string, want ...string) {
	w.T.Helper()
	got := w.Redis.Keys(pattern)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.T.Errorf("got the keys %q, want %q", got, want)
	}
}

func TestRemoval_OutlivesItsCallerAndSparesOtherKeys(t *testing.T) {
	t.Parallel()
	w, _ := startRemovalWorld(t)
	w.Redis.Do("SET", "carts:next_id", 2)
	w.Redis.Do("HSET", "carts:900", "item", "chair")

	caller := w.Cluster.Shell().Start(t, "exec quiesce cache rm carts --keys")
	harness.Until(t, "the cleanup of the keys", func() bool {
		var all api.Cleanups
		w.Cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/cleanups"}, &all)
		return slices.ContainsFunc(all.Cleanups, func(c api.Cleanup) bool { return !c.DryRun })
	})
	_ = caller.Signal(syscall.SIGINT) // on a slow machine, it may have ended

	w.Exec("INSERT INTO carts VALUES (2, 0)")
	w.Check(w.App.Barrier(t.Context()))
	awaitRemoved(w, "carts")
	wantKeys(w, "carts:*", "carts:900", "carts:next_id")
	wantKeys(w, "orders:*", "orders:1")
}

func TestRemoval_OutlivesTheLeader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{}, func(*harness.Cluster) {})
	w.Counters("carts")
	w.Run("cache add carts")

	// Redis hangs, so that the first leader cannot finish.
	w.Redis.Freeze()
	first := deleteCache(w, "carts?keys=true", http.StatusAccepted)
	w.Cluster.Leader().Kill()
	if again := deleteCache(w, "carts?keys=true", http.StatusAccepted); again.Cleanup != first.Cleanup {
		t.Errorf("the repeated request got cleanup %d, want %d", again.Cleanup, first.Cleanup)
	}
	w.Redis.Thaw()

	awaitRemoved(w, "carts")
	wantKeys(w, "carts:*")
	deleteCache(w, "carts?keys=true", http.StatusNotFound)
	w.Cluster.Shell().Run(t, "quiesce cache status").Want(t, 0, "!former")
}

func TestRemoval_HangingRedisIsReportedAndHasAWayOut(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, v := startRemovalWorld(t)
	shell := w.Cluster.Shell()
	w.Redis.Freeze()
	defer w.Redis.Thaw()

	caller := shell.Start(t, "exec quiesce cache rm carts --keys")
	v.Sees(v.Open("remove", "name=carts&keys=on"), 200, "The leader has begun to remove the cache carts")
	caller.AwaitOutput(t, "target cache does not answer")
	w.Check(caller.Signal(syscall.SIGINT))
	t.Log(caller.Result(t, harness.ReadyWithin).Want(t, 75, "goes on with it"))
	shell.Run(t, "quiesce cache add carts").Want(t, 1, "is being removed")
	t.Log(shell.Run(t, "quiesce cache status carts || true").Want(t, 0, "it is being removed", "!resume"))

	shell.Run(t, statusOf(w, "carts").Next).Want(t, 0, "carts is removed")
	shell.Run(t, "quiesce cache status || true").Want(t, 0, "note on the removed cache carts")
}

func TestRemoval_CancelledOneLeavesAWholeCache(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := startRemovalWorld(t)
	const rows = 1 << 14
	for present := 1; present < rows; present *= 2 {
		w.Exec(fmt.Sprintf("INSERT INTO carts SELECT id + %d, 0 FROM carts", present))
	}
	w.Run("cache wait carts")

	// The test deletes the keys in place of a cleanup that has nearly finished.
	keys := w.Redis.Keys("carts:*")
	for _, key := range keys {
		w.Redis.Do("DEL", key)
	}
	w.Redis.Freeze()
	begun := deleteCache(w, "carts?keys=true", http.StatusAccepted)
	w.Run(fmt.Sprint("cleanup cancel ", begun.Cleanup))
	w.Redis.Thaw()

	w.Cluster.Shell().Run(t, "quiesce cache wait carts && quiesce cache status carts").Want(t, 0, "it was not removed")
	if got := len(w.Redis.Keys("carts:*")); got != rows {
		t.Errorf("got %d keys, want %d", got, rows)
	}
}

func TestRemoval_HTTPHasTheGuardsOfTheCommandLine(t *testing.T) {
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Counters("adopted", "triggered")
	w.Redis.Do("SET", "adopted:1", `{"id":1,"n":0}`)
	w.Run("cache adopt adopted --key adopted:{id}")
	w.Run("cache add triggered --way trigger --mysql " + w.DSN)

	deleteCache(w, "adopted?keys=true", http.StatusUnprocessableEntity)
	deleteCache(w, "adopted?key=true", http.StatusUnprocessableEntity)
	deleteCache(w, "triggered", http.StatusUnprocessableEntity)
	const withoutTarget = "QUIESCE_TOKEN=$(quiesce token new narrow operate:adopted) quiesce cache rm adopted --keys --owns-prefix"
	w.Cluster.Shell().Run(t, withoutTarget).Want(t, 67, "nothing was changed")

	deleteCache(w, "adopted", http.StatusOK)
	deleteCache(w, "triggered?keep_triggers=true", http.StatusOK)
	wantKeys(w, "[at]*:1", "adopted:1", "triggered:1")
}
