package capture_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

func TestDDL_OnAMappedTableEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable+" PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (0), PARTITION high VALUES LESS THAN MAXVALUE)", "CREATE TABLE others (id INT PRIMARY KEY)")
	w.follow("items", "others")
	w.exec("CREATE TABLE twin LIKE items", "ALTER TABLE twin ADD items INT FIRST", "CREATE VIEW seen AS SELECT * FROM items", "ANALYZE TABLE items")
	w.expect("")
	for i, c := range []struct{ statements, cause string }{
		{"TRUNCATE items", "TRUNCATE"},
		{"ALTER TABLE items DROP PARTITION low", "ALTER"},
		{"/* a comment */ alter table `" + w.dsn.DBName + "`.`items` MODIFY id SMALLINT AFTER v", "ALTER"},
		{"RENAME TABLE items TO former, twin TO items", "RENAME"},
		{"DROP TABLE items; " + itemsTable, "for table items"},
	} {
		w.exec(strings.Split(c.statements, ";")...)
		w.expect("", "items", c.cause)
		w.exec(fmt.Sprintf("REPLACE INTO items (id, v) VALUES (7, %d)", i))
		w.expect(`items["7"]`)
	}
}

func TestDDL_RowsBeforeAnAlterKeepTheirKeysWhileTheReaderIsBehind(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "INSERT INTO items VALUES (1, 100), (2, 200)")
	w.follow("items")
	w.log.Must(t, fsm.PauseOutbox{Scope: fsm.PauseSource, Name: sourceName})
	harness.Until(t, "capture pauses", func() bool { return w.task.Status()[0].State == "paused" })
	w.exec("DELETE FROM items WHERE id = 1", "ALTER TABLE items MODIFY id INT UNSIGNED AFTER v", "DELETE FROM items WHERE id = 2")
	w.log.Must(t, fsm.ResumeOutbox{Scope: fsm.PauseSource, Name: sourceName})
	w.expect(`items["1"] items["2"]`, "items", "ALTER")
}

func TestDDL_RowsOfAnUnknownShapeEndInAReconciliation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	w.follow("items")
	w.stop()
	w.exec("INSERT INTO items VALUES (1, 0)", "SET sql_log_bin = 0", "ALTER TABLE items ADD name VARCHAR(9) FIRST, ADD more INT FIRST")
	var causes []string
	w.log.intercept(func(_ context.Context, c fsm.CaptureChanges) (fsm.Result, error) {
		for _, table := range c.Tables {
			causes = append(causes, string(table.Need))
		}
		return fsm.Result{}, nil
	})
	w.start()
	w.expect("", "items", "")
	if w.stop(); !slices.Contains(causes, "key column id of table items is not in the binary log as it is in the table") {
		t.Errorf("causes are %q", causes)
	}
}

func TestStatement_InPlaceOfRowsEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE VIEW seen AS SELECT * FROM items")
	w.follow("items")
	w.exec("SET binlog_format = STATEMENT", "INSERT INTO seen VALUES (1, 0)")
	w.expect("", "items", "logged as a statement")
}

// The dump of a server with GTIDs turns the log off for its session.
func TestDump_TableThatIsRestoredEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, itemsTable)
	w.follow("items")
	restore := []string{"DROP TABLE IF EXISTS `items`", "CREATE TABLE `items` (v INT, id INT PRIMARY KEY)", "LOCK TABLES `items` WRITE", "/*!40000 ALTER TABLE `items` DISABLE KEYS */",
		"INSERT INTO `items` VALUES (0, 1)", "/*!40000 ALTER TABLE `items` ENABLE KEYS */", "UNLOCK TABLES"}
	time.Sleep(1100 * time.Millisecond) // tables have their time of creation in seconds
	w.exec("ANALYZE TABLE items", "FLUSH TABLES items", "CREATE TRIGGER same BEFORE INSERT ON items FOR EACH ROW SET NEW.v = NEW.v", "DROP TRIGGER same")
	w.expect("")
	w.exec(append([]string{"SET @@SESSION.SQL_LOG_BIN = 0"}, restore...)...)
	w.expect("", "items", "created anew")
	w.exec("INSERT INTO items VALUES (0, 2)")
	w.expect(`items["2"]`)
	w.exec(restore...)
	w.expect(`items["1"]`, "items", "for table items")
}
