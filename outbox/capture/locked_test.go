package capture_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// If DDL locks a table for more than a second, MariaDB answers with NULL and a warning. The table would then seem to have been
// created anew, and an adopted cache would lose all its keys.
func TestCreated_LockTimeoutIsNotTakenForAnotherTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	if !w.mariaDB {
		t.Skip("MySQL reads the time from its dictionary")
	}
	head := must(w.server.Look(t.Context()))
	gate := must(w.db.Conn(t.Context()))
	defer gate.Close()
	services.Exec(t, gate, "DO GET_LOCK('gate', 0)")
	var ddl sync.WaitGroup
	ddl.Go(func() {
		if _, err := w.db.Exec("CREATE OR REPLACE TABLE items SELECT GET_LOCK('gate', 120) AS id"); err != nil {
			t.Error(err)
		}
	})
	defer ddl.Wait()
	defer services.Exec(t, gate, "DO RELEASE_LOCK('gate')")
	harness.Until(t, "the DDL to hold its lock", func() bool {
		return w.ask("SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'") == "1"
	})

	created, err := w.server.Created(t.Context(), head, []mapping.TableName{{Table: "items"}})
	if !errors.Is(err, mysql.ErrLocked) {
		t.Errorf("the times are %q with the error %v, want ErrLocked", created, err)
	}
}
