package capture_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// findings returns those of a level.
func (w *world) findings(spec mapping.Spec, level mysql.Level) (reasons []string) {
	for _, f := range w.server.Check(w.Context(), spec) {
		if f.Level == level {
			reasons = append(reasons, f.Reason)
		}
	}
	return reasons
}

// mend runs the statements at the end of a finding.
func (w *world) mend(reason string) {
	w.Helper()
	statements, _, _ := strings.Cut(reason[strings.LastIndex(reason, ": ")+2:], "; and write")
	w.exec(strings.Split(statements, "; ")...)
}

func TestCheck_NamesWhatIsMissingWithTheStatementThatMendsIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := ownWorld(t, itemsTable)
	spec := specOf("items", "v")
	if found := append(w.findings(spec, mysql.LevelError), w.findings(spec, mysql.LevelWarning)...); len(found) > 0 {
		t.Fatalf("after the setup: %q", found)
	}
	for _, c := range []struct {
		spoil, says string
		level       mysql.Level
		absent      bool // this server does not have the fault
	}{
		{"", "no names of columns", mysql.LevelNote, false},
		{"SET GLOBAL binlog_format = MIXED", "binlog_format is MIXED", mysql.LevelError, false},
		{"SET GLOBAL binlog_row_image = MINIMAL", "lacks key columns", mysql.LevelError, false},
		{"SET GLOBAL binlog_expire_logs_seconds = 3600", "purges its binary log after 1h", mysql.LevelWarning, false},
		{"REVOKE REPLICATION SLAVE ON *.* FROM " + w.user(), "may not read the binary log", mysql.LevelError, false},
		{"REVOKE REPLICATION CLIENT ON *.* FROM " + w.user(), "may not ask where the log ends", mysql.LevelError, false},
		{"REVOKE SELECT, REFERENCES ON " + mysql.DatabaseScope(w.dsn.DBName, false) + " FROM " + w.user(), "does not see table items", mysql.LevelError, false},
		{"SET GLOBAL binlog_order_commits = OFF", "binlog_order_commits is OFF", mysql.LevelError, w.hasGTIDs()},
		{"REVOKE CREATE ON quiesce_marker FROM " + w.user() + "; DROP TABLE quiesce_marker",
			"must write table quiesce_marker", mysql.LevelError, w.hasGTIDs()},
		{"REVOKE UPDATE ON quiesce_marker FROM " + w.user(), "must write table quiesce_marker", mysql.LevelError, w.hasGTIDs()},
	} {
		if c.absent {
			continue
		}
		if c.spoil != "" {
			w.exec(strings.Split(c.spoil, "; ")...)
		}
		found := w.findings(spec, c.level)
		if len(found) != 1 || !strings.Contains(found[0], c.says) {
			t.Fatalf("after %s: %q", c.spoil, found)
		}
		w.mend(found[0])
		if again := w.findings(spec, c.level); len(again) > 0 {
			t.Fatalf("after the remedy of %q: %q", found[0], again)
		}
	}
}

func TestCheck_NamesWhatIsWrongWithTheTableOrTheAccount(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "CREATE TABLE heap (id INT)")
	if found := w.findings(specOf("heap"), mysql.LevelError); len(found) != 1 || !strings.Contains(found[0], "ADD PRIMARY KEY") {
		t.Errorf("without a primary key: %q", found)
	}
	if w.mariaDB {
		w.exec("CREATE TABLE packed (id INT PRIMARY KEY, t TEXT COMPRESSED)")
		if found := w.findings(specOf("packed"), mysql.LevelError); len(found) != 1 || !strings.Contains(found[0], "MODIFY `t` text,") {
			t.Errorf("with a compressed column: %q", found)
		}
		w.exec(itemsTable)
		if found := w.findings(embedding("items", "packed", "id"), mysql.LevelError); len(found) != 1 || !strings.Contains(found[0], "`packed` MODIFY") {
			t.Errorf("with a compressed column in an embedded table: %q", found)
		}
		w.follow("packed")
		w.exec("INSERT INTO packed VALUES (1, 'a')")
		w.expect("", "packed", "cannot be decoded")
	}
	w.connect(w.dsn.Addr, func(c *mysql.Config) { c.DSN = strings.Replace(c.DSN, password, "wrong-secret", 1) })
	if found := w.findings(specOf("heap"), mysql.LevelError); len(found) != 1 || !strings.Contains(found[0], "CREATE USER") || strings.Contains(found[0], "wrong-secret") {
		t.Errorf("with a wrong password: %q", found)
	}
}

func TestCheck_WarnsOnlyOfCascadesThatCannotBeFollowed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, shopsTable, offersTable, "CREATE TABLE years (y YEAR PRIMARY KEY)",
		"CREATE TABLE sales (id INT PRIMARY KEY, y YEAR, FOREIGN KEY (y) REFERENCES years (y) ON DELETE CASCADE)",
		"INSERT INTO years VALUES (2020)", "INSERT INTO sales VALUES (1, 2020)")
	w.skipIfCascadesAreLogged()
	if found := w.findings(specOf("offers"), mysql.LevelWarning); len(found) > 0 {
		t.Errorf("with an ordinary foreign key: %q", found)
	}
	if found := w.findings(embedding("items", "sales", "id"), mysql.LevelWarning); len(found) != 1 || !strings.Contains(found[0], "years.y has type year") {
		t.Errorf("with a foreign key of type YEAR in an embedded table: %q", found)
	}
	w.follow("sales")
	w.exec("DELETE FROM years")
	w.expect("", "sales", "cannot be read")
}

func TestFault_SaysWhatStopsCaptureUntilItIsMended(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, own := ownWorld(t, itemsTable)
	w.follow("items")
	w.exec("SET GLOBAL binlog_format = STATEMENT")
	next := w.awaitFault("items", "binlog_format is STATEMENT")
	w.exec("INSERT INTO items VALUES (1, 0)")
	w.mend(": " + next)
	w.expect("", "items", "logged as a statement")

	own.StopMySQL()
	own.StartMySQLWith("--binlog-ignore-db=" + w.dsn.DBName)
	w.awaitFault("items", "out of its binary log")
	if at := w.position(); at != "" {
		t.Errorf("changes are not logged, and yet the position %s counts", at)
	}
}

// MySQL 8.4 answers some unknown names with another error than a wrong password.
func TestCheck_EveryUnknownUserIsRefused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	for i := range 30 {
		w.connect(w.dsn.Addr, func(c *mysql.Config) { c.DSN = strings.Replace(c.DSN, w.user(), fmt.Sprint("mistyped", i), 1) })
		if found := fmt.Sprint(w.server.Check(t.Context(), mapping.Spec{})); !strings.Contains(found, "the server refuses the binlog account") {
			t.Errorf("the check of user %d finds %s", i, found)
		}
	}
}

func TestCheck_FirstOneKeepsItsConnections(t *testing.T) {
	t.Parallel()
	w, _ := ownWorld(t, itemsTable)
	w.exec("SET GLOBAL log_output = 'TABLE'", "TRUNCATE mysql.general_log", "SET GLOBAL general_log = ON")
	w.server.Check(t.Context(), specOf("items"))
	w.exec("SET GLOBAL general_log = OFF")

	// One is for the statements, and one for the trial of the stream.
	if logins := w.ask("SELECT COUNT(*) FROM mysql.general_log WHERE command_type = 'Connect' AND argument LIKE '" + w.user() + "@%'"); logins != "2" {
		t.Errorf("got %s logins of the binlog account, want 2", logins)
	}
}
