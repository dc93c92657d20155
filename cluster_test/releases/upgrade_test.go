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

	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// kindsOfCaches has a mapping of each kind, by the name of its table. All tables have the columns id, v and parent.
var kindsOfCaches = map[string]string{
	"plain":     "way: binlog, mode: write_through, encoding: json, columns: [{name: v}]",
	"hashed":    "way: binlog, mode: write_through, encoding: hash, columns: [{name: v}], ttl_ms: 86400000",
	"triggered": "way: trigger, mode: write_through, encoding: json, columns: [{name: v}]",
	"present":   "way: binlog, mode: write_through_if_present, encoding: json, columns: [{name: v}]",
	"removed":   "way: binlog, mode: invalidate",
	"adopted":   "", // it needs no mapping
	"document": "way: binlog, mode: write_through, encoding: json, columns: [{name: v}], " +
		"embed: [{table: plain, as: parts, on: {parent: id}, columns: [{name: id}]}]",
	"grouped": "way: binlog, mode: write_through, encoding: set, columns: [{name: id}], key_columns: [parent], group: {}",
}

// quietRow is a row that nothing changes. Its key in a cache that readers fill shows that the cache was not emptied.
const quietRow = 100

// formerRelease is the release before harness.LastRelease. Its nodes know level 12, which is too little to work beside them.
const formerRelease = "d5a4366d"

func TestUpgrade_GoesForthAndBackUnderLoad(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	upgradeUnderLoad(t, harness.LastRelease)
}

func TestUpgrade_GoesForthAndBackAfterAnUnfinishedOne(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	upgradeUnderLoad(t, formerRelease)
}

// upgradeUnderLoad founds a cluster with a release. It then moves it from the last release to the present sources, back, and forth again.
// Meanwhile a client of the last release holds and cycles locks, and the rows of all kinds of caches change.
func upgradeUnderLoad(t *testing.T, founder string) {
	founderSources, sources := harness.Checkout(t, founder), harness.Checkout(t, harness.LastRelease)
	released, present := harness.Build(t, sources, "cmd/node"), harness.Build(t, "", "cmd/node")
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := tablesOfEachKind(t, pair)
	c := harness.Start(t, harness.Options{Binary: harness.Build(t, founderSources, "cmd/node"),
		MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Outbox: pair.MySQLDSN, Redis: cache.Addr})
	addEachKind(&oldClient{t: t, c: c, sources: founderSources}, pair, cache)

	if founder != harness.LastRelease {
		for _, n := range c.Nodes {
			become(t, c, n, released)
		}
		wantWayBack(t, c, api.WayBackOpen)
	}

	awaitCurrent(t, c)
	quietKeys := []string{fmt.Sprint("removed:", quietRow), fmt.Sprint("adopted:", quietRow)}
	cache.Do("MSET", quietKeys[0], "what a reader stored", quietKeys[1], "what a reader stored")
	before := lastReconciliation(c)

	old, stop := startOldClient(t, c, sources), changeAndDelete(t, db)
	for _, program := range []string{present, released, present} {
		for _, n := range c.Nodes {
			become(t, c, n, program)
			lead(t, c, n) // so that nodes of the other version must read what it logs
			old.works()
			old.quiesce("run --service job --lame-duck 0s -- echo ran", "ran")
			old.quiesce("lock run report -- echo ran", "ran")
		}

		// A repair would hide a lost change.
		awaitCurrent(t, c)
		if last := lastReconciliation(c); last.ID != before.ID {
			t.Fatalf("reconciliation %d of %s has begun: %s", last.ID, last.Mapping, last.Cause)
		}
	}

	wantWayBack(t, c, api.WayBackOpen)
	today(t, c, "upgrade finish", 0, "finished")
	wantWayBack(t, c, api.WayBackClosed)
	old.works()
	old.endsWellBy("instance drain shop/old --wait=left")

	stop()
	awaitCurrent(t, c)
	if cache.Do("EXISTS", quietKeys[0], quietKeys[1]) != int64(2) {
		t.Error("a cache that readers fill was emptied")
	}
	for _, name := range []string{"plain", "hashed", "triggered", "document", "grouped"} {
		today(t, c, "cache repair --dry-run "+name, 0, "")
	}
	c.AwaitSameState()
}

