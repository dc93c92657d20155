package mysql_test

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestColumns_TableThatIsBeingAlteredIsNotGone(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE busy (id INT PRIMARY KEY, v INT)")
	var done atomic.Bool
	var reader sync.WaitGroup
	reader.Go(func() {
		for !done.Load() {
			columns, err := f.source.Columns(t.Context(), "busy")
			if errors.Is(err, mysql.ErrLocked) { // a slow ALTER outlasts the attempts, and callers ask again after this error
				continue
			}
			if err != nil || len(columns) != 2 || columns[0].KeyPart != 1 {
				t.Errorf("the columns are %v: %v", columns, err)
				return
			}
		}
	})
	defer reader.Wait()
	defer done.Store(true)
	for range 100 {
		f.exec("ALTER TABLE busy FORCE")
	}
}

// MariaDB opens the tables of all databases for a query of information_schema, unless the query compares the right column with a constant.
func TestDescribe_MigrationInAnotherDatabaseIsNoObstacle(t *testing.T) {
	t.Parallel()
	f := fixtureOn(t, services.Own(t).MySQLDSN)
	f.exec("CREATE TABLE users (id INT PRIMARY KEY)",
		"CREATE TABLE t (id INT PRIMARY KEY, u INT, `o``dd` JSON, note LONGTEXT, FOREIGN KEY (u) REFERENCES users (id) ON DELETE CASCADE)")
	f.beginMigrationElsewhere()

	columns, err := f.source.Columns(t.Context(), "t")
	if err != nil || len(columns) != 4 || columns[2].Kind != mapping.KindJSON || columns[3].Kind != mapping.KindText {
		t.Errorf("got the columns %v and the error %v, want four, of which only the third is JSON", columns, err)
	}

	spec := mysql.TriggerSpec{Mapping: "m", Table: "t", PrimaryKey: []string{"id"}}
	f.apply(spec)
	state, err := triggerState(t.Context(), openOutbox(t, f.dsn), spec)
	if err != nil || state.InPlace != 3 {
		t.Errorf("got the state %+v and the error %v, want three triggers in place", state, err)
	}
}

func TestDescribe_LockedTableIsNotGoneOnAServerThatKeepsNoWarnings(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := fixtureOn(t, services.Own(t).MySQLDSN)
	f.exec("SET GLOBAL max_error_count = 0")
	f.beginMigrationElsewhere()
	source := open(t, mysql.Config{Name: "other", DSN: f.dsn[:strings.LastIndex(f.dsn, "/")] + "/other_team", QueryTimeout: 20 * time.Second})

	// Concurrent callers share a statement, and one that is alone has its own. MySQL can describe a locked table.
	for _, callers := range []int{1, 8} {
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				if columns, err := source.Columns(t.Context(), "a"); len(columns) != 1 && !errors.Is(err, mysql.ErrLocked) {
					t.Errorf("with %d callers, got the columns %v and the error %v, want the column or ErrLocked", callers, columns, err)
				}
			})
		}
		all.Wait()
	}
}

// beginMigrationElsewhere has DDL hold the exclusive lock of a table in another database, until the test ends.
func (f fixture) beginMigrationElsewhere() {
	f.Helper()
	const other = "other_team"
	f.exec("CREATE DATABASE "+other, "CREATE TABLE "+other+".a (id INT PRIMARY KEY)", "CREATE TABLE "+other+".b (id INT PRIMARY KEY)")
	f.Cleanup(func() { _, _ = f.db.Exec("DROP DATABASE " + other) })

	db := services.Open(f.T, f.dsn)
	reader, err := db.BeginTx(f.Context(), nil)
	if err != nil {
		f.Fatal(err)
	}
	if _, err := reader.Exec("SELECT * FROM " + other + ".b"); err != nil {
		f.Fatal(err)
	}

	// The statement locks a, and then waits for the reader of b.
	var migration sync.WaitGroup
	migration.Go(func() { _, _ = db.Exec("DROP TABLE " + other + ".a, " + other + ".b") })
	f.Cleanup(migration.Wait)
	harness.Until(f.T, "the migration waits", func() bool {
		return f.number("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE '%metadata lock' AND INFO LIKE 'DROP TABLE "+other+".%'") > 0
	})
}
