package mysql_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

var pricesSpec = mysql.TriggerSpec{Mapping: "m", Table: "t", PrimaryKey: []string{"id"}, Columns: []string{"price"}}

func newPrices(t *testing.T) fixture {
	f := newFixture(t)
	f.exec("CREATE TABLE t (id INT PRIMARY KEY, price INT, note INT)")
	return f
}

// as returns the fixture for a new account. DB in a grant stands for the database.
func (f fixture) as(suffix string, grants ...string) (_ fixture, account string) {
	f.Helper()
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		f.Fatal(err)
	}
	cfg.User, cfg.Passwd = suffix+strings.TrimPrefix(cfg.DBName, "q_"), "s3cret"
	account = "'" + cfg.User + "'@'%'"
	f.exec("CREATE USER " + account + " IDENTIFIED BY 's3cret'")
	f.Cleanup(func() { _, _ = f.db.Exec("DROP USER IF EXISTS " + account) })
	for _, grant := range grants {
		f.exec("GRANT " + strings.ReplaceAll(grant, "DB", cfg.DBName) + " TO " + account)
	}
	f.dsn = cfg.FormatDSN()
	return f, account
}

func TestTriggerState_NamesWhatTheTriggersMiss(t *testing.T) {
	t.Parallel()
	f := newPrices(t)
	f.apply(pricesSpec)
	outbox := openOutbox(t, f.dsn)
	state := func(change func(*mysql.TriggerSpec)) mysql.TriggerState {
		spec := pricesSpec
		change(&spec)
		found, err := triggerState(t.Context(), outbox, spec)
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	for want, change := range map[string]func(*mysql.TriggerSpec){
		"":                             func(s *mysql.TriggerSpec) { s.Columns = nil },
		"changes of column note":       func(s *mysql.TriggerSpec) { s.Columns = []string{"price", "note"} },
		"other key columns":            func(s *mysql.TriggerSpec) { s.KeyColumns = []string{"note"} },
		"only the changes of some":     func(s *mysql.TriggerSpec) { s.EveryUpdate = true },
		"its triggers are gone":        func(s *mysql.TriggerSpec) { s.Mapping = "m2" },
		"its triggers are on table t,": func(s *mysql.TriggerSpec) { s.Table = "other" },
	} {
		if got := state(change).String(); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q, want %q", got, want)
		}
	}
	f.exec("CREATE TABLE p (id INT PRIMARY KEY)", "ALTER TABLE t ADD FOREIGN KEY (note) REFERENCES p (id) ON DELETE SET NULL")
	if got := state(func(*mysql.TriggerSpec) {}).String(); !strings.Contains(got, "when table p changes") {
		t.Errorf("after a new foreign key: %q", got)
	}

	f.apply(pricesSpec)
	blind, _ := f.as("b", "SELECT ON DB.quiesce_outbox")
	outbox = openOutbox(t, blind.dsn)
	unseen := state(func(*mysql.TriggerSpec) {})
	if !unseen.Unseen {
		t.Fatalf("without a grant: %+v", unseen)
	}
	f.exec(unseen.Grant)
	if seen := state(func(*mysql.TriggerSpec) {}); seen.InPlace != 3 || seen.String()+seen.Grant != "" {
		t.Errorf("with the printed grant: %+v", seen)
	}
}

