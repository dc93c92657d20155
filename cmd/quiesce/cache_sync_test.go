package main

import (
	"database/sql"
	"encoding/json"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var itemsMapping = map[string]any{"GET /v1/mappings/items": api.Mapping{Name: "items", Revision: 1,
	Spec: json.RawMessage(`{"source": "main", "table": "items", "primary_key": ["id"], "columns": [{"name": "v"}], "where": [{"column": "shown", "op": "=", "value": 1}], "mode": "write_through"}`)}}

// newSchema creates a schema with the tables of a business on a real server.
func newSchema(t *testing.T) (db *sql.DB, dsn string) {
	t.Helper()
	dsn = services.Require(t).MySQLDSN
	db = services.Open(t, dsn)
	services.ExecAll(t, db, "CREATE TABLE items (id BIGINT PRIMARY KEY, v INT, shown INT DEFAULT 1, other INT)")
	return db, dsn
}

const outboxRows = "SELECT COUNT(*) FROM quiesce_outbox"

func TestSyncTables_WhatIsPrintedIsWhatAServerTakes(t *testing.T) {
	pool.Parallel(t)
	db, _ := newSchema(t)
	text, code := (*server)(nil).quiesce("source", "tables", "--database", "sh`op")
	if code != 0 || !strings.Contains(text, "GRANT SELECT, DELETE ON `sh``op`.quiesce_outbox") {
		t.Fatalf("exit code %d:\n%s", code, text)
	}
	tables, _, _ := strings.Cut(strings.TrimPrefix(text, "USE `sh``op`;\n"), "-- ")
	for _, statement := range strings.Split(strings.TrimSpace(tables), ";\n") {
		services.ExecAll(t, db, statement)
	}
	if n := services.Value[int](t, db, "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME LIKE 'quiesce%'"); n != 3 {
		t.Errorf("%d tables", n)
	}
}

func TestSyncTriggers_ApplyThenDropToTheLastTable(t *testing.T) {
	pool.Parallel(t)
	db, dsn := newSchema(t)
	s := newServer(t, itemsMapping)
	text, code := s.quiesce("source", "triggers", "items", "--apply", "--mysql", dsn)
	if code != 0 || strings.Count(text, "created quiesce_items_") != 3 || !strings.Contains(text, "TRUNCATE") {
		t.Fatalf("exit code %d:\n%s", code, text)
	}
	if text, code = s.quiesce("source", "triggers", "items", "--apply", "--mysql", dsn); code != 0 || strings.Count(text, "unchanged quiesce_items_") != 3 {
		t.Errorf("again: exit code %d:\n%s", code, text)
	}
	if n := services.Value[int](t, db, outboxRows+` WHERE pk = '"*"'`); n != 1 {
		t.Errorf("%d requests to catch up, want that of the run that created triggers", n)
	}
	services.ExecAll(t, db, "DELETE FROM quiesce_outbox", "INSERT INTO items VALUES (1, 1, 1, 1)", "UPDATE items SET other = 2", "UPDATE items SET shown = 0", "UPDATE items SET v = 2")
	if n := services.Value[int](t, db, outboxRows); n != 3 {
		t.Errorf("%d rows, want those of the insert, of the condition and of the value", n)
	}
	services.ExecAll(t, db, "CREATE TRIGGER own AFTER INSERT ON items FOR EACH ROW INSERT INTO quiesce_outbox (mapping) VALUES ('x')")
	for _, step := range []struct {
		args   []string
		say    string
		before string
	}{
		{[]string{"--drop"}, "the triggers of items are removed", ""},
		{[]string{"--drop", "--tables"}, "other triggers use them", ""},
		{[]string{"--drop", "--tables"}, "quiesce_outbox is not empty", "DROP TRIGGER own"},
		{[]string{"--drop", "--tables"}, "outbox tables are removed", "DELETE FROM quiesce_outbox"},
	} {
		if step.before != "" {
			services.ExecAll(t, db, step.before)
		}
		text, code := s.quiesce(append([]string{"source", "triggers", "items", "--mysql", dsn}, step.args...)...)
		if code != 0 || !strings.Contains(text, step.say) {
			t.Errorf("exit code %d, want %q:\n%s", code, step.say, text)
		}
	}
	if n := services.Value[int](t, db, "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()"); n != 1 {
		t.Errorf("%d tables are left, want the application's own", n)
	}
}

// The printed text is for the server's own command-line client, with any session settings.
func TestSyncTriggers_PrintedTextWorksInTheServersClient(t *testing.T) {
	pool.Parallel(t)
	db, dsn := newSchema(t)
	s := newServer(t, itemsMapping)
	tables, code := s.quiesce("source", "tables")
	if code != 0 {
		t.Fatal(tables)
	}
	tables, _, _ = strings.Cut(tables, "-- ")
	text, code := s.quiesce("source", "triggers", "items", "--mysql", dsn)
	if code != 0 {
		t.Fatalf("exit code %d:\n%s", code, text)
	}
	if n := services.Value[int](t, db, "SELECT COUNT(*) FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = DATABASE()"); n != 0 {
		t.Fatalf("printing made %d triggers", n)
	}
	feed(t, dsn, "SET sql_mode = 'ANSI_QUOTES';\n"+tables+text)
	services.ExecAll(t, db, "INSERT INTO items VALUES (1, 1, 1, 1)")
	if n := services.Value[int](t, db, outboxRows+` WHERE mapping = 'items' AND JSON_EXTRACT(pk, '$[0]') = '1'`); n != 1 {
		t.Errorf("%d rows", n)
	}
}

// feed sends a text to the command-line client of the server.
func feed(t *testing.T, dsn, text string) {
	t.Helper()
	cfg, err := driver.ParseDSN(dsn)
	if err != nil {
		t.Fatal(err)
	}
	services.RunTool(t, dsn, text, services.Client(t), "--default-character-set=latin1", cfg.DBName)
}

func TestSyncTriggers_MistakesAreToldWithoutTheDSN(t *testing.T) {
	pool.Parallel(t)
	s := newServer(t, itemsMapping)
	for _, c := range []struct {
		args []string
		code int
		say  string
	}{
		{[]string{"items", "--apply", "--drop", "--mysql", "x"}, exitUsage, "cannot be used together"},
		{[]string{"items", "--tables", "--mysql", "x"}, exitUsage, "--drop"},
		{[]string{"items", "--mysql", "u:s3cret@nowhere"}, exitUsage, "DSN"},
		{[]string{"items", "--mysql", "u:s3cret@tcp(127.0.0.1:1)/shop"}, exitRefused, "unreachable"},
		{[]string{"other", "--mysql", "u:s3cret@tcp(127.0.0.1:1)/shop"}, exitRefused, "no such path"},
	} {
		text, code := s.quiesce(append([]string{"source", "triggers"}, c.args...)...)
		if code != c.code || !strings.Contains(text, c.say) || strings.Contains(text, "s3cret") {
			t.Errorf("%q: exit code %d, %s", c.args, code, text)
		}
	}
}

// rdsMaster has the privileges that the master user of Amazon RDS has in every version.
const rdsMaster = `SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES,
	CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION SLAVE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW,
	CREATE ROUTINE, ALTER ROUTINE, CREATE USER, EVENT, TRIGGER`

func TestSyncTables_MasterUserOfRDSCanRunThem(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	master, err := driver.ParseDSN(services.Own(t).MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	feed(t, master.FormatDSN(), `CREATE TABLE mysql.rds_configuration (name VARCHAR(100) PRIMARY KEY, value VARCHAR(100));
		CREATE USER app; CREATE USER boss IDENTIFIED BY 'secret'; GRANT `+rdsMaster+` ON *.* TO boss WITH GRANT OPTION`)
	master.User, master.Passwd = "boss", "secret"
	script := func(flags ...string) string {
		text, code := (*server)(nil).quiesce(append([]string{"source", "tables", "--database", master.DBName, "--app", "app"}, flags...)...)
		if code != 0 {
			t.Fatal(text)
		}
		return strings.ReplaceAll(text, "<password>", "'secret'")
	}
	for range 2 {
		feed(t, master.FormatDSN(), script("--provider", "rds"))
	}
	master.User = "quiesce_binlog"
	feed(t, master.FormatDSN(), "SELECT * FROM mysql.rds_configuration")

	// Without the flag the client stops at the first grant that RDS refuses, so nothing that is needed may come later.
	_, rest, _ := strings.Cut(script(), "CONNECTION_ADMIN")
	if strings.Count(rest, ";") != 2 || !strings.Contains(rest, "GRANT SUPER") {
		t.Errorf("after the first grant that RDS refuses comes %s", rest)
	}
	text, code := (*server)(nil).quiesce("source", "tables", "--provider", "amazon")
	if code != exitUsage || !strings.Contains(text, "rds, aurora") {
		t.Errorf("with an unknown provider: exit code %d: %s", code, text)
	}
}
