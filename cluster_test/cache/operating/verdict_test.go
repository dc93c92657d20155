package operating

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/kit/viewer"
)

func TestVerdict_RevokedGrantReachesWebhookStatsAndPage(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	own := services.Own(t)
	db, err := sql.Open("mysql", own.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	services.Exec(t, db, services.MarkerTable)
	services.Exec(t, db, "CREATE TABLE stock (id INT PRIMARY KEY, n INT NOT NULL)")
	services.Exec(t, db, "CREATE USER follower IDENTIFIED BY 'follower-secret'")
	services.Exec(t, db, "GRANT SELECT, INSERT, UPDATE, DELETE, REFERENCES, REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO follower")
	follower, err := driver.ParseDSN(own.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	follower.User, follower.Passwd = "follower", "follower-secret"

	var last atomic.Value
	last.Store("")
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n struct{ Kind, State, Mapping, Reason string }
		if json.NewDecoder(r.Body).Decode(&n) == nil {
			last.Store(fmt.Sprint(n))
		}
	}))
	defer hook.Close()
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true, MySQL: own.MySQLDSN, Outbox: own.MySQLDSN, Binlog: follower.FormatDSN(),
		Redis: own.RedisAddr, Settings: map[string]string{"webhooks": fmt.Sprintf("[{url: %q, lag: 1s, kinds: [cache]}]", hook.URL)}})
	c.Command(t, 0, "--timeout", "1m", "cache", "add", "stock", "--way", "binlog")
	checks.WantPart(t, c.Command(t, 0, "outbox", "stats"), "in step")

	services.Exec(t, db, "REVOKE REPLICATION CLIENT, REPLICATION SLAVE ON *.* FROM follower")
	endSessionsOf(t, db, "follower")
	services.Exec(t, db, "INSERT INTO stock VALUES (1, 0)")
	c.Await("the webhook to fire", func() error { return checks.LacksPart(last.Load().(string), "{cache firing stock way_broken}") })
	stats := c.Command(t, 0, "outbox", "stats")
	for _, part := range []string{"0 pending", "unknown (way broken)", "failing", "GRANT"} {
		checks.WantPart(t, stats, part)
	}
	v := viewer.New(t, "http://"+c.Nodes[0].HTTPAddr+"/ui/", nil)
	v.Await("cache?name=stock", "GRANT")

	services.Exec(t, db, "GRANT REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO follower")
	endSessionsOf(t, db, "follower")
	c.Await("the webhook to be resolved", func() error { return checks.LacksPart(last.Load().(string), "{cache resolved stock") })
	c.Command(t, 0, "cache", "repair", "stock")

	sdk, err := client.New(c.Config())
	if err != nil {
		t.Fatal(err)
	}
	defer sdk.Close()
	id, err := sdk.RepairCache(t.Context(), "stock", api.RepairCache{DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	checks.WantPart(t, c.Command(t, 0, "reconciliation", "watch", fmt.Sprint(id)), "(dry run) is done")
}

// endSessionsOf kills the sessions of a user, because they keep the global privileges with which they began.
func endSessionsOf(t *testing.T, db *sql.DB, user string) {
	t.Helper()
	var ids sql.NullString
	err := db.QueryRowContext(t.Context(), "SELECT GROUP_CONCAT(id) FROM information_schema.processlist WHERE user = ?", user).Scan(&ids)
	if err != nil {
		t.Fatal(err)
	}
	for id := range strings.SplitSeq(ids.String, ",") {
		_, _ = db.ExecContext(t.Context(), "KILL "+id) // it may have ended by itself
	}
}
