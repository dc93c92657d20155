package capture_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func (w *world) markerCommits() string { return w.ask("SELECT SUM(commits) FROM quiesce_marker") }

func TestWitness_OrdinaryChangesCostNoCommit(t *testing.T) {
	t.Parallel()
	w := slowWorld(t, `CREATE TABLE things (id INT PRIMARY KEY, n BIGINT UNSIGNED, price DECIMAL(20,4), whole DECIMAL(5), name VARCHAR(20),
		code CHAR(5), old VARCHAR(5) CHARACTER SET latin1, state ENUM('new', 'paid'), at DATETIME(3), stamp TIMESTAMP NULL, doc JSON)`)
	if w.hasGTIDs() {
		t.Skip("a server with GTIDs needs no marker")
	}
	w.follow("things")
	statements := []string{"INSERT INTO things (id) VALUES (1)"}
	for _, set := range []string{"n = 18446744073709551615", "n = NULL", "price = 0.5", "price = -100.25", "whole = 0", "whole = 100",
		"name = 'Größe 😀'", "name = 'größe 😀'", "name = ''", "code = 'ab '", "old = 'é€'", "state = 'paid'", "at = '2026-01-02 03:04:05.6'",
		"stamp = '2026-01-02 03:04:05'", "doc = '[1]', n = 1"} {
		statements = append(statements, "UPDATE things SET "+set)
	}
	before := w.markerCommits()
	for _, statement := range append(statements, "DELETE FROM things") {
		w.unseen(statement) // so that no read comes before the commit
		if w.expect(`things["1"]`); w.markerCommits() != before {
			t.Fatalf("%s has caused a commit of the marker", statement)
		}
	}
}

// Each case holds a commit back after it is in the log. Most of them leave a row that looks the same before and after.
func TestWitness_RowThatProvesNothingLeavesTheWaitToTheMarker(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, "CREATE TABLE parents (id INT PRIMARY KEY)",
		`CREATE TABLE items (id INT PRIMARY KEY, v INT, name VARCHAR(9), doc JSON, parent INT, flags BIT(8),
			FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE)`,
		"CREATE TABLE names (id VARCHAR(9) PRIMARY KEY, v INT)")
	if w.hasGTIDs() {
		t.Skip("a server with GTIDs needs no marker")
	}
	w.exec("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'", "SET GLOBAL rpl_semi_sync_source_timeout = 600000")
	folded := specOf("names")
	folded.Fold = mapping.FoldLower
	w.put(folded)
	w.follow("items")
	for name, statements := range map[string][]string{
		"insert":                             {"INSERT INTO items (id) VALUES (2)"},
		"update":                             {"UPDATE items SET v = 1"},
		"delete":                             {"DELETE FROM items"},
		"change of case":                     {"UPDATE items SET name = 'A'"},
		"change of a key's case":             {"UPDATE names SET id = 'A'"},
		"no comparable column":               {"UPDATE items SET doc = '[1]'"},
		"bits that look like the new number": {"UPDATE items SET flags = 1"},
		"changed back":                       {"UPDATE items SET v = 1", "UPDATE items SET v = 0, doc = '[1]'"},
		"deleted and inserted":               {"DELETE FROM items", "INSERT INTO items (id) VALUES (1)"},
		"cascade and insert":                 {"DELETE FROM parents", "INSERT INTO items (id) VALUES (1)"},
		"statement and change":               {"SET binlog_format = MIXED", "UPDATE items SET v = 1", "UPDATE items SET v = 0 * LENGTH(UUID())"},
	} {
		w.exec("DELETE FROM items", "REPLACE INTO parents VALUES (1)", "INSERT INTO items VALUES (1, 0, 'a', NULL, 1, 49)",
			"DELETE FROM names", "INSERT INTO names VALUES ('a', 0)")
		w.drain()
		if w.loggedWhileHeld(statements) {
			t.Errorf("%s: the change was logged before it was visible", name)
		}
	}
}

// loggedWhileHeld runs a transaction whose commit waits for a replica, and reports whether capture logs it meanwhile.
func (w *world) loggedWhileHeld(statements []string) bool {
	var logged atomic.Bool
	w.log.intercept(func(_ context.Context, c fsm.CaptureChanges) (fsm.Result, error) {
		if len(c.Events)+len(c.Tables) > 0 {
			logged.Store(true)
		}
		return fsm.Result{}, nil
	})
	begin := 0
	for strings.HasPrefix(statements[begin], "SET ") {
		begin++
	}
	var writer sync.WaitGroup
	defer writer.Wait()
	w.exec("SET GLOBAL rpl_semi_sync_source_enabled = ON")
	defer w.exec("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	writer.Go(func() {
		w.exec(slices.Concat(statements[:begin], []string{"BEGIN"}, statements[begin:], []string{"COMMIT"})...)
	})
	harness.Until(w, "capture waits for the marker, or has logged the change", func() bool {
		return logged.Load() || w.ask("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE 'UPDATE quiesce_marker%'") != "0"
	})
	return logged.Load()
}
