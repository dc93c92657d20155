package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var petsSpec = mysql.TriggerSpec{Mapping: "pets", Table: "pets", PrimaryKey: []string{"id"}}

// An account with exactly the printed grants can do everything that its mapping needs. With one column or one privilege
// less it cannot, and it cannot read other columns.
func TestMappingGrants_AreEnoughAndNoMore(t *testing.T) {
	t.Parallel()
	f := newOutbox(t)
	f.exec("CREATE TABLE people (id INT PRIMARY KEY, code VARCHAR(20) COLLATE utf8mb4_bin NOT NULL UNIQUE, name VARCHAR(20), shown INT, secret VARCHAR(20))",
		"INSERT INTO people VALUES (1, 'a', 'Ann', 1, 'x'), (2, 'b', 'Bea', 0, 'y')")
	f.exec("CREATE TABLE pets (id INT PRIMARY KEY, owner INT, FOREIGN KEY (owner) REFERENCES people (id) ON DELETE CASCADE)")
	f.apply(petsSpec)
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		t.Fatal(err)
	}
	schema, shown := cfg.DBName, mapping.Literal("1")
	spec := specOf("people", []string{"id"}, "name")
	spec.KeyColumns, spec.Key, spec.Where = []string{"code"}, "person:{code}", []mapping.Condition{{Column: "shown", Op: "=", Value: &shown}}
	columns, err := f.source.Columns(t.Context(), "people")
	if err != nil {
		t.Fatal(err)
	}
	m, err := mapping.Compile(spec, 1, columns)
	if err != nil {
		t.Fatal(err)
	}
	// attempt creates the accounts again, and uses them as deliveries, comparisons, checks and the relay do.
	user := "g" + strings.TrimPrefix(schema, "q_")
	attempt := func(change func(grant string) string) error {
		for _, account := range []string{"read", "outbox"} {
			name := "'" + user + account[:1] + "'@'%'"
			f.exec("DROP USER IF EXISTS "+name, "CREATE USER "+name+" IDENTIFIED BY 's3cret'")
			for _, grant := range mysql.MappingGrants(schema, false, m, true) {
				if grant = change(grant); strings.Contains(grant, "'quiesce_"+account+"'@") {
					f.exec(strings.ReplaceAll(grant, "'quiesce_"+account+"'@'%'", name))
				}
			}
		}
		cfg.Passwd, cfg.User = "s3cret", user+"r"
		source := open(t, mysql.Config{Name: "shop", DSN: cfg.FormatDSN(), QueryTimeout: 20 * time.Second})
		cfg.User = user + "o"
		return errors.Join(useSource(t.Context(), source, spec, m), useOutbox(t.Context(), f, openOutbox(t, cfg.FormatDSN())))
	}
	t.Cleanup(func() { f.db.Exec("DROP USER '" + user + "r'@'%', '" + user + "o'@'%'") })
	if err := attempt(func(grant string) string { return grant }); err != nil {
		t.Fatalf("%v\n%s", err, strings.Join(mysql.MappingGrants(schema, false, m, true), "\n"))
	}
	for _, grant := range mysql.MappingGrants(schema, false, m, true) {
		if strings.Contains(grant, "secret") {
			t.Errorf("%s: the column is not of the mapping", grant)
		}
		privileges, _, _ := strings.Cut(strings.TrimPrefix(grant, "GRANT "), " ON ")
		if inner, ok := strings.CutPrefix(privileges, "SELECT ("); ok {
			privileges = strings.TrimSuffix(inner, ")")
		}
		list := strings.Split(privileges, ", ")
		for i, one := range list {
			less := append(append([]string(nil), list[:i]...), list[i+1:]...)
			err := attempt(func(g string) string {
				switch {
				case g != grant:
					return g
				case len(less) == 0:
					return ""
				}
				return strings.Replace(g, privileges, strings.Join(less, ", "), 1)
			})
			if err == nil {
				t.Errorf("%s: %s is not needed", grant, one)
			}
		}
	}
}

func useSource(ctx context.Context, source *mysql.Source, spec mapping.Spec, m *mapping.Mapping) error {
	found, checkErr := source.Inspect(ctx, spec)
	if checkErr == nil {
		checkErr = found.Fault()
	}
	rows, readErr := source.ReadRows(ctx, m, [][]string{{"a"}})
	if readErr == nil && len(rows) != 1 {
		readErr = fmt.Errorf("%d rows", len(rows))
	}
	_, chunkErr := source.ReadChunk(ctx, m, nil, 10)
	_, estimateErr := source.EstimateRows(ctx, m, mysql.Part{})
	_, loadErr := source.ThreadsRunning(ctx)
	return errors.Join(checkErr, readErr, chunkErr, estimateErr, loadErr)
}

func useOutbox(ctx context.Context, f outboxFixture, outbox *mysql.OutboxSource) error {
	f.exec("DELETE FROM quiesce_outbox", "DELETE FROM quiesce_fence", "INSERT INTO quiesce_outbox (mapping) VALUES ('m'), ('n')")
	batch, err := outbox.Read(ctx, 10)
	if err != nil || len(batch.Rows) != 2 {
		return errors.Join(err, errors.New("no rows"))
	}
	triggers, triggersErr := triggerState(ctx, outbox, mysql.TriggerSpec{Mapping: "none", Table: "people"})
	storage, storageErr := outbox.Storage(ctx)
	cascading, cascadingErr := triggerState(ctx, outbox, petsSpec)
	if err := errors.Join(triggersErr, storageErr, cascadingErr); err != nil || triggers.Unseen || storage.Of("people") == "" || cascading.String()+cascading.Grant != "" {
		return errors.Join(err, errors.New("it cannot see triggers, foreign keys or storage"))
	}
	_, probeErr := outbox.Probe(ctx, "c.p1")
	_, again := outbox.Probe(ctx, "c.p1")
	_, purgeErr := outbox.PurgeFences(ctx, mysql.FencePurge{Keep: func(string) int { return mysql.FenceOver }})
	return errors.Join(outbox.Refuse(ctx, []mysql.Refusal{{ID: batch.Rows[0].ID, Reason: "r"}}), outbox.Delete(ctx, []uint64{batch.Rows[1].ID}), probeErr, again, purgeErr)
}
