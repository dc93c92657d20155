package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// This is the run of three real nodes that every change passes.
func TestMainJob_LockAndCacheOutliveALeaderThatStopsAndOneThatIsKilled(t *testing.T) {
	t.Parallel()
	for _, way := range []string{api.WayBinlog, api.WayTrigger} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			mainJob(t, way)
		})
	}
}

func mainJob(t *testing.T, way string) {
	place := services.Own(t)
	w := newTable(t, place.MySQLDSN, place.RedisAddr, "")
	w.exec("INSERT INTO items VALUES (1, 'one', 0)")
	w.exec(services.MarkerTable)
	c := harness.Start(t, harness.Options{MySQL: place.MySQLDSN, Outbox: place.MySQLDSN, Binlog: place.MySQLDSN, Redis: place.RedisAddr})
	c.Command(t, 0, "--timeout", "1m", "cache", "add", "items", "--columns", "id,n", "--way", way, "--mysql", place.MySQLDSN)
	var holder api.Session
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]int{"ttl_ms": 600_000}}, &holder)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire",
		Body: api.AcquireLocks{Session: holder.ID, Locks: []api.LockWanted{{Name: "billing"}}}}, nil)

	term := func(n *harness.Node) {
		if n.Term(); n.Wait() != 0 {
			t.Errorf("%s fails after SIGTERM", n.ID)
		}
	}
	for i, end := range []func(*harness.Node){term, (*harness.Node).Kill} {
		leader := c.Leader()
		end(leader)
		w.exec("UPDATE items SET n = n + 1")
		c.Await("the row to reach Redis", func() error {
			if got := w.cache.Get(t.Context(), "items:1").Val(); got != fmt.Sprintf(`{"id":1,"n":%d}`, i+1) {
				return fmt.Errorf("it holds %q", got)
			}
			return nil
		})
		c.Command(t, 75, "--timeout", "1m", "lock", "run", "billing", "--wait", "0", "--", "true")
		leader.Start()
		c.AwaitWhole()
	}
	c.Must(harness.Request{Method: http.MethodDelete, Path: "/v1/sessions/" + holder.ID}, nil)
	if out := c.Command(t, 0, "lock", "run", "billing", "--", "echo", "billed"); !strings.Contains(out, "billed") {
		t.Errorf("the job printed %q", out)
	}
	c.AwaitSameState()
}
