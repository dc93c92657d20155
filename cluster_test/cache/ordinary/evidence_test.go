package ordinary

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// These tests check that a doubt about a cache ends only on evidence.

// lateReasons can fail the barrier of a correct cache on a slow machine, so they do not show a doubt.
var lateReasons = []string{api.CacheCatchingUp, api.CacheTargetSilent, api.CacheSourceSilent, api.CacheChangesUnread,
	api.CacheEventsPending, api.CacheTableUnchecked}

// expectFalseBarrier requires that the cluster fails a barrier because it doubts the cache. After a timeout, a failed request or a
// late reason it asks again, and no barrier may be true meanwhile.
func (w *world) expectFalseBarrier(cache, when string) {
	w.Helper()
	harness.Eventually(w, time.Minute, fmt.Sprintf("a barrier that doubts %s %s", cache, when), func() error {
		err := w.client.Barrier(w.Context(), cache)
		if err == nil {
			w.Fatalf("got a true barrier for %s %s, want a false one", cache, when)
		}

		behind, isAnswer := errors.AsType[*client.CacheBehindError](err)
		if !isAnswer || behind.Cache != cache || slices.Contains(lateReasons, behind.Reason) {
			return err
		}
		return nil
	})
}

// compare runs a reconciliation to its end, whatever it finds.
func (w *world) compare(arguments string) {
	w.Helper()
	const exitDifferent, exitNothingCompared = 65, 66
	output, code := w.operator.Try(w, "quiesce "+arguments)
	if code != 0 && code != exitDifferent && code != exitNothingCompared {
		w.Fatalf("quiesce %s exited with %d: %s", arguments, code, output)
	}
}

func TestMigration_ThatRespellsAKeyWaitsForAPerson(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const uuid = "6ccd780c-baba-1026-9564-5b8c656024db"
	cases := []struct {
		column, value string
		clauses       []string
		shown         string // the example in its new form
		template, key string // with which the person answers
	}{
		{"VARCHAR(60)", "'slug-10'", []string{"MODIFY k VARBINARY(60)"}, "616263", "{k:text}", "slug-10"},
		{"CHAR(36)", "'" + uuid + "'", []string{"ADD b BINARY(16) DEFAULT 0x" + strings.ReplaceAll(uuid, "-", ""), "DROP k", "CHANGE b k BINARY(16)"},
			"0199c82cc000", "{k:uuid}", uuid},
		{"VARCHAR(9)", "'007'", []string{"MODIFY k INT"}, "2024", "{k}", "7"},
		{"DECIMAL(5,1)", "1.5", []string{"MODIFY k DECIMAL(9,2)", "ADD later INT"}, "2024.00", "{k}", "1.50"},
		{"DATE", "'2024-02-29'", []string{"MODIFY k DATETIME"}, "2024-02-29 00:00:00", "{k}", "2024-02-29 00:00:00"},
		{"DATETIME", "'2024-02-29'", []string{"MODIFY k DATETIME(3)"}, "2024-02-29 00:00:00.000", "{k}", "2024-02-29 00:00:00.000"},
		{"TIME", "'08:30'", []string{"MODIFY k TIME(1)"}, "08:30:00.0", "{k}", "08:30:00.0"},
		{"BINARY(1)", "'a'", []string{"MODIFY k BINARY(2)"}, "6100", "{k}", "6100"},
		{"VARBINARY(9)", "'a'", []string{"MODIFY k VARCHAR(9)"}, "abc", "{k}", "a"},
	}

	w := newWorld(t, size{nodes: 1})
	var entries, answers []string
	for i, c := range cases {
		w.exec("CREATE TABLE t%d (id INT PRIMARY KEY, k %s, n INT NOT NULL DEFAULT 0)", i, c.column)
		w.exec("INSERT INTO t%d (id, k) VALUES (1, %s)", i, c.value)
		entries = append(entries, fmt.Sprintf("t%d: {adopt: ['t%[1]d:{id}', 'by%[1]d:{k}']}", i))
		answers = append(answers, fmt.Sprintf("t%d: {adopt: ['t%[1]d:{id}', 'by%[1]d:%s']}", i, c.template))
	}
	w.declare(strings.Join(entries, "\n  "))

	// The leader sees each step of a migration, so it must remember the declared type through all of them.
	for i, c := range cases {
		for _, clause := range c.clauses {
			w.exec("ALTER TABLE t%d %s", i, clause)
			w.operator.Try(t, fmt.Sprintf("quiesce cache wait t%d --within 200ms", i))
		}
	}
	w.withoutNodes(func() {})

	for i, c := range cases {
		name := fmt.Sprint("t", i)
		status := w.awaitReason(name, api.CacheTableChanged)
		if want := fmt.Sprintf(`has become "by%d:%s`, i, c.shown); !strings.Contains(status.Why, want) {
			t.Errorf("%s %s: got the status %q, want one with %s", c.column, c.clauses, status.Why, want)
		}
		w.expectFalseBarrier(name, "after its keys have got another form")

		w.store(name + ":1")
		w.exec("UPDATE %s SET n = n + 1", name)
		harness.Until(t, "the invalidation by the id", func() bool { return w.redis.Do("EXISTS", name+":1") == int64(0) })
	}

	w.operator.Run(t, "quiesce diff -f caches.yaml || true").Want(t, 0, "--confirm-key-form")
	w.declare(strings.Join(answers, "\n  "))
	for i, c := range cases {
		name, key := fmt.Sprint("t", i), fmt.Sprintf("by%d:%s", i, c.key)
		if isUnchanged := c.template == "{k}"; isUnchanged {
			w.quiesce("cache add " + name + " --confirm-key-form")
		}
		w.awaitCurrent(name)
		w.store(key)
		w.exec("UPDATE %s SET n = n + 1", name)
		w.awaitCurrent(name)
		w.expectGone(key)
	}
}

