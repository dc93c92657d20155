package capture_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// The new stream takes over the confirmed table ids of the one that the added cache has ended.
func TestAddedCache_HidesNoMigrationFromOutsideTheLog(t *testing.T) {
	t.Parallel()
	for _, migratesFirst := range []bool{true, false} {
		w, _ := imageWorld(t, valuesOf("items", "v"), "CREATE TABLE notes (id INT PRIMARY KEY)",
			"CREATE TABLE items (id INT PRIMARY KEY, v INT, other INT)", "INSERT INTO items VALUES (1, 2, 3)")
		w.exec("UPDATE items SET v = 4")
		w.drain()
		w.log.take()

		for _, migrates := range []bool{migratesFirst, !migratesFirst} {
			if migrates {
				w.exec("SET sql_log_bin = 0", "ALTER TABLE items MODIFY other INT FIRST", "SET sql_log_bin = 1")
			} else {
				w.put(specOf("notes"))
				w.drain()
			}
		}
		w.exec("UPDATE items SET v = 5")
		w.drain()
		if _, needs := w.log.take(); needs["items"] == "" {
			t.Errorf("the migration (before the cache was added: %v) has gone unnoticed", migratesFirst)
		}
		w.stop()
	}
}

func (w *world) readAsOf(name string) time.Time {
	var m fsm.Mapping
	w.log.View(func(s *fsm.State) { m, _ = s.Mapping(name) })
	asOf, _ := w.task.ReadAsOf(sourceName, m)
	return asOf
}

// The first statement looks harmless, but the reader has misread the next row, which it learns only from the last statement.
func TestBarrier_WaitsDuringMigrationsOnlyForTheMigratedTable(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, resume := stalledWorld(t)
	w.exec("UPDATE notes SET n = 1", "ALTER TABLE items ADD a INT AFTER n", "UPDATE items SET n = 1")
	barrier := time.Now()
	w.task.Hurry(sourceName)
	time.Sleep(time.Second)
	w.exec("UPDATE notes SET n = 2", "ALTER TABLE items MODIFY early INT AFTER n")

	w.log.intercept(func(_ context.Context, c fsm.CaptureChanges) (fsm.Result, error) {
		for _, table := range c.Tables {
			if table.Need == "" || strings.Contains(string(table.Need), "was behind") { // a slow machine gets that at the first statement
				continue
			}
			if items, notes := w.readAsOf("items").After(barrier), w.readAsOf("notes").After(barrier); items || !notes {
				t.Errorf("before the need is logged, the barrier is %v for items and %v for notes; want false and true", items, notes)
			}
		}
		return fsm.Result{}, nil
	})
	resume()
	w.expectNeeds("items", "table items")
	harness.Until(t, "the barrier of items", func() bool { return w.readAsOf("items").After(barrier) })
}

// stalledWorld delivers nothing until resume is called. An update of notes fills several batches, so the reader stands still within
// the first one, and reports its progress between the statements around a later one.
func stalledWorld(t *testing.T) (w *world, resume func()) {
	w = newWorld(t, "CREATE TABLE items (early INT, id INT PRIMARY KEY, n INT)", "INSERT INTO items VALUES (7, 1, 0)",
		"CREATE TABLE tags (id INT PRIMARY KEY)", "CREATE TABLE notes (id INT AUTO_INCREMENT PRIMARY KEY, n INT)", "INSERT INTO notes (n) VALUES (0)")
	for range 16 {
		w.exec("INSERT INTO notes (n) SELECT n FROM notes")
	}

	var stopped sync.Mutex
	w.deliver = func(context.Context, []fsm.RowRef, uint64) []fsm.RowRef {
		stopped.Lock()
		defer stopped.Unlock()
		return nil
	}
	w.config.HeadEvery = time.Minute // so that only marks cause observations
	w.follow("items", "notes", "tags")
	time.Sleep(1100 * time.Millisecond) // tables have their time of creation in seconds
	w.drain()
	stopped.Lock()
	return w, stopped.Unlock
}

func TestDDL_LateInASeriesHidesNoRestoreThatWasObserved(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, resume := stalledWorld(t)
	w.exec("UPDATE notes SET n = 1", "ALTER TABLE items ADD a INT",
		"SET sql_log_bin = 0", "DROP TABLE tags", "CREATE TABLE tags (id INT PRIMARY KEY)", "SET sql_log_bin = 1")
	w.task.Mark(sourceName)
	time.Sleep(time.Second)
	w.exec("UPDATE notes SET n = 2", "ALTER TABLE tags ADD INDEX (id)")

	resume()
	w.drain()
	if _, needs := w.log.take(); needs["tags"] == "" {
		t.Errorf("got the needs %q, want one for tags", needs)
	}
}
