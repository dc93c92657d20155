package cluster_test

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/tier"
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
