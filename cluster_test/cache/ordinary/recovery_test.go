package ordinary

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func (w *world) awaitReason(cache, reason string) (status api.Cache) {
	w.Helper()
	harness.UntilExplained(w, "the reason "+reason, func() (bool, string) {
		status = api.Cache{}
		w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + cache}, &status)
		return status.Reason == reason, fmt.Sprintf("%+v", status)
	})
	return status
}

func (w *world) expectKept(keys ...string) {
	w.Helper()
	for _, key := range keys {
		if w.redis.Do("EXISTS", key) != int64(1) {
			w.Errorf("%s is gone, want it kept", key)
		}
	}
}

func (w *world) unlogged(statements ...string) {
	session := services.Open(w, w.pair.MySQLAdminDSN)
	session.SetMaxOpenConns(1)
	services.ExecAll(w, session, "USE "+services.Value[string](w, w.db, "SELECT DATABASE()"), "SET sql_log_bin = 0")
	services.ExecAll(w, session, statements...)
}

// adoptUsers returns one node with a cache that has a key by the id and one by a text.
func adoptUsers(t *testing.T) *world {
	w := newWorld(t, size{nodes: 1})
	w.exec("CREATE TABLE users (id INT PRIMARY KEY, login VARCHAR(40) UNIQUE, n INT DEFAULT 0)")
	w.exec("INSERT INTO users (id, login) VALUES (1, 'ann')")
	w.store("users:1", "user:ann")
	w.declare("users: {adopt: ['users:{id}', 'user:{login}']}")
	w.awaitCurrent("users")
	return w
}

func TestMigration_OfAKeyColumnDoesNotStopAnAdoptedCache(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	cases := []struct{ column, value, clause, printed string }{
		{"INT", "7", "MODIFY k BIGINT UNSIGNED", "7"},
		{"BIGINT", "7", "MODIFY k SMALLINT", "7"},
		{"INT", "7", "MODIFY k VARCHAR(20)", "7"},
		{"VARCHAR(9) CHARSET utf8mb3", "'Zoë'", "CONVERT TO CHARACTER SET utf8mb4", "zoë"},
		{"VARCHAR(9) CHARSET latin1", "'Zoë'", "CONVERT TO CHARACTER SET utf8mb4", "Zoë"},
		{"VARCHAR(9) COLLATE utf8mb4_bin", "'Ann'", "MODIFY k VARCHAR(9) COLLATE utf8mb4_unicode_ci", "ann"},
		{"VARCHAR(9)", "'Ann'", "MODIFY k VARCHAR(9) COLLATE utf8mb4_bin", "Ann"},
		{"VARCHAR(9)", "'Ann'", "MODIFY k VARCHAR(9) COLLATE utf8mb4_bin", "ann"},
		{"VARCHAR(9)", "'a'", "MODIFY k CHAR(9)", "a"},
		{"CHAR(9)", "'a'", "MODIFY k ENUM('b','a')", "a"},
		{"ENUM('a','c')", "'c'", "MODIFY k ENUM('a','b','c')", "c"},
		{"ENUM('a','c')", "'c'", "MODIFY k VARCHAR(9)", "c"},
		{"SET('a','c')", "'a,c'", "MODIFY k SET('a','b','c')", "a,c"},
		{"TIMESTAMP NULL", "'2024-02-29'", "MODIFY k DATETIME", "2024-02-29 00:00:00"},
		{"YEAR", "2024", "MODIFY k SMALLINT", "2024"},
		{"BIT(4)", "7", "MODIFY k TINYINT", "7"},
		{"INT NOT NULL", "7", "DROP PRIMARY KEY, ADD PRIMARY KEY (id, n)", "7"},
		{"INT NOT NULL", "7", "DROP PRIMARY KEY", "7"},
		{"INT", "7", "CHANGE k K INT", "7"},
	}

	w := newWorld(t, size{nodes: 1})
	var entries []string
	for i, c := range cases {
		w.exec("CREATE TABLE t%d (id INT PRIMARY KEY, k %s, n INT NOT NULL DEFAULT 0, INDEX (k))", i, c.column)
		w.exec("INSERT INTO t%d (id, k) VALUES (1, %s)", i, c.value)
		entries = append(entries, fmt.Sprintf("t%d: {adopt: ['t%[1]d:{id}', 'by%[1]d:{k}']}", i))
	}
	w.declare(strings.Join(entries, "\n  "))

	for i, c := range cases {
		w.exec("ALTER TABLE t%d %s", i, c.clause)
	}
	for i, c := range cases {
		t.Log(c.column, c.clause)
		name := fmt.Sprint("t", i)
		w.awaitCurrent(name)

		keys := []string{name + ":1", fmt.Sprintf("by%d:%s", i, c.printed)}
		w.store(keys...)
		w.exec("UPDATE %s SET n = n + 1", name)
		harness.Eventually(t, time.Minute, "a true barrier", func() error { return w.client.Barrier(t.Context(), name) })
		w.expectGone(keys...)
	}
	w.declare(strings.Join(entries[:len(entries)-1], "\n  "))
}

