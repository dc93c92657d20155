package mysql_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// columnChanges are changes of an INT column that may happen between two writes. %s is the column.
var columnChanges = map[string]string{
	"dropped":        "DROP COLUMN %s",
	"renamed":        "RENAME COLUMN %s TO renamed",
	"made text":      "MODIFY %s VARCHAR(40) CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci NOT NULL DEFAULT '1'",
	"made wider":     "MODIFY %s BIGINT NOT NULL DEFAULT 1",
	"made a decimal": "MODIFY %s DECIMAL(20,2) NOT NULL DEFAULT 1",
	"made a double":  "MODIFY %s DOUBLE NOT NULL DEFAULT 1",
	"made bytes":     "MODIFY %s VARBINARY(40) NOT NULL DEFAULT '1'",
}

// After any change of a mapped column, each write of the application succeeds. It writes an outbox row with its key, or
// one that means that any key may have changed.
func TestTriggers_WritesSucceedAndAreToldWhateverHappensToAColumn(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	spec := mysql.TriggerSpec{Mapping: "wares", Table: "wares", PrimaryKey: []string{"tenant", "id"}, Columns: []string{"price", "note"}}
	for _, column := range []string{"tenant", "id", "price", "note"} {
		ofKey := column == "id" || column == "tenant"
		for change, alter := range columnChanges {
			what := column + " is " + change
			f.exec("DROP TABLE IF EXISTS wares", "CREATE TABLE wares (tenant INT NOT NULL DEFAULT 1, id INT NOT NULL DEFAULT 1, price INT, note INT, n INT, PRIMARY KEY (tenant, id))")
			f.apply(spec)
			f.exec("INSERT INTO wares VALUES (1, 1, 10, 20, 0)")
			f.wrote("insert", `wares ["1","1"] - -`)
			if ofKey && change == "dropped" {
				alter = "DROP PRIMARY KEY, " + alter
			}
			f.exec("ALTER TABLE wares " + fmt.Sprintf(alter, column))
			other := map[bool]string{true: "note", false: "price"}[column == "price"]
			for _, write := range []string{"UPDATE wares SET " + other + " = 11", "DELETE FROM wares", "INSERT INTO wares (n) VALUES (0)"} {
				f.exec(write)
				var pk string
				if err := f.db.QueryRow("SELECT GROUP_CONCAT(REPLACE(pk, ' ', '')) FROM quiesce_outbox").Scan(&pk); err != nil {
					t.Fatalf("%s: %s: nothing is told: %v", what, write, err)
				}
				lost := ofKey && (change == "dropped" || change == "renamed")
				if lost && pk != mysql.OutboxWhole || !ofKey && pk != `["1","1"]` || !lost && !strings.HasPrefix(pk, `["1`) {
					t.Errorf("%s: %s: told %s", what, write, pk)
				}
				f.exec("DELETE FROM quiesce_outbox")
			}
		}
	}
}

// If a column became text after the triggers were created, a change of case is still a change.
func TestTriggers_SmallestChangeIsToldAfterAColumnGotAnotherType(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE items (id INT PRIMARY KEY, v INT, w VARCHAR(20), other INT)")
	f.apply(mysql.TriggerSpec{Mapping: "items", Table: "items", PrimaryKey: []string{"id"}, Columns: []string{"v", "w"}})
	f.exec("INSERT INTO items VALUES (1, 1, '1', 1)", "ALTER TABLE items MODIFY v VARCHAR(20) COLLATE utf8mb4_general_ci, MODIFY w DOUBLE", "UPDATE items SET v = 'a', w = 1.23456789", "DELETE FROM quiesce_outbox")
	for statement, told := range map[string][]string{
		"UPDATE items SET v = 'A'":        {`items ["1"] - -`},
		"UPDATE items SET w = 1.23456788": {`items ["1"] - -`},
		"UPDATE items SET other = 2":      nil,
	} {
		f.exec(statement)
		f.wrote(statement, told...)
	}
}