func TestUpgrade_LeaderWaitsForAMemberThatIsOlderThanTheLastRelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	former, present := harness.Build(t, harness.Checkout(t, formerRelease), "cmd/node"), harness.Build(t, "", "cmd/node")
	c := harness.Start(t, harness.Options{Binary: former})
	c.AwaitWhole()
	c.AwaitStatus("all nodes to have announced their version", func(s api.Cluster) bool {
		return !slices.ContainsFunc(s.Nodes, func(n api.Node) bool { return n.Version == "" })
	})
	var session api.Session
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: map[string]int{"ttl_ms": 300_000}}, &session)
	acquire := harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire",
		Body: api.AcquireLocks{Session: session.ID, Locks: []api.LockWanted{{Name: "report"}}}}

	// Killed nodes stay members. The old one starts last, so that a new one leads.
	for _, n := range c.Nodes {
		n.Kill()
	}
	old := c.Nodes[2]
	for _, n := range c.Others(old) {
		n.Binary = present
		n.Start()
	}
	leader := c.Leader()
	old.Start()
	c.AwaitWhole()

	c.Await("a refusal that says what to do", func() error {
		answer, err := c.Send(t.Context(), leader, acquire)
		if err != nil {
			return err
		}
		if answer.Status == http.StatusOK {
			t.Fatalf("got a lock beside a member of %s: %s", formerRelease, answer.Body)
		}

		problem := answer.Problem()
		advises := strings.Contains(problem.Detail, old.ID) && strings.Contains(problem.Detail, harness.LastRelease)
		if problem.Code != api.CodeOlderVersion || !advises {
			return fmt.Errorf("got %d %s", answer.Status, answer.Body)
		}
		return nil
	})

	become(t, c, old, present)
	c.Await("the lock", func() error {
		answer, err := c.Send(t.Context(), c.Leader(), acquire)
		if err == nil && answer.Status != http.StatusOK {
			return fmt.Errorf("got %d %s", answer.Status, answer.Body)
		}
		return err
	})
	c.AwaitSameState()
}

func wantWayBack(t *testing.T, c *harness.Cluster, want string) {
	t.Helper()
	c.AwaitStatus("the way back to be "+want, func(s api.Cluster) bool { return s.WayBack == want })
}

// addEachKind adds the caches with the command line of a release.
func addEachKind(old *oldClient, pair *services.Instance, cache *services.RedisServer) {
	for name, kind := range kindsOfCaches {
		if name == "adopted" {
			cache.Do("SET", fmt.Sprint("adopted:", quietRow), "what a reader stored")
			old.quiesce("cache adopt adopted --way binlog --key adopted:{id}", "")
			continue
		}

		key := map[bool]string{false: "id", true: "parent"}[name == "grouped"]
		file := filepath.Join(old.t.TempDir(), "mapping.yaml")
		spec := fmt.Sprintf("{source: main, target: cache, table: %s, primary_key: [id], key: '%[1]s:{%s}', owns_prefix: true, %s}", name, key, kind)
		must(old.t, os.WriteFile(file, []byte(spec), 0o600))
		old.quiesce(fmt.Sprintf("cache add %s -f %s --mysql %s", name, file, pair.MySQLDSN), "")
	}
}

func tablesOfEachKind(t *testing.T, pair *services.Instance) *sql.DB {
	db, err := sql.Open("mysql", pair.MySQLDSN)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	var version string
	must(t, db.QueryRow("SELECT @@version").Scan(&version))
	if !strings.Contains(version, "MariaDB") {
		for _, setting := range []string{"enforce_gtid_consistency = ON", "gtid_mode = OFF_PERMISSIVE", "gtid_mode = ON_PERMISSIVE", "gtid_mode = ON"} {
			services.Exec(t, db, "SET GLOBAL "+setting)
		}
	}
	for name := range kindsOfCaches {
		services.Exec(t, db, "CREATE TABLE "+name+" (id INT PRIMARY KEY, v INT, parent INT, KEY (parent))")
		services.Exec(t, db, fmt.Sprintf("INSERT INTO %s VALUES (1, 0, 1), (2, 0, 1), (%d, 0, 2)", name, quietRow))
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