func TestMigration_ThatRespellsAKeyIsConfirmedAsTheStatusAdvises(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.exec("CREATE TABLE pages (id INT PRIMARY KEY, slug VARCHAR(60) UNIQUE)")
	w.exec("INSERT INTO pages VALUES (1, 'a')")
	w.store("pages:a")
	w.quiesce("cache adopt pages --key 'pages:{slug}'")
	w.awaitCurrent("pages")

	w.exec("ALTER TABLE pages MODIFY slug VARBINARY(60)")
	const advice, warning = "quiesce cache add pages --confirm-key-form", "you confirm that your application uses the new form"
	if status := w.awaitReason("pages", api.CacheTableChanged); !strings.Contains(status.Why, "run `"+advice+"`.") {
		t.Fatalf("got the status %q, want one that advises %s", status.Why, advice)
	}
	w.operator.Run(t, "quiesce cache adopt pages --key 'page_by_id:{id}' --dry-run").Want(t, 0, advice)
	w.operator.Run(t, advice).Want(t, 0, warning)
	w.awaitCurrent("pages")
}

func TestMigration_ThatIsRevertedRepairsTheKeysThatItHid(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := adoptUsers(t)
	w.exec("ALTER TABLE users MODIFY login VARBINARY(40)")
	w.awaitReason("users", api.CacheTableChanged)
	w.store("user:ann")
	w.exec("UPDATE users SET n = 1")
	w.expectFalseBarrier("users", "while its keys have another form")

	w.exec("ALTER TABLE users MODIFY login VARCHAR(40)")
	w.awaitCurrent("users")
	w.expectGone("user:ann")
}

func TestQuestion_InvalidatesTheKeysThatGetRowsFromADump(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const restore = "INSERT INTO users (id, login) VALUES (1, 'ann'), (2, 'bob')"
	for name, play := range map[string]func(*world){
		"by itself":           func(w *world) { w.unlogged(restore) },
		"under a next leader": func(w *world) { w.withoutNodes(func() { w.unlogged(restore) }) },
		"with an approval": func(w *world) {
			w.unlogged("INSERT INTO users (id, login) VALUES (1, 'ann')")
			w.quiesce("reconciliation approve --all")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := adoptUsers(t)
			w.store("user:bob")
			w.exec("TRUNCATE users")
			w.awaitReason("users", api.CacheAwaitsApproval)

			play(w)
			w.awaitCurrent("users")
			w.expectGone("user:ann", "user:bob")
		})
	}
}