func TestStorage_ChangesWhenRowsGoWithoutATrigger(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE `a-bü語` (id INT PRIMARY KEY)", "CREATE TABLE p (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2", "CREATE TABLE p2 (id INT PRIMARY KEY)")
	outbox := openOutbox(t, f.dsn)
	of := func(table string) string {
		storage, err := outbox.Storage(t.Context())
		if err != nil || storage.Of(table) == "" {
			t.Fatalf("got %+v, %v; want an entry for the table %s", storage, err, table)
		}
		return storage.Of(table)
	}
	for _, c := range []struct {
		table, statement string
		changes          bool
	}{
		{"a-bü語", "TRUNCATE `a-bü語`", true},
		{"p", "ALTER TABLE p TRUNCATE PARTITION p1", true},
		{"p", "TRUNCATE p2", false},
		{"p2", "INSERT INTO p2 VALUES (1)", false},
	} {
		before := of(c.table)
		if f.exec(c.statement); (of(c.table) != before) != c.changes {
			t.Errorf("%s: %s was %s, and is %s", c.statement, c.table, before, of(c.table))
		}
	}
}

// With each of these accounts the server would create triggers that make the application's writes fail, or name no row.
func TestApplyTriggers_ProvesItsPrivilegesFirst(t *testing.T) {
	t.Parallel()
	for name, grants := range map[string][]string{
		"i": {"SELECT, CREATE, TRIGGER ON DB.*"},
		"s": {"INSERT, CREATE, TRIGGER ON DB.*"},
		"c": {"SELECT, INSERT, TRIGGER ON DB.*"},
		"t": {"SELECT, INSERT, CREATE ON DB.*"},
	} {
		f := newPrices(t)
		operator, _ := f.as(name, append(grants, "SUPER ON *.*")...)
		schema := operator.schema()
		plan, err := schema.PlanTriggers(t.Context(), pricesSpec)
		if err == nil {
			_, err = schema.ApplyTriggers(t.Context(), plan)
		}
		lacks, ok := errors.AsType[*mysql.PrivilegeError](err)
		if n := f.number("SELECT COUNT(*) FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = DATABASE()"); !ok || n > 0 {
			t.Fatalf("%v: %d triggers, %v", grants, n, err)
		}
		if name != "c" { // a grant needs its table
			f.exec(mysql.OutboxTables...)
		}
		f.exec(lacks.Grants...)
		operator.apply(pricesSpec)
		f.exec("INSERT INTO t VALUES (1, 1, 1)")
		f.wrote("with the printed grants", `m ["1"] - -`)
	}
}

func TestApplyTriggers_ReplacesThoseWhoseDefinerIsGone(t *testing.T) {
	t.Parallel()
	f := newPrices(t)
	operator, account := f.as("d", "ALL ON DB.*", "SUPER ON *.*")
	plan := operator.apply(pricesSpec)
	for _, want := range []int{0, 3} {
		if made, err := f.schema().ApplyTriggers(t.Context(), plan); err != nil || len(made) != want {
			t.Errorf("made %v, %v; want %d", made, err, want)
		}
		if want == 0 {
			f.exec("REVOKE ALL PRIVILEGES, GRANT OPTION FROM " + account)
		}
	}
	f.exec("DROP USER "+account, "INSERT INTO t VALUES (1, 1, 1)")
	f.wrote("after the repair", `m ["1"] - -`)
}

func TestApplyTriggers_StandsBackForAnOpenTransaction(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newPrices(t)
	f.exec(mysql.OutboxTables...)
	tx, err := f.db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	if _, err := tx.Exec("SELECT * FROM t"); err != nil {
		t.Fatal(err)
	}
	schema, said := f.schema(), ""
	schema.Waits = func(why string) { // the table is free for others now
		f.exec("INSERT INTO t VALUES (1, 1, 1)")
		said = why
		_ = tx.Rollback()
	}
	plan, err := schema.PlanTriggers(t.Context(), pricesSpec)
	if err != nil {
		t.Fatal(err)
	}
	if made, err := schema.ApplyTriggers(t.Context(), plan); err != nil || len(made) != 3 || !strings.Contains(said, "an open transaction is in the way on table t") {
		t.Errorf("made %v, %v, and said %q", made, err, said)
	}
}

func triggerState(ctx context.Context, outbox *mysql.OutboxSource, spec mysql.TriggerSpec) (mysql.TriggerState, error) {
	list, err := outbox.ListTriggers(ctx)
	if err != nil {
		return mysql.TriggerState{}, err
	}
	return outbox.Triggers(ctx, list, spec)
}
