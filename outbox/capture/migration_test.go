package capture_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// The server is the oracle: a migration that needs no reconciliation must leave the printed value as it is.
func TestDDL_NeedsAReconciliationOnlyIfTheNewTypeCanChangeAValue(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t)
	w.start()

	for i, c := range []struct {
		from, to, value string
		harmless        bool
	}{
		{"INT", "BIGINT", "-2147483648", true},
		{"INT UNSIGNED", "BIGINT", "4294967295", true},
		{"INT", "INT NOT NULL", "1", true},
		{"DECIMAL(5,2)", "NUMERIC(9, 2)", "999.99", true},
		{"VARCHAR(3)", "VARCHAR(300)", "'a  '", true},
		{"VARCHAR(3)", "TEXT", "'a  '", true},
		{"CHAR(3)", "CHAR(9)", "'a'", true},
		{"TEXT", "LONGTEXT", "'a '", true},
		{"VARBINARY(3)", "BLOB", "x'6100'", true},
		{"ENUM('a','b')", "ENUM('a', 'b', 'c')", "'b'", true},
		{"SET('a','b')", "SET('a','b','c')", "'a,b'", true},
		{"VARCHAR(3) CHARSET latin1 COLLATE latin1_bin", "VARCHAR(9) CHARACTER SET 'latin1' COLLATE `latin1_bin`", "'é'", true},

		{"INT(3) ZEROFILL", "BIGINT", "7", false},
		{"DECIMAL(5,2)", "DECIMAL(9,1)", "1.25", false},
		{"DECIMAL(5,2)", "DECIMAL(9,3)", "1.25", false},
		{"FLOAT", "DOUBLE", "0.1", false},
		{"BINARY(3)", "BINARY(9)", "'a'", false},
		{"VARCHAR(3)", "CHAR(9)", "'a '", false},
		{"DATETIME", "DATETIME(3)", "'2024-01-01'", false},
		{"SET('a','b')", "SET('b','a','c')", "'a,b'", false},
	} {
		table := fmt.Sprint("t", i)
		w.exec(fmt.Sprintf("CREATE TABLE %s (id INT PRIMARY KEY, v %s)", table, c.from), fmt.Sprintf("INSERT INTO %s VALUES (1, %s)", table, c.value))
		w.drain()
		spec := withColumns(table, "v")
		if strings.Contains(c.from, "BINARY") {
			spec.Columns[1].Binary = "hex"
		}
		w.put(spec)
		w.expectNeeds()

		printed := "SELECT HEX(CONCAT(v)) FROM " + table
		before := w.ask(printed)
		w.exec("ALTER TABLE " + table + " MODIFY v " + c.to)
		w.drain()

		_, needs := w.log.take()
		if after := w.ask(printed); (len(needs) == 0) != c.harmless || (after == before) != c.harmless {
			t.Errorf("%s to %s: the value went from %s to %s, and the needs are %q; want harmless: %t", c.from, c.to, before, after, needs, c.harmless)
		}
	}
}

func TestDDL_StrictModeRefusesToReplaceANull(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "CREATE TABLE items (id INT PRIMARY KEY, v INT)", "INSERT INTO items VALUES (1, 1), (2, NULL)")
	for _, algorithm := range []string{"DEFAULT", "COPY"} {
		if _, err := w.db.Exec("ALTER TABLE items MODIFY v INT NOT NULL DEFAULT 5, ALGORITHM = " + algorithm); err == nil {
			t.Errorf("with the algorithm %s, the server has replaced a NULL, so NOT NULL is not harmless", algorithm)
		}
	}
}

func TestDDL_RowsBetweenMigrationsAreReadWithTheirFormerTypes(t *testing.T) {
	t.Parallel()
	w := slowWorld(t, "CREATE TABLE items (id INT UNSIGNED PRIMARY KEY)")
	w.follow("items")
	w.unseen("ALTER TABLE items ADD a INT", "INSERT INTO items (id) VALUES (4294967295)", "ALTER TABLE items MODIFY id BIGINT",
		"INSERT INTO items (id) VALUES (7)")
	w.expect(`items["4294967295"] items["7"]`)
}

func TestDDL_ListPartitionThatDropsAValueEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable+" PARTITION BY LIST (id) (PARTITION p VALUES IN (1, 2))", "INSERT INTO items VALUES (1, 0)")
	w.follow("items")
	w.exec("ALTER TABLE items REORGANIZE PARTITION p INTO (PARTITION p VALUES IN (1))")
	w.expect("", "items", "ALTER")
}

func TestDDL_NewListPartitionIsHarmlessOnlyWithoutDefaultPartitions(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable+" PARTITION BY LIST (id) (PARTITION p VALUES IN (1, 2))")
	if w.mariaDB {
		w.exec("ALTER TABLE items ADD PARTITION (PARTITION others DEFAULT)", "INSERT INTO items VALUES (5, 0)")
	}
	w.follow("items")
	w.exec("ALTER TABLE items ADD PARTITION (PARTITION q VALUES IN (5))")
	if !w.mariaDB {
		w.expect("")
		return
	}

	if rows := w.ask("SELECT COUNT(*) FROM items WHERE id = 5"); rows != "0" {
		t.Logf("this server no longer hides the row: a lookup finds %s", rows)
	}
	w.expect("", "items", "ALTER")
}

func TestDDL_UnsignedRangeThatMayShrinkEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	const ranges = " PRIMARY KEY, v INT UNSIGNED) PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN "
	w := newWorld(t, "CREATE TABLE items (id BIGINT UNSIGNED"+ranges+"(18000000000000000000))", "INSERT INTO items VALUES (500, 0)",
		"CREATE TABLE endless (id BIGINT UNSIGNED"+ranges+"MAXVALUE)", "CREATE TABLE signs (id BIGINT"+ranges+"(1000))")
	w.follow("items", "endless", "signs")
	const split = " REORGANIZE PARTITION p INTO (PARTITION low VALUES LESS THAN (10), PARTITION p VALUES LESS THAN "
	w.exec("ALTER TABLE endless"+split+"(MAXVALUE))", "ALTER TABLE signs"+split+"(1000))")
	w.expect("")

	w.exec("ALTER TABLE items" + split + "(100))")
	if rows := w.ask("SELECT COUNT(*) FROM items"); rows != "0" {
		t.Logf("this server no longer deletes the row: the table has %s", rows)
	}
	w.expect("", "items", "ALTER")
}

func TestNewTableIDs_OfSeveralTablesHideNoUnloggedMigration(t *testing.T) {
	t.Parallel()
	w := slowWorld(t, itemsTable, "CREATE TABLE a LIKE items", "CREATE TABLE b LIKE items")
	w.follow("items", "a", "b")
	w.unseen("FLUSH TABLES", "SET sql_log_bin = 0", "ALTER TABLE a MODIFY v INT NOT NULL FIRST", "SET sql_log_bin = 1",
		"BEGIN", "INSERT INTO items VALUES (1, 0)", "INSERT INTO a VALUES (0, 1)", "INSERT INTO b VALUES (1, 0)", "COMMIT")
	w.expectNeeds("a", "the binary log does not show it")
}