func TestGap_InKeysWithoutRowsOutlastsEveryDryRun(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1, triggers: true})
	for _, table := range []string{"queries", "banners", "items"} {
		w.createTable(table, 3, "")
	}
	w.store("typeorm:SELECT 1", "banners:all", "items:1")
	w.declare(`queries: {prefixes: ['typeorm:SELECT'], way: trigger}
  banners: {adopt: ['banners:all'], way: trigger}
  items: {adopt: ['items:{id}'], way: trigger}`)

	stale := map[string]string{"queries": "typeorm:SELECT 1", "banners": "banners:all", "items": "items:1"}
	for cache, key := range stale {
		w.awaitCurrent(cache)
		w.store(key)
		w.exec("TRUNCATE %s", cache)
		w.awaitReason(cache, api.CacheChangesMissed)
	}

	// This repair looks only at rows, and the table has none.
	w.compare("reconciliation run items --mode invalidate")
	w.expectFalseBarrier("items", "after a repair that has not looked for keys without a row")

	// The caches are rechecked one after the other, in any order.
	w.redis.Do("DEL", "items:1")
	w.awaitCurrent("items")
	if w.cluster.WaitCache("queries", 10*time.Second) == nil {
		t.Fatal("a recheck has ended a gap in keys that it cannot see")
	}

	for cache, key := range stale {
		if cache != "items" {
			w.expectFalseBarrier(cache, "before its repair")
			w.compare("cache repair --yes " + cache)
		}
		w.awaitCurrent(cache)
		w.expectGone(key)
	}
}

func TestGap_OfAMissingTriggerOutlastsANewRevision(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1, triggers: true})
	w.createTable("items", 3, "")
	w.declare("items: {adopt: ['items:{id}'], way: trigger}")
	w.awaitCurrent("items")

	w.exec("DROP TRIGGER %s", services.Value[string](t, w.db,
		"SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = DATABASE() AND EVENT_MANIPULATION = 'UPDATE'"))
	harness.Until(t, "the repair after the loss of the trigger", func() bool {
		return w.awaitReason("items", api.CacheWayBroken).Compared != nil
	})
	harness.Until(t, "the repair's last invalidation", func() bool { return !strings.Contains(w.quiesce("outbox ls"), "items") })
	w.store("items:1")
	w.exec("UPDATE items SET n = 1")

	w.declare("items: {adopt: ['items:{id}', 'item_page:{id}'], way: trigger}")
	w.awaitCurrent("items")
	w.expectGone("items:1")
}

// cacheSpoiledItems returns a write-through cache with a wrong key that nothing repairs by itself.
func cacheSpoiledItems(t *testing.T) *world {
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.createTable("items", 9, "")
	w.quiesce("cache add items --columns id,n --no-schedule")
	w.redis.Do("SET", "items:2", "spoiled")
	return w
}

func TestFinding_OutlastsAComparisonWithoutVerdicts(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := cacheSpoiledItems(t)
	w.compare("cache repair items --dry-run")
	w.expectFalseBarrier("items", "after a dry run has found a wrong key")

	// While the source is paused, each difference counts as a change on its way.
	w.quiesce("outbox pause --source main")
	w.operator.Try(t, "quiesce cache repair items --dry-run")
	w.quiesce("outbox resume --source main")
	w.awaitReason("items", api.CacheKeysDiffer)

	w.quiesce("outbox pause --source main")
	w.quiesce("reconciliation run items --repair --no-wait")
	harness.Until(t, "the end of the repair", func() bool {
		all := w.reconciliations()
		return all[len(all)-1].State == api.ReconciliationDone
	})
	w.quiesce("outbox resume --source main")
	w.awaitCurrent("items")
	if got, want := w.redis.Do("GET", "items:2"), `{"id":2,"n":0}`; got != want {
		t.Errorf("the key has %v after a true barrier, want %s", got, want)
	}
}

func TestFinding_InARangeOutlastsItsDryRun(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := cacheSpoiledItems(t)
	w.compare("reconciliation run items --from 1 --to 5")
	w.expectFalseBarrier("items", "after a dry run of a range has found a wrong key")
	w.compare("reconciliation run items --from 5 --repair")
	w.expectFalseBarrier("items", "after the repair of another range")

	w.compare("reconciliation run items --from 1 --to 5 --repair")
	w.awaitCurrent("items")
}
