package mysql_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// reported returns the distinct keys in the outbox table, in order, and empties it.
func (f fixture) reported() string {
	f.Helper()
	var keys []string
	for _, row := range f.writtenWhole() {
		for _, key := range strings.Fields(row)[1:] {
			if key != "-" {
				keys = append(keys, strings.NewReplacer(`"`, "", "[", "", "]", "").Replace(key))
			}
		}
	}
	slices.Sort(keys)
	return strings.Join(slices.Compact(keys), " ")
}

func (f fixture) writtenWhole() []string {
	f.Helper()
	if f.number(`SELECT COUNT(*) FROM quiesce_outbox WHERE '"*"' IN (pk, old_key, new_key)`) > 0 {
		f.exec("DELETE FROM quiesce_outbox")
		return []string{"m *"}
	}
	return f.written()
}

func TestCascade_RowsThatForeignKeysChangeAreReported(t *testing.T) {
	t.Parallel()
	const users = "CREATE TABLE users (id INT PRIMARY KEY, name VARCHAR(9))"
	child := func(rules string) []string {
		return []string{users, "CREATE TABLE t (id INT PRIMARY KEY, u INT, FOREIGN KEY (u) REFERENCES users (id) " + rules + ")",
			"INSERT INTO users VALUES (1, 'a'), (2, 'b')", "INSERT INTO t VALUES (10, 1), (11, 1), (20, 2)"}
	}
	chain := []string{"CREATE TABLE t (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES t (id) ON DELETE CASCADE)", "INSERT INTO t VALUES (10, NULL), (99, NULL)"}
	for id := 11; id <= 23; id++ {
		chain = append(chain, fmt.Sprintf("INSERT INTO t VALUES (%d, %d)", id, id-1))
	}
	for name, c := range map[string]struct {
		tables    []string
		key       []string
		statement string
		want      string
	}{
		"delete":                {tables: child("ON DELETE CASCADE"), statement: "DELETE FROM users WHERE id = 1", want: "10 11"},
		"delete with a join":    {tables: child("ON DELETE CASCADE"), statement: "DELETE users FROM users JOIN t ON t.u = users.id WHERE t.id = 20", want: "20"},
		"replace":               {tables: child("ON DELETE CASCADE"), statement: "REPLACE INTO users VALUES (2, 'c')", want: "20"},
		"set null":              {tables: child("ON DELETE SET NULL"), statement: "DELETE FROM users", want: "10 11 20"},
		"update":                {tables: child("ON UPDATE CASCADE"), statement: "UPDATE users SET id = 3 WHERE id = 1", want: "10 11"},
		"update of other parts": {tables: child("ON UPDATE CASCADE"), statement: "UPDATE users SET name = 'c'"},
		"key that moves":        {tables: child("ON UPDATE CASCADE"), key: []string{"u", "id"}, statement: "UPDATE users SET id = 3 WHERE id = 2", want: "2,20 3,20"},
		"child is gone":         {tables: child("ON DELETE CASCADE"), statement: "DROP TABLE t; DELETE FROM users", want: "*"},
		"own ancestor":          {tables: chain, statement: "DELETE FROM t WHERE id = 10", want: "10 11 12 13 14 15 16 17 18 19 20 21 22 23"},
		"grandparent, odd names": {tables: []string{users,
			"CREATE TABLE `o r'ders` (more VARCHAR(9), n INT, same INT, PRIMARY KEY (more, n), FOREIGN KEY (same) REFERENCES users (id) ON DELETE CASCADE)",
			"CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(9), b INT, FOREIGN KEY (a, b) REFERENCES `o r'ders` (more, n) ON DELETE CASCADE)",
			"INSERT INTO users VALUES (1, 'a'), (2, 'b')", "INSERT INTO `o r'ders` VALUES ('x', 1, 1), ('x', 2, 2)", "INSERT INTO t VALUES (10, 'x', 1), (20, 'x', 2)"},
			statement: "DELETE FROM users WHERE id = 2", want: "20"},
		"too many paths": {tables: []string{
			"CREATE TABLE t (id INT PRIMARY KEY, p INT, q INT, FOREIGN KEY (p) REFERENCES t (id) ON DELETE CASCADE, FOREIGN KEY (q) REFERENCES t (id) ON DELETE CASCADE)",
			"INSERT INTO t (id, q) VALUES (1, NULL), (2, 1), (3, 2), (4, 3), (5, 4), (6, 5), (7, 6), (8, 7)"}, statement: "DELETE FROM t WHERE id = 1", want: "*"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.exec(c.tables...)
			spec := mysql.TriggerSpec{Mapping: "m", Table: "t", PrimaryKey: []string{"id"}, KeyColumns: c.key}
			plan := f.apply(spec)
			if made, err := f.schema().ApplyTriggers(t.Context(), plan); err != nil || len(made) > 0 {
				t.Errorf("applied again: %v, %v", made, err)
			}
			if state, err := triggerState(t.Context(), openOutbox(t, f.dsn), spec); err != nil || state.String()+state.Grant != "" {
				t.Errorf("the leader sees %+v, %v", state, err)
			}
			f.exec(strings.Split(c.statement, "; ")...)
			if got := f.reported(); got != c.want {
				t.Errorf("reported %q, want %q", got, c.want)
			}
		})
	}
}

// A cascade reaches rows that the transaction's snapshot does not have. It leaves the children of other parents alone.
func TestCascade_SeesPastTheSnapshotAndWaitsForNoStranger(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE users (id INT PRIMARY KEY)", "CREATE TABLE t (id INT PRIMARY KEY, u INT, v INT, FOREIGN KEY (u) REFERENCES users (id) ON DELETE CASCADE)",
		"INSERT INTO users VALUES (1), (2)", "INSERT INTO t VALUES (20, 2, 0)")
	f.apply(mysql.TriggerSpec{Mapping: "m", Table: "t", PrimaryKey: []string{"id"}})
	begin := func(statement string) *sql.Tx {
		tx, err := f.db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
		if err == nil {
			t.Cleanup(func() { _ = tx.Rollback() })
			// From 11.6 on, MariaDB refuses a cascade past the snapshot by default, also without triggers.
			_, err = tx.Exec("SET @unused = 0 /*M!110602 , SESSION innodb_snapshot_isolation = OFF */")
		}
		if err == nil {
			_, err = tx.Exec(statement)
		}
		if err != nil {
			t.Fatal(err)
		}
		return tx
	}
	deleting := begin("SELECT * FROM t")
	f.exec("INSERT INTO t VALUES (10, 1, 0)", "DELETE FROM quiesce_outbox")
	begin("UPDATE t SET v = 1 WHERE id = 20")
	if _, err := deleting.Exec("DELETE FROM users WHERE id = 1"); err != nil {
		t.Fatal(err)
	}
	if err := deleting.Commit(); err != nil {
		t.Fatal(err)
	}
	if got := f.reported(); got != "10" {
		t.Errorf("reported %q", got)
	}
}