func TestMigration_ThatBreaksOneTemplateLeavesTheOthersAtWork(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for clause, correct := range map[string]func(*world, api.Cache){
		"RENAME COLUMN login TO name":         func(w *world, status api.Cache) { w.operator.Must(w, status.Next) },
		"DROP INDEX login, MODIFY login TEXT": func(w *world, _ api.Cache) { w.exec("ALTER TABLE users MODIFY login VARCHAR(40) UNIQUE") },
		"DROP login": func(w *world, _ api.Cache) {
			w.redis.Do("DEL", "user:ann")
			w.declare("users: {adopt: ['users:{id}']}")
		},
	} {
		t.Run(clause, func(t *testing.T) {
			t.Parallel()
			w := adoptUsers(t)
			w.exec("ALTER TABLE users %s", clause)
			status := w.awaitReason("users", api.CacheTableChanged)
			if !strings.Contains(status.Why, "user:{login}") {
				t.Errorf("got the status %q, want one that names the template", status.Why)
			}
			w.expectFalseBarrier("users", "while a template is broken")

			w.store("users:1", "user:ann")
			w.exec("UPDATE users SET n = 1")
			harness.Until(t, "the invalidation by the id", func() bool { return w.redis.Do("EXISTS", "users:1") == int64(0) })

			correct(w, status)
			w.awaitCurrent("users")
			w.expectGone("user:ann")
		})
	}
}

func TestMigration_ThatIsCorrectedAsksBeforeItDeletesKeysWithoutARow(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for name, correct := range map[string]func(*world, api.Cache){
		"by the advice": func(w *world, status api.Cache) {
			w.operator.Run(w, status.Next).Want(w, 0, "users:99", "!by the next repair")
		},
		"in MySQL": func(w *world, _ api.Cache) { w.exec("ALTER TABLE users RENAME COLUMN name TO login") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := adoptUsers(t)
			w.store("users:99")
			w.exec("ALTER TABLE users RENAME COLUMN login TO name")
			correct(w, w.awaitReason("users", api.CacheTableChanged))
			w.awaitReason("users", api.CacheAwaitsApproval)
			w.expectKept("users:99")
		})
	}
}

func TestQuestion_ShowsUnusualKeysFirstAndEndsWhenAllAreGone(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := adoptUsers(t)
	const stale = 1_300
	for i := range stale {
		w.store(fmt.Sprint("user:a", i))
	}
	w.redis.Do("MSET", "user:next_id", 51, "user:total", 50)
	w.exec("TRUNCATE users")

	status := w.awaitReason("users", api.CacheAwaitsApproval)
	w.operator.Run(t, "quiesce why cache/users").Want(t, 0, "such as user:next_id, user:total", "2 without an expiry, 1302 with one")
	w.operator.Run(t, status.Next).Want(t, 0, "orphan user:next_id", "--all", "reconciliation approve")
	w.operator.Run(t, "quiesce diff -f caches.yaml || true").Want(t, 0, "awaits approval", "!next_id")
	all := w.operator.Must(t, status.Next+" --all 2>/dev/null")
	if lines := strings.Split(all, "\n"); strings.Count(all, " user:") != stale+3 || !strings.HasSuffix(lines[1], "user:next_id") {
		t.Errorf("got %d keys, beginning with %q; want %d, the counters first", strings.Count(all, " user:"), lines[1], stale+3)
	}

	// The next leader does not know the names. One stale key is enough to keep the question open.
	w.withoutNodes(func() {})
	for i := range stale {
		w.redis.Do("PEXPIRE", fmt.Sprint("user:a", i), 500)
	}
	w.redis.Do("DEL", "user:next_id", "user:total")
	if w.cluster.WaitCache("users", 6*time.Second) == nil {
		t.Fatal("the cache is current while Redis has the key of a deleted row")
	}
	w.exec("INSERT INTO users (id, login) VALUES (1, 'ann')")
	w.awaitCurrent("users")
}

func TestFinding_EndsWhenItsCauseIsGone(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	for _, table := range []string{"cleaned", "neglected"} {
		w.createTable(table, 3, "")
		w.quiesce("cache add " + table + " --owns-prefix=false")
		w.exec("TRUNCATE %s", table)
		w.awaitReason(table, api.CacheKeysDiffer)
	}

	w.redis.Do("DEL", "cleaned:1", "cleaned:2", "cleaned:3", "neglected:1")
	w.awaitCurrent("cleaned")
	harness.Until(t, "a recheck of the other cache", func() bool {
		return strings.Contains(w.quiesce("reconciliation ls neglected | grep 'dry run' || true"), "done")
	})
	w.awaitReason("neglected", api.CacheKeysDiffer)
	w.expectKept("neglected:2")
}

