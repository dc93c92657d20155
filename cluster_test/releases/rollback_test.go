package releases

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// kindsOfCaches has a mapping of each kind, by the name of its table. All tables have the columns id, v and parent.
var kindsOfCaches = map[string]string{
	"plain":     "way: binlog, mode: write_through, encoding: json, columns: [{name: v}]",
	"hashed":    "way: binlog, mode: write_through, encoding: hash, columns: [{name: v}], ttl_ms: 86400000",
	"triggered": "way: trigger, mode: write_through, encoding: json, columns: [{name: v}]",
	"present":   "way: binlog, mode: write_through_if_present, encoding: json, columns: [{name: v}]",
	"removed":   "way: binlog, mode: invalidate",
	"adopted":   "way: binlog, mode: invalidate", // for a release that cannot adopt
	"document": "way: binlog, mode: write_through, encoding: json, columns: [{name: v}], " +
		"embed: [{table: plain, as: parts, on: {parent: id}, columns: [{name: id}]}]",
	"grouped": "way: binlog, mode: write_through, encoding: set, columns: [{name: id}], key_columns: [parent], group: {}",
}

// quietRow is a row that nothing changes. Its key in a cache that readers fill shows that the cache was not emptied.
const quietRow = 100

func TestRollback_StartsNoReconciliationInEitherDirection(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	rollBackTo(t, harness.LastRelease)
}

func TestRollback_ToOlderReleasesStartsNoReconciliation(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	for _, commit := range []string{"f84cec7", "e30e4970", "ef3ac436", "7249c6a6", "70544487", "2d8b1220", "78b3b0cc", "d2ee4c14"} {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			rollBackTo(t, commit)
		})
	}
}

func rollBackTo(t *testing.T, commit string) {
	sources, pair, cache := harness.Checkout(t, commit), services.Own(t), services.OwnRedis(t)
	former, present := harness.Build(t, sources, "cmd/node"), harness.Build(t, "", "cmd/node")
	db := tablesOfEachKind(t, pair)
	c := harness.Start(t, harness.Options{Binary: former, MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Outbox: pair.MySQLDSN, Redis: cache.Addr})
	old := &oldClient{t: t, c: c, sources: sources}
	for name, kind := range kindsOfCaches {
		if name == "adopted" && commit != "f84cec7" {
			cache.Do("SET", fmt.Sprint("adopted:", quietRow), "what a reader stored")
			old.quiesce("cache adopt adopted --way binlog --key adopted:{id}", "")
			continue
		}
		key := map[bool]string{false: "id", true: "parent"}[name == "grouped"]
		file := filepath.Join(t.TempDir(), "mapping.yaml")
		spec := fmt.Sprintf("{source: main, target: cache, table: %s, primary_key: [id], key: '%[1]s:{%s}', owns_prefix: true, %s}", name, key, kind)
		must(t, os.WriteFile(file, []byte(spec), 0o600))
		old.quiesce(fmt.Sprintf("cache add %s -f %s --mysql %s", name, file, pair.MySQLDSN), "")
	}
	awaitCurrent(t, c)
	quietKeys := []string{fmt.Sprint("removed:", quietRow), fmt.Sprint("adopted:", quietRow)}
	cache.Do("MSET", quietKeys[0], "what a reader stored", quietKeys[1], "what a reader stored")
	before := lastReconciliation(c)

	stop := changeAndDelete(t, db)
	for _, program := range []string{present, former, present} {
		for _, n := range c.Nodes {
			become(t, c, n, program)
		}
		awaitCurrent(t, c)
		if last := lastReconciliation(c); last.ID != before.ID {
			t.Fatalf("reconciliation %d of %s has begun: %s", last.ID, last.Mapping, last.Cause)
		}
	}
	stop()
	awaitCurrent(t, c)
	if cache.Do("EXISTS", quietKeys[0], quietKeys[1]) != int64(2) {
		t.Error("a cache that readers fill was emptied")
	}
	for _, name := range []string{"plain", "hashed", "triggered", "document", "grouped"} {
		today(t, c, "cache repair --dry-run "+name, 0, "")
	}
	if commit == "f84cec7" { // later releases know this command
		today(t, c, "cache add plain --dry-run", 0, "this finishes the upgrade")
	}
}

func tablesOfEachKind(t *testing.T, pair *services.Instance) *sql.DB {
	db, err := sql.Open("mysql", pair.MySQLDSN)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	s := &shop{t: t, db: db}
	var version string
	must(t, db.QueryRow("SELECT @@version").Scan(&version))
	if !strings.Contains(version, "MariaDB") {
		for _, setting := range []string{"enforce_gtid_consistency = ON", "gtid_mode = OFF_PERMISSIVE", "gtid_mode = ON_PERMISSIVE", "gtid_mode = ON"} {
			s.exec("SET GLOBAL " + setting)
		}
	}
	for name := range kindsOfCaches {
		s.exec("CREATE TABLE " + name + " (id INT PRIMARY KEY, v INT, parent INT, KEY (parent))")
		s.exec(fmt.Sprintf("INSERT INTO %s VALUES (1, 0, 1), (2, 0, 1), (%d, 0, 2)", name, quietRow))
	}
	return db
}

// changeAndDelete updates, inserts and deletes rows of all tables until stop is called.
func changeAndDelete(t *testing.T, db *sql.DB) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		statements := []string{"UPDATE @ SET v = v + 1 WHERE id = 1", "DELETE FROM @ WHERE id = 2", "INSERT INTO @ VALUES (2, 1, 1)"}
		for i := 0; ctx.Err() == nil; i++ {
			for name := range kindsOfCaches {
				if _, err := db.Exec(strings.ReplaceAll(statements[i%len(statements)], "@", name)); err != nil {
					t.Error(err)
					return
				}
			}
			<-time.After(50 * time.Millisecond)
		}
	})
	stop = func() { cancel(); writing.Wait() }
	t.Cleanup(stop)
	return stop
}

// awaitCurrent waits until each cache has all changes, which includes the reconciliations that it needs.
func awaitCurrent(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for name := range kindsOfCaches {
		if err := c.WaitCache(name, time.Minute); err != nil {
			var needs []fsm.Need
			stateOf(t, c).Needs(func(n fsm.Need) bool { needs = append(needs, n); return true })
			t.Fatalf("%v; the needs are %+v", err, needs)
		}
	}
}

func lastReconciliation(c *harness.Cluster) (last api.Reconciliation) {
	var all api.Reconciliations
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations"}, &all)
	for _, p := range all.Reconciliations {
		if p.ID > last.ID {
			last = p
		}
	}
	return last
}
