package instances

import (
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/reaper"
)

const (
	rowsAtFirst = 1_000
	doublings   = 7 // of the rows, so that the rollback takes a while
)

// An instance sends no more keepalives during a transaction that has changed many rows, and its connection stays open.
// When the transaction has been idle for long enough, the leader kills the connection, waits until the rollback has
// ended, and records it. Another transaction on the same server, by the same account, is not affected.
func TestShutdown_TransactionOfALostInstanceIsRolledBack(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Require(t)
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN})
	b := watchInstances(t, c)
	db := services.Open(t, pair.MySQLDSN)
	own, stranger := openTransaction(t, db, "own"), openTransaction(t, db, "strange")
	for range doublings {
		own.exec("INSERT INTO own (text) SELECT text FROM own")
	}
	a, err := enter(c, "silent", "silent", 12*time.Second) // long enough for the keepalive, even on a busy machine
	if err != nil {
		t.Fatal(err)
	}
	if err := sayOf(c, a.ID, "keepalive", api.KeepaliveInstance{Incarnation: a.Incarnation,
		Connections: []api.SourceConnections{{Source: "main", IDs: []uint64{own.connection}}}}); err != nil {
		t.Fatal(err)
	}
	lost, err := b.awaitOne(a.ID, "to be lost, and looked after", seenWithin+reaper.DefaultWatch().KillIdle, func(v api.Instance) bool {
		return v.State == api.StateLost && slices.ContainsFunc(v.Reaping, func(s api.ReapingStep) bool { return s.Step == "done" })
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", lost.Reaping)
	if _, err := own.conn.ExecContext(t.Context(), "COMMIT"); err == nil {
		t.Error("the transaction of the lost instance could still be committed")
	}
	stranger.exec("COMMIT")
	for table, want := range map[string]int{"own": 0, "strange": rowsAtFirst} {
		var rows int
		if err := db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM "+table).Scan(&rows); err != nil || rows != want {
			t.Errorf("%s has %d rows, %v", table, rows, err)
		}
	}
}

// transaction is an open transaction with a connection of its own.
type transaction struct {
	t          *testing.T
	conn       *sql.Conn
	connection uint64 // id at the server
}

// openTransaction creates a table, and fills it in a transaction that stays open.
func openTransaction(t *testing.T, db *sql.DB, table string) *transaction {
	t.Helper()
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	o := &transaction{t: t, conn: conn}
	o.exec("CREATE TABLE " + table + " (id BIGINT AUTO_INCREMENT PRIMARY KEY, text VARCHAR(100) NOT NULL)")
	o.exec("BEGIN")
	if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&o.connection); err != nil {
		t.Fatal(err)
	}
	statement, values := "INSERT INTO "+table+" (text) VALUES (REPEAT('x', 90))", ", (REPEAT('x', 90))"
	for range rowsAtFirst - 1 {
		statement += values
	}
	o.exec(statement)
	return o
}

func (o *transaction) exec(statement string) {
	o.t.Helper()
	services.Exec(o.t, o.conn, statement)
}
