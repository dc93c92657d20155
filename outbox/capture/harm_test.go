package capture_test

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// compress returns the statement after which new sessions compress what they log.
func (w *world) compress() string {
	if w.mariaDB {
		return "SET GLOBAL log_bin_compress = ON"
	}
	return "SET GLOBAL binlog_transaction_compression = ON"
}

// It does not run beside other tests, because it looks at the memory of the process.
func TestMemory_DoesNotDependOnTheEventsOfOtherTables(t *testing.T) {
	tier.Full(t)
	const rowBytes = 48 << 20
	w, _ := ownWorld(t, itemsTable, "CREATE TABLE files (id INT PRIMARY KEY, body LONGBLOB)", "SET GLOBAL max_allowed_packet = 1 << 30")
	w.follow("items")
	for i, setting := range []string{"DO 0", w.compress()} {
		w.exec(setting)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.exec("BEGIN", fmt.Sprintf("INSERT INTO files VALUES (%d, REPEAT('x', %d))", i, rowBytes),
			fmt.Sprintf("UPDATE files SET body = REPEAT('y', %d) WHERE id = %d", rowBytes, i), fmt.Sprintf("INSERT INTO items VALUES (%d, 0)", i), "COMMIT")
		w.expect(fmt.Sprintf(`items["%d"]`, i))
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > rowBytes/2 {
			t.Errorf("after %s: the reader allocated %d MiB", setting, allocated>>20)
		}
	}
}

func TestCapture_EventThatIsTooLargeEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, "CREATE TABLE items (id INT PRIMARY KEY, body LONGBLOB)", "CREATE TABLE others LIKE items", "SET GLOBAL max_allowed_packet = 1 << 30")
	w.follow("items", "others")
	for _, setting := range []string{"DO 0", w.compress()} {
		w.exec(setting)
		w.exec("INSERT INTO items VALUES (1, REPEAT('x', 8 << 20))", "UPDATE items SET id = 2", "DELETE FROM items")
		w.expect(`items["1"] items["2"]`)
		w.exec("INSERT INTO items VALUES (3, REPEAT('x', 66 << 20))")
		w.expect(`items["3"]`)
		w.exec("UPDATE items SET id = 5", "REPLACE INTO others VALUES (4, RAND())")
		w.expect(`others["4"]`, "items", "more than 130 MiB")
		w.exec("SET binlog_format = STATEMENT", "DELETE FROM items WHERE body = '"+strings.Repeat("x", 5<<20)+"' OR TRUE")
		w.expect("", "items", "logged as a statement", "others", "logged as a statement")
	}
}

func TestDDL_ThatChangesNoValueNeedsNoReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, itemsTable, "INSERT INTO items VALUES (1, 0)")
	w.follow("items")
	time.Sleep(1100 * time.Millisecond) // tables have their time of creation in seconds
	for _, statement := range []string{strings.Replace(itemsTable, "TABLE", "TABLE IF NOT EXISTS", 1), "ALTER TABLE items ADD INDEX one (v)",
		"CREATE UNIQUE INDEX two ON items (v)", "DROP INDEX one ON items", "ALTER TABLE items ENGINE = InnoDB", "OPTIMIZE TABLE items"} {
		w.exec(statement, "UPDATE items SET v = v + 1")
		w.expect(`items["1"]`)
	}
	w.stop() // nobody would notice a restore now
	w.exec("ALTER TABLE items DROP INDEX two")
	w.start()
	w.expect("", "items", "while the reader of the binary log was behind")
	w.exec("DROP TABLE items")
	w.expect("", "items", "DROP")
	w.exec(strings.Replace(itemsTable, "TABLE", "TABLE IF NOT EXISTS", 1))
	w.expect("", "items", "")
}

func TestDDL_KeepsItsCauseUntilTheReaderHasCaughtUp(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE TABLE others LIKE items")
	w.follow("items", "others")
	w.stop()
	w.exec("TRUNCATE items", fill("others", 3*fsm.EventsBatchMax))
	w.start()
	w.expectNeeds("items", "TRUNCATE")
}

func TestCascade_IsRoutineUnlessTheBatchHasAnotherCause(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "CREATE TABLE shops (id INT PRIMARY KEY)", "INSERT INTO shops VALUES (1), (2)",
		"CREATE TABLE items (id INT PRIMARY KEY, shop INT, FOREIGN KEY (shop) REFERENCES shops (id) ON DELETE CASCADE)")
	w.skipIfCascadesAreLogged()
	w.follow("items")
	for _, c := range []struct {
		statements, cause string
		routine           bool
	}{{"DELETE FROM shops WHERE id = 1", "cascaded", true}, {"DELETE FROM shops;TRUNCATE items", "TRUNCATE", false}} {
		w.stop()
		w.exec(strings.Split(c.statements, ";")...)
		w.start()
		w.drain()
		w.log.View(func(s *fsm.State) {
			if need, _ := s.NeedOf("items"); need.Damage().IsRoutine() != c.routine || !strings.Contains(string(need.Cause), c.cause) {
				t.Errorf("after %s: %+v", c.statements, need)
			}
		})
	}
}

// The statements are those of a dump. The cases of make lifecycle use the real programs.
func TestMarker_DoesNotCollideWithTheRowsOfADump(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	if w.hasGTIDs() {
		t.Skip("this server needs no marker")
	}
	w.follow("items")
	for id := range 3 {
		rows := w.ask("SELECT GROUP_CONCAT('(', reader, ', ', commits, ')') FROM quiesce_marker")
		w.exec("TRUNCATE quiesce_marker", fmt.Sprintf("INSERT INTO items VALUES (%d, 0)", id))
		w.expect(fmt.Sprintf(`items["%d"]`, id))
		w.exec("INSERT INTO quiesce_marker VALUES " + rows)
	}
}

func TestCapture_StuckMappingGetsAReconciliationAndOthersGoOn(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, itemsTable, "CREATE TABLE stuck LIKE items")
	w.config.StuckAfter = 200 * time.Millisecond
	w.follow("items", "stuck")
	for crowded, n := false, 0; !crowded; w.log.View(func(s *fsm.State) { crowded = s.Crowded("stuck") }) {
		rows := make([]fsm.RowRef, fsm.EventsBatchMax)
		for i := range rows {
			rows[i], n = fsm.RowRef{Mapping: "stuck", PK: strings.Repeat("x", 500) + strconv.Itoa(n)}, n+1
		}
		w.log.Must(t, fsm.EnqueueEvents{Events: rows})
	}
	w.log.intercept(func(_ context.Context, c fsm.CaptureChanges) (refusal fsm.Result, _ error) { // as a leader does
		w.log.View(func(s *fsm.State) { refusal = s.RoomForEvents(fsm.Op{Command: c}) })
		return refusal, nil
	})
	for id := range 2 {
		w.exec("BEGIN", fmt.Sprintf("INSERT INTO stuck VALUES (%d, 0)", id), fmt.Sprintf("INSERT INTO items VALUES (%d, 0)", id), "COMMIT")
		w.expect(fmt.Sprintf(`items["%d"]`, id))
	}
	harness.Until(t, "the stuck mapping is marked", func() (marked bool) {
		w.log.View(func(s *fsm.State) {
			need, _ := s.NeedOf("stuck")
			m, _ := s.Mapping("stuck")
			marked = need.Damage().IsRoutine() && m.Miss.Damage().HasAny(fsm.DamageOrphans)
		})
		return marked
	})
}
