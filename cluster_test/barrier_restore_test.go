package cluster_test

import (
	"net/http"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// G10. Without a schedule, spot checks repair nothing, which would hide a lost event.
func TestBarrier_CoversTheEventsThatARestoreHasDropped(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startBarrierWorld(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.counters("logged", "triggered", "adopted")
	w.check(w.cache.Set(t.Context(), "adopted:1", "opaque", 0).Err())
	w.run("cache add logged --no-schedule")
	w.run("cache add triggered --no-schedule --way trigger --mysql " + w.dsn)
	w.run("cache adopt adopted --key adopted:{id}")
	w.run("cache wait")
	backup := w.c.Backup(w.c.Leader())

	w.run("outbox pause --target cache --reason test")
	w.exec("UPDATE logged SET n = 1")
	w.exec("UPDATE triggered SET n = 1")
	harness.Until(t, "two pending events", func() bool {
		var stats struct{ Pending int }
		w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/stats"}, &stats)
		return stats.Pending == 2
	})
	if response, err := w.c.Restore(w.c.Leader(), backup, "reason=test"); err != nil || response.Status != http.StatusOK {
		t.Fatalf("the restore returns %+v and %v, want 200", response, err)
	}

	const changed = `{"id":1,"n":1}`
	for _, c := range []struct{ cache, want string }{{"logged", changed}, {"triggered", changed}, {"adopted", "opaque"}} {
		w.c.Await("a true barrier", func() error { return w.app.Barrier(t.Context(), c.cache) })
		if got := w.value(c.cache + ":1"); got != c.want {
			t.Errorf("after a true barrier, %s:1 holds %q, want %q", c.cache, got, c.want)
		}
	}
}
