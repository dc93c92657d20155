package ordinary

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// These cases measure what scans and cascades cost. They only report their figures, and fail if a cache ends up wrong.

const otherKeys = 2_000_000

// costs is a part of the last line of the output.
type costs struct {
	RepairPasses        float64 `json:"passes_for_100_repairs,omitzero"`
	RepairSeconds       float64 `json:"seconds_for_100_repairs,omitzero"`
	SingleRepairSeconds float64 `json:"seconds_for_one_repair,omitzero"`
	ApplyPasses         float64 `json:"passes_for_8_new_caches,omitzero"`
	AdoptPasses         float64 `json:"passes_for_8_adopted_caches,omitzero"`
	CascadeRatio        float64 `json:"cpu_of_100000_cascaded_rows_against_10000,omitzero"`
}

func TestLong_CostsOfScansAndCascades(t *testing.T) {
	tier.Long(t)
	long.Case(t, "cost: new caches", measureApply)
	long.Case(t, "cost: repairs", measureRepairs)
	long.Case(t, "cost: cascades", measureCascades)
}

// storeOtherKeys gives Redis many keys of other programs.
func (w *world) storeOtherKeys() {
	const atOnce = 100_000
	for first := 0; first < otherKeys; first += atOnce {
		w.redis.Do("EVAL", "for n = ARGV[1], ARGV[2] do redis.call('SET', 'session:' .. n, '') end return 0", 0, first+1, first+atOnce)
	}
}

// measure returns how often Redis has examined each key during some work, and how long that work took.
func (w *world) measure(work func()) (passes, seconds float64) {
	calls, began := w.redis.Calls("scan"), time.Now()
	work()
	examined := (w.redis.Calls("scan") - calls) * rediscache.SweepKeysMax
	return float64(examined) / otherKeys, time.Since(began).Seconds()
}

// createTables creates small tables, and returns their names with the entries of a file. In the entry, %[1]s stands for the name.
func (w *world) createTables(prefix string, count int, entry string) (names []string, file string) {
	var entries []string
	for i := range count {
		name := fmt.Sprint(prefix, i)
		w.createTable(name, 100, "")
		names = append(names, name)
		entries = append(entries, fmt.Sprintf(entry, name))
	}
	return names, strings.Join(entries, "\n  ")
}

func (w *world) storeRowsOf(names []string) {
	for _, name := range names {
		w.redis.Do("EVAL", "for n = 1, 100 do redis.call('SET', ARGV[1] .. n, ARGV[2], 'EX', 86400) end return 0", 0, name+":", unreadable)
	}
}

func (w *world) awaitAll(names []string) {
	for _, name := range names {
		harness.Eventually(w, 30*time.Minute, "a true barrier of "+name, func() error { return w.client.Barrier(w.Context(), name) })
	}
}

const adoptingEntry = "%[1]s: {adopt: ['%[1]s:{id}']}"

func measureApply(t *testing.T) {
	w := newWorld(t, size{nodes: 1})
	w.storeOtherKeys()
	written, first := w.createTables("w", 8, "%[1]s: {key: '%[1]s:{id}'}")
	adopted, second := w.createTables("a", 8, adoptingEntry)
	w.storeRowsOf(adopted)

	total.ApplyPasses, _ = w.measure(func() {
		w.declare(first)
		w.awaitAll(written)
	})
	total.AdoptPasses, _ = w.measure(func() {
		w.operator.Write(w, "adopted.yaml", "name: adopted\ncaches:\n  "+second+"\n")
		w.quiesce("apply --yes -f adopted.yaml")
		w.awaitAll(adopted)
	})
}

func measureRepairs(t *testing.T) {
	w := newWorld(t, size{nodes: 1})
	names, file := w.createTables("t", 100, adoptingEntry)
	w.storeRowsOf(names)
	w.declare(file)
	w.awaitAll(names)
	w.storeOtherKeys()

	_, total.SingleRepairSeconds = w.measure(func() {
		w.exec("ALTER TABLE t0 MODIFY price DECIMAL(9,1)")
		w.awaitAll(names[:1])
	})
	w.expectGone("t0:1")

	// Redis loses a write while no node runs, so any cache may be stale.
	w.redis.Do("SAVE")
	w.exec("UPDATE t0 SET n = 1 WHERE id = 1")
	w.awaitCurrent("t0")
	w.withoutNodes(func() {
		w.redis.Kill()
		w.redis.Start()
	})
	total.RepairPasses, total.RepairSeconds = w.measure(func() { w.awaitAll(names) })
	for _, name := range names {
		w.expectGone(name + ":1")
	}
}

func measureCascades(t *testing.T) {
	const small, large = 10_000, 100_000
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.createTable("authors", 3, "")
	w.createTable("books", small+large+1, "")
	w.exec("UPDATE books SET stock = IF(id <= %d, 1, IF(id <= %d, 2, 3))", small, small+large)
	w.exec("ALTER TABLE books ADD FOREIGN KEY (stock) REFERENCES authors (id) ON DELETE CASCADE")
	w.declare("books: {key: 'books:{id}', columns: [id, n]}")
	w.awaitCurrent("books")

	cpuOf := func(author int) time.Duration {
		time.Sleep(3 * time.Second) // for a snapshot, and for the end of earlier work
		before := pool.CPUTime(w.cluster.Leader().PID())
		w.exec("DELETE FROM authors WHERE id = %d", author)
		w.awaitAll([]string{"books"})
		return pool.CPUTime(w.cluster.Leader().PID()) - before
	}
	ofSmall, ofLarge := cpuOf(1), cpuOf(2)
	t.Logf("the node has used %s for the small cascade, and %s for the large one", ofSmall, ofLarge)
	total.CascadeRatio = ofLarge.Seconds() / ofSmall.Seconds()

	if left := w.redis.Keys("books:*"); len(left) != 1 {
		t.Errorf("%d keys are left, want 1", len(left))
	}
}

// The search for the templates of one cache waits for its table, while another cache's stale key is still to be found.
func TestLockedTable_HoldsUpNoScanOfAnotherCache(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.createTable("items", 100, "")
	w.exec("CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(40) UNIQUE)")
	w.exec("INSERT INTO users VALUES (1, 'ann')")
	w.storeRowsOf([]string{"items"})
	w.store("user:ann")
	w.declare("items: {adopt: ['items:{id}']}\n  users: {adopt: ['user:{name}']}")
	w.awaitCurrent("items")
	w.awaitCurrent("users")

	w.withoutNodes(func() {
		w.store("user:ANN")
		session := services.Open(t, w.pair.MySQLDSN)
		session.SetMaxOpenConns(1)
		services.Exec(t, session, "LOCK TABLES items WRITE")
	})
	w.awaitGone("user:ANN")
}
