package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// captured is a table whose cache follows the binary log, on three nodes. Their outbox account has no tables yet.
type captured struct {
	*testing.T
	c     *harness.Cluster
	dsn   string
	db    *sql.DB
	cache *redis.Client
}

// startCaptured begins with 2 to the power of doublings rows, from id 0.
func startCaptured(t *testing.T, doublings int) *captured {
	t.Helper()
	return startCapturedWith(t, doublings, func(*harness.Options) {})
}

func startCapturedWith(t *testing.T, doublings int, change func(*harness.Options)) *captured {
	t.Helper()
	cache := services.OwnRedis(t)
	w := &captured{T: t, dsn: services.Own(t).MySQLDSN, cache: services.GoRedis(cache)}
	var err error
	if w.db, err = sql.Open("mysql", w.dsn); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.db.Close() })
	w.exec(services.MarkerTable)
	w.exec("CREATE TABLE stock (id INT PRIMARY KEY, n INT NOT NULL)")
	options := harness.Options{MySQL: w.dsn, Outbox: w.dsn, Binlog: w.dsn, Redis: cache.Addr}
	change(&options)
	w.c = harness.Start(t, options)
	w.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/stock", Body: map[string]any{"source": "main", "target": "cache", "table": "stock",
		"primary_key": []string{"id"}, "columns": []map[string]string{{"name": "id"}, {"name": "n"}}, "key": "stock:{id}", "mode": "write_through", "encoding": "json", "way": "binlog"}}, nil)
	w.equal(0)
	w.exec("INSERT INTO stock VALUES (0, 0)")
	for i := range doublings {
		w.exec(fmt.Sprintf("INSERT INTO stock SELECT id + %d, n FROM stock", 1<<i))
	}
	w.equal(1 << doublings)
	return w
}

func (w *captured) exec(statement string) {
	w.Helper()
	services.Exec(w, w.db, statement)
}

// equal waits for the cache, and compares it once with a table of at least some rows.
func (w *captured) equal(rows int) {
	w.Helper()
	harness.Eventually(w.T, 3*time.Minute, "the cache to be current", func() error { return w.c.WaitCache("stock", 10*time.Second) })
	found, err := oracle.Compare(w.Context(), w.db, w.cache, oracle.Mapping{Table: "stock", ID: "id", Prefix: "stock:", Columns: []oracle.Column{{Name: "id", Number: true}, {Name: "n", Number: true}}})
	if err != nil || found.Rows < rows || len(found.Differences) > 0 {
		w.Fatalf("%d rows, %d keys differ, such as %v: %v", found.Rows, len(found.Differences), found.Differences[:min(3, len(found.Differences))], err)
	}
}

func (w *captured) reconciliations() []api.Reconciliation {
	var all api.Reconciliations
	w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations?mapping=stock"}, &all)
	return all.Reconciliations
}

func TestCapture_LeaderThatIsKilledInALargeTransactionLosesNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startCaptured(t, 16)
	leader := w.c.Leader()
	w.exec("UPDATE stock SET n = n + 1")
	harness.Eventually(t, time.Minute, "the first keys", func() error {
		var stats api.OutboxStats
		if w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/stats"}, &stats); stats.Pending == 0 && !strings.Contains(w.cache.Get(t.Context(), "stock:0").Val(), `"n":1`) {
			return fmt.Errorf("%+v", stats)
		}
		return nil
	})
	leader.Kill()
	w.exec("DELETE FROM stock WHERE id < 100")
	w.equal(1<<16 - 100)
	if all := w.reconciliations(); len(all) > 0 {
		t.Errorf("it took a reconciliation: %s", all[0].Cause)
	}
	leader.Start()
	w.c.AwaitReady(leader)
	w.c.AwaitSameState()
}

func TestCapture_FollowsTheNameThroughAnOnlineSchemaChange(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const doublings = 13
	w := startCaptured(t, doublings)
	program := services.SchemaChange(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var writer sync.WaitGroup
	commits := 0
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			statement := "INSERT INTO stock (id, n) VALUES (?, 1) ON DUPLICATE KEY UPDATE n = n + 1"
			if rand.IntN(4) == 0 {
				statement = "DELETE FROM stock WHERE id = ?"
			}
			if _, err := w.db.Exec(statement, rand.IntN(1<<doublings)); err == nil { // the copy may cause deadlocks
				commits++
			}
		}
	})
	account, err := driver.ParseDSN(w.dsn)
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(account.Addr)
	// The new first column has the type of the key, so only names tell the two apart.
	out, err := exec.CommandContext(t.Context(), program, "--no-version-check", "--recursion-method=none", "--max-load=Threads_running=1000", "--critical-load=Threads_running=1000",
		"--chunk-size=100", "--sleep=0.01", "--alter", "ADD COLUMN shelf INT NOT NULL DEFAULT 7 FIRST", "--execute",
		fmt.Sprintf("h=%s,P=%s,u=%s,p=%s,D=%s,t=stock", host, port, account.User, account.Passwd, account.DBName)).CombinedOutput()
	stop()
	if writer.Wait(); err != nil || commits == 0 {
		t.Fatalf("%d commits, %v: %s", commits, err, out)
	}
	w.equal(1)
	if all := w.reconciliations(); len(all) == 0 || !strings.Contains(all[len(all)-1].Cause, "table stock") {
		t.Errorf("the swap caused no reconciliation: %+v", all)
	}
	w.exec("UPDATE stock SET n = n + 1 WHERE shelf = 7")
	w.exec("DELETE FROM stock WHERE id % 2 = 0")
	w.equal(1)
}

func TestCapture_TimelineSaysThatAChangeMayStillBeInTheLog(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startCaptured(t, 0)
	w.c.Command(t, 0, "reconciliation", "run", "stock", "--repair")
	checks.WantPart(t, w.c.Command(t, 0, "key", "timeline", "stock", "0"), "changes arrive by way binlog")
	w.c.Command(t, 0, "outbox", "pause", "--source", "main", "--reason", "test")
	w.exec("INSERT INTO stock VALUES (7, 0)")
	w.c.Await("the timeline to say what holds the change up", func() error {
		return checks.LacksPart(w.c.Command(t, 0, "key", "timeline", "stock", "7"), "quiesce outbox resume")
	})
}
