package ordinary

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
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
	CascadeRatio        float64 `json:"barrier_after_a_cascade_against_a_delete,omitzero"`
	ParentCommands      int     `json:"commands_for_six_posts,omitzero"`
	AdvisedCommands     int     `json:"commands_for_six_posts_after_the_advice,omitzero"`
}

func TestLong_CostsOfScansAndCascades(t *testing.T) {
	tier.Long(t)
	long.Case(t, "cost: new caches", measureApply)
	long.Case(t, "cost: repairs", measureRepairs)
	long.Case(t, "cost: cascades", measureCascades)
	long.Case(t, "cost: a parent's counter", measureParentCounter)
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

// measureCascades compares the time until the barrier after a cascade with that after a plain DELETE of as many rows.
func measureCascades(t *testing.T) {
	const deleted, staying = 240_000, 120_000
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.createTable("authors", 3, "")
	w.createTable("books", 2*deleted+staying, "")
	w.exec("UPDATE books SET stock = IF(id <= %d, 1, IF(id <= %d, 2, 3))", deleted, 2*deleted)
	w.exec("ALTER TABLE books ADD FOREIGN KEY (stock) REFERENCES authors (id) ON DELETE CASCADE")
	w.declare("books: {key: 'books:{id}', columns: [id, n]}")
	w.awaitAll([]string{"books"})

	timeAfter := func(statement string) time.Duration {
		time.Sleep(3 * time.Second) // for a snapshot, and for the end of earlier work
		w.exec("%s", statement)
		committed := time.Now()
		w.awaitAll([]string{"books"})
		return time.Since(committed)
	}
	ofCascade, ofDelete := timeAfter("DELETE FROM authors WHERE id = 1"), timeAfter("DELETE FROM books WHERE stock = 2")
	t.Logf("the barrier was true %s after the cascade, and %s after the DELETE", ofCascade, ofDelete)
	total.CascadeRatio = ofCascade.Seconds() / ofDelete.Seconds()

	if left := w.redis.Keys("books:*"); len(left) != staying {
		t.Errorf("%d keys are left, want %d", len(left), staying)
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

// measureParentCounter counts Redis' commands for six posts, each of which raises the counter of a tag with many threads.
func measureParentCounter(t *testing.T) {
	const threads, posts = 20_000, 6
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.createTable("tags", 1, "")
	w.createTable("threads", threads, "")
	w.exec("UPDATE threads SET stock = 1")
	w.exec("ALTER TABLE threads ADD FOREIGN KEY (stock) REFERENCES tags (id)")

	commands := func() int {
		n, err := strconv.Atoi(w.redis.Info("stats", "total_commands_processed"))
		w.must(err)
		return n
	}
	commandsWith := func(settings string) int {
		w.declare("threads: {adopt: ['thread:{id}'], parents: [tags]" + settings + "}")
		w.awaitAll([]string{"threads"})
		before := commands()
		for post := range posts {
			w.exec("UPDATE threads SET n = n + 1 WHERE id = %d", post+1)
			w.exec("UPDATE tags SET n = n + 1")
			w.awaitAll([]string{"threads"})
		}
		return commands() - before
	}
	total.ParentCommands = commandsWith("")
	if why := w.cluster.Shell().Run(t, "quiesce why cache/threads").Output; !strings.Contains(why, "changes of tags.n") {
		t.Fatalf("why does not name the counter:\n%s", why)
	}
	total.AdvisedCommands = commandsWith(", ignore_changes: [tags.n]")
}