func TestRetention_NeedsNoApprovalAndAcceptsALateOne(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := cacheItems(t)
	w.exec("ALTER TABLE items CHANGE n N BIGINT NOT NULL DEFAULT 0") // the letter case of a name changes nothing
	w.exec("UPDATE items SET n = 5")
	w.awaitCurrent("items")
	if got, want := w.redis.Do("GET", "items:1"), `{"id":1,"n":5}`; got != want {
		t.Errorf("the key has %v, want %s", got, want)
	}

	w.exec("TRUNCATE items")
	w.awaitCurrent("items")
	w.expectGone("items:1", "items:9")
	all := w.reconciliations()
	w.quiesce(fmt.Sprint("reconciliation approve ", all[len(all)-1].ID))
	w.quiesce("reconciliation approve --all")
}

func TestAdoptedValues_AreComparedInNewColumnsAndToTheCent(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.exec("CREATE TABLE items (id INT PRIMARY KEY, title VARCHAR(9))")
	w.exec("INSERT INTO items VALUES (1, 'lamp'), (2, 'desk')")
	w.redis.Do("SET", "items:1", `{"id":1,"title":"lamp"}`, "EX", 600)
	const entry = "items: {adopt: ['items:{id}']}"
	w.declare(entry)

	w.exec("ALTER TABLE items ADD price DECIMAL(12,2) DEFAULT 1000000.01")
	w.awaitCurrent("items")
	w.redis.Do("SET", "items:1", `{"id":1,"title":"lamp","price":"1000000.01"}`, "EX", 600)
	w.redis.Do("SET", "items:2", `{"id":2,"title":"desk","price":"1000000.00"}`, "EX", 600)
	w.declare(entry)
	w.awaitCurrent("items")
	w.expectGone("items:2")
	w.expectKept("items:1")
	w.quiesce("diff -f caches.yaml")
}

// items:2 is a cached row, and items:900 is a guest's cart or the key of a lost row. The twins differ in what can have happened unseen.
func TestTwin_OnlyWhatCanHaveRemovedRowsAsksAboutKeysWithoutARow(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const index = "ALTER TABLE items ADD INDEX (n)"
	for name, c := range map[string]struct {
		play       func(*world)
		mayAsk     bool // and is then given an approval
		kept, gone []string
	}{
		"clean reboot": {func(w *world) { w.pair.StopMySQL(); w.pair.StartMySQL() }, false, []string{"items:2"}, nil},
		"crash":        {func(w *world) { w.pair.KillMySQL(); w.pair.StartMySQL() }, true, nil, []string{"items:2", "items:900"}},
		"index that hides a restore": {func(w *world) {
			w.unlogged("CREATE TABLE dump LIKE items", "INSERT INTO dump (id, n) SELECT id, 7 FROM items", "RENAME TABLE items TO former, dump TO items")
			w.exec(index)
		}, false, nil, []string{"items:2"}},
		"index and truncate": {func(w *world) { w.exec(index); w.exec("TRUNCATE items"); w.exec(index) }, true, nil, []string{"items:2", "items:900"}},
		"deletion before the key column moves": {func(w *world) {
			w.exec("DELETE FROM items WHERE id = 2")
			w.exec("ALTER TABLE items ADD a INT FIRST, ADD b INT FIRST")
		}, true, nil, []string{"items:2"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := adoptItems(t, 9)
			w.store("items:2", "items:900")
			w.withoutNodes(func() { c.play(w) })

			wasAsked := false
			harness.Eventually(t, time.Minute, "a true barrier", func() error {
				var status api.Cache
				w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/items"}, &status)
				if c.mayAsk && status.Reason == api.CacheAwaitsApproval {
					w.expectKept("items:900")
					w.operator.Must(t, harness.Approving(status.Next))
					wasAsked = true
				}
				return w.client.Barrier(t.Context(), "items")
			})

			w.awaitCurrent("items")
			if !wasAsked {
				w.expectKept("items:900")
			}
			w.expectKept(c.kept...)
			w.expectGone(c.gone...)
		})
	}
}

func TestTwin_RebootWithAnOldDumpOfRedisIsRepaired(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := adoptItems(t, 9)
	w.store("items:2")
	w.redis.Do("SAVE")
	w.exec("UPDATE items SET n = 7 WHERE id = 2")
	harness.Until(t, "the last repeat", w.isSettled("items"))

	w.withoutNodes(func() {
		w.redis.Stop()
		w.redis.Start()
		w.pair.StopMySQL()
		w.pair.StartMySQL()
	})
	w.awaitCurrent("items")
	w.expectGone("items:2")
}

// The new leader needs seconds to read these statements, and finds a cause for a repair in each of them.
func TestMigrations_WithoutNodesCauseOneRepair(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := cacheItems(t)
	w.quiesce("reconciliation schedule rm items")
	before := len(w.reconciliations())

	w.withoutNodes(func() {
		for i := range 40 {
			w.exec("ALTER TABLE items ADD offline_%d INT", i)
			w.exec("UPDATE items SET n = n + 1")
		}
	})
	w.awaitCurrent("items")
	if repairs := len(w.reconciliations()) - before; repairs != 1 {
		t.Errorf("got %d repairs, want 1", repairs)
	}
}
