package cluster_test

import (
	"net/http"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// G10. Without a schedule, spot checks repair nothing, which would hide a lost event.
func TestBarrier_CoversTheEventsThatARestoreHasDropped(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Counters("logged", "triggered", "adopted")
	w.Redis.Do("SET", "adopted:1", "opaque")
	w.Run("cache add logged --no-schedule")
	w.Run("cache add triggered --no-schedule --way trigger --mysql " + w.DSN)
	w.Run("cache adopt adopted --key adopted:{id}")
	w.Run("cache wait")
	backup := w.Cluster.Backup(w.Cluster.Leader())

	w.Run("outbox pause --target cache --reason test")
	w.Exec("UPDATE logged SET n = 1")
	w.Exec("UPDATE triggered SET n = 1")
	harness.Until(t, "two pending events", func() bool {
		var stats struct{ Pending int }
		w.Cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/stats"}, &stats)
		return stats.Pending == 2
	})
	if response, err := w.Cluster.Restore(w.Cluster.Leader(), backup, "reason=test"); err != nil || response.Status != http.StatusOK {
		t.Fatalf("the restore returns %+v and %v, want 200", response, err)
	}

	const changed = `{"id":1,"n":1}`
	for _, c := range []struct{ cache, want string }{{"logged", changed}, {"triggered", changed}, {"adopted", "opaque"}} {
		w.Cluster.Await("a true barrier", func() error { return w.App.Barrier(t.Context(), c.cache) })
		if got := w.Value(c.cache + ":1"); got != c.want {
			t.Errorf("after a true barrier, %s:1 holds %q, want %q", c.cache, got, c.want)
		}
	}
}