// This is the last step of every online schema change: the triggers stay on the old table.
func TestTriggers_AreMovedAfterTheTableWasSwapped(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE items (id INT PRIMARY KEY, v INT)")
	spec := mysql.TriggerSpec{Mapping: "items", Table: "items", PrimaryKey: []string{"id"}, Columns: []string{"v"}}
	plan := f.apply(spec)
	f.exec("CREATE TABLE items_new LIKE items", "RENAME TABLE items TO items_old, items_new TO items", "INSERT INTO items VALUES (1, 1)")
	f.wrote("without triggers")
	schema := f.schema()
	if made, err := schema.ApplyTriggers(t.Context(), plan); err != nil || len(made) != 3 {
		t.Errorf("made %v, %v; want all three", made, err)
	}
	f.exec("UPDATE items SET v = 2", "INSERT INTO items_old VALUES (5, 5)")
	f.wrote("after they were moved", `items ["1"] - -`)
	if left, err := schema.OutboxTriggers(t.Context()); err != nil || len(left) != 3 {
		t.Errorf("triggers: %v, %v", left, err)
	}
}

// New triggers show how a key must be written. After a migration of the key column, the check must report the old triggers if they write
// it in another way, and only then.
func TestTriggerState_ReportsExactlyTheTriggersThatMisreadAMigratedKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const noon, uuid = "'2024-02-29 12:00:00'", "'6ccd780c-baba-1026-9564-5b8c656024db'"
	type migration struct{ from, to, value string }
	migrations := []migration{
		{"INT", "BIGINT UNSIGNED", "7"},
		{"INT", "VARCHAR(40)", "'007'"},
		{"INT", "YEAR", "2024"},
		{"INT", "BIT(8)", "49"},
		{"BIT(8)", "INT", "-49"},
		{"BIT(8)", "VARCHAR(40)", "'007'"},
		{"YEAR", "SMALLINT", "2024"},
		{"YEAR", "DATE", "'2024-02-29'"},
		{"VARCHAR(40)", "DECIMAL(10,2)", "1.5"},
		{"VARCHAR(40)", "ENUM('a','b')", "'b'"},
		{"VARCHAR(40)", "YEAR", "2024"},
		{"VARCHAR(40)", "BINARY(3)", "'abc'"},
		{"VARBINARY(40)", "VARCHAR(40)", "'abc'"},
		{"VARBINARY(40)", "VARBINARY(256)", "REPEAT('a', 256)"},
		{"VARBINARY(40)", "VARBINARY(300)", "REPEAT('a', 300)"},
		{"VARBINARY(300)", "VARBINARY(40)", "'abc'"},
		{"DATE", "DATETIME(3)", noon},
		{"DATETIME", "TIMESTAMP", noon},
		{"TIMESTAMP", "DATETIME", noon},
		{"TIMESTAMP", "TIMESTAMP(3)", "'2024-02-29 12:00:00.25'"},
		{"TIMESTAMP(3)", "TIMESTAMP(3)", noon},
	}
	if !f.isMySQL() {
		migrations = append(migrations, migration{"CHAR(36)", "UUID", uuid}, migration{"BINARY(16)", "UUID", uuid})
	}

	// Applications choose the time zone of their sessions.
	f.db = services.Open(t, f.dsn+"?charset=utf8mb4&time_zone=%27%2B02%3A00%27")
	outbox := openOutbox(t, f.dsn)
	for _, m := range migrations {
		spec := mysql.TriggerSpec{Mapping: "m", Table: "t", PrimaryKey: []string{"k"}}
		f.exec("DROP TABLE IF EXISTS t", "CREATE TABLE t (k "+m.from+" PRIMARY KEY)")
		f.apply(spec)
		f.exec("ALTER TABLE t MODIFY k " + m.to)

		var err error
		if spec.Present, err = f.source.Columns(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		observe := func() (written []string, fault string) {
			f.exec("DELETE FROM t", "DELETE FROM quiesce_outbox", "INSERT INTO t VALUES ("+m.value+")")
			state, err := triggerState(t.Context(), outbox, spec)
			if err != nil {
				t.Fatal(err)
			}
			return f.written(), state.String()
		}

		old, fault := observe()
		f.apply(spec)
		want, remaining := observe()
		if misread := !slices.Equal(old, want); misread != (fault != "") {
			t.Errorf("%s to %s: the old triggers wrote %.60q and new ones %.60q, but the check said %q", m.from, m.to, old, want, fault)
		}
		if remaining != "" {
			t.Errorf("%s to %s: got %q for new triggers, want no fault", m.from, m.to, remaining)
		}
	}
}
