package catalog

import (
	"database/sql"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// triggered is a real database with the outbox tables and the table t.
type triggered struct {
	*testing.T
	config mysql.Config
	db     *sql.DB // with one connection
	outbox *mysql.OutboxSource
}

func newTriggered(t *testing.T, dsn, columns string) triggered {
	t.Helper()
	f := triggered{T: t, config: mysql.Config{Name: "s", DSN: dsn, QueryTimeout: time.Minute}, db: services.Open(t, dsn)}
	f.db.SetMaxOpenConns(1)
	f.exec(mysql.OutboxTables...)
	f.exec("CREATE TABLE t (" + columns + ")")

	var err error
	f.outbox, err = mysql.OpenOutbox(f.config)
	f.check(err)
	t.Cleanup(func() { f.outbox.Close() })
	return f
}

func (f triggered) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f triggered) exec(statements ...string) {
	f.Helper()
	services.ExecAll(f, f.db, statements...)
}

// applyTriggers creates the triggers of the mapping m.
func (f triggered) applyTriggers(spec mapping.Spec) { f.applyTriggersOf("m", spec) }

func (f triggered) applyTriggersOf(name string, spec mapping.Spec) {
	f.Helper()
	schema, err := mysql.OpenSchema(f.config)
	f.check(err)
	defer schema.Close()

	plan, err := schema.PlanTriggers(f.Context(), mysql.TriggerSpecOf(name, spec))
	f.check(err)
	_, err = schema.ApplyTriggers(f.Context(), plan)
	f.check(err)
}
