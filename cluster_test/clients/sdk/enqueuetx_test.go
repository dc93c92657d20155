package sdk_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

// txWorld is a dbWorld with the tables for events.
type txWorld struct{ dbWorld }

func newTxWorld(t *testing.T) txWorld {
	t.Helper()
	w := txWorld{newDBWorld(t)}
	must(t, w.cluster.PutMapping("orders"))
	must(t, client.CreateOutboxTables(t.Context(), w.plain))
	return w
}

// outbox returns the rows of the outbox table.
func (w txWorld) outbox() (rows []string) {
	w.Helper()
	found, err := w.plain.QueryContext(w.Context(), "SELECT CONCAT_WS(' ', mapping, IFNULL(pk, '-'), IFNULL(old_key, '-'), IFNULL(new_key, '-')) FROM quiesce_outbox ORDER BY id")
	must(w.T, err)
	defer found.Close()
	for found.Next() {
		var row string
		must(w.T, found.Scan(&row))
		rows = append(rows, row)
	}
	must(w.T, found.Err())
	return rows
}

func (w txWorld) nudged(n int) {
	w.Helper()
	harness.Until(w.T, fmt.Sprint(n, " nudges"), func() bool { return w.cluster.Nudges() >= n })
	if got := w.cluster.Nudges(); got != n {
		w.Errorf("%d nudges, want %d", got, n)
	}
}

func TestEnqueueTx_EventsAreThereIfTheTransactionCommits(t *testing.T) {
	pool.Parallel(t)
	w := newTxWorld(t)
	change := func(tx *sql.Tx) error {
		_, err := w.app.EnqueueTx(t.Context(), tx, quiescetest.Source, client.Change{Mapping: "orders", PK: 1},
			client.Change{Mapping: "items", OldKey: []any{"a'\"\\ü", nil}, NewKey: []any{uint64(1 << 63), "b"}})
		return err
	}
	errWork := errors.New("on purpose")
	if err := w.db.Tx(t.Context(), func(tx *sql.Tx) error { return errors.Join(change(tx), errWork) }); !errors.Is(err, errWork) {
		t.Error(err)
	}
	if rows := w.outbox(); len(rows) != 0 || w.cluster.Nudges() != 0 {
		t.Errorf("after a rollback: %q, %d nudges", rows, w.cluster.Nudges())
	}
	must(t, w.db.Tx(t.Context(), change))
	want := []string{`orders ["1"] - -`, `items - ["a'\"\\ü",null] ["9223372036854775808","b"]`}
	if rows := w.outbox(); !slices.Equal(rows, want) {
		t.Errorf("after the commit: %q", rows)
	}
	w.nudged(1)
}

func TestEnqueueTx_OthersNudgeByHandAndWithoutHarm(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	w := newTxWorld(t)
	tx, err := w.plain.BeginTx(t.Context(), nil)
	must(t, err)
	committed, err := w.app.EnqueueTx(t.Context(), tx, quiescetest.Source, order(1))
	must(t, err)
	must(t, tx.Commit())
	if n := w.cluster.Nudges(); n != 0 {
		t.Errorf("%d nudges before the word", n)
	}
	for range 3 {
		committed()
	}
	w.nudged(1)
	w.cluster.Hang()
	began := time.Now()
	tx = w.begin()
	for range 50 {
		committed, err := w.app.EnqueueTx(t.Context(), tx, quiescetest.Source, order(1))
		must(t, err)
		committed()
	}
	if took := time.Since(began); took > 25*time.Second { // a call that waited for its nudge would take a second
		t.Errorf("50 nudges without an answer took %v", took)
	}
	w.cluster.Resume()
	harness.Until(t, "the one in flight and one for all others", func() bool { return w.cluster.Nudges() >= 2 })
	w.cluster.FailNext(1, api.CodeInternal, "/v1/outbox/nudge")
	committed, err = w.app.EnqueueTx(t.Context(), tx, quiescetest.Source, order(1))
	must(t, err)
	must(t, tx.Commit())
	committed()
}

func TestEnqueueTx_RefusesEveryPoolButRecordsItsEventAndTakesAConnectionWithATransaction(t *testing.T) {
	pool.Parallel(t)
	w := newTxWorld(t)
	conn, err := w.db.Conn(t.Context())
	must(t, err)
	defer conn.Close()

	pools := []client.Execer{w.db, w.db.DB, w.plain, struct{ *sql.DB }{w.plain}, preparing{w.plain}, conn}
	for _, db := range pools {
		_, err := w.app.EnqueueTx(t.Context(), db, quiescetest.Source, order(1))
		if !errors.Is(err, client.ErrNoTransaction) || !strings.Contains(err.Error(), "call Enqueue") {
			t.Errorf("a %T gets the error %v, want one that names Enqueue", db, err)
		}
	}

	_, err = conn.ExecContext(t.Context(), "BEGIN")
	must(t, err)
	_, err = w.app.EnqueueTx(t.Context(), conn, quiescetest.Source, order(2))
	must(t, err)
	_, err = conn.ExecContext(t.Context(), "COMMIT")
	must(t, err)

	want := append(slices.Repeat([]string{`orders ["1"] - -`}, len(pools)), `orders ["2"] - -`)
	if rows := w.outbox(); !slices.Equal(rows, want) {
		t.Errorf("the outbox has %q, want %q", rows, want)
	}
}

// preparing prepares each statement, as a statement cache does.
type preparing struct {
	inner interface {
		PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
	}
}

func (p preparing) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	statement, err := p.inner.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer statement.Close()
	return statement.ExecContext(ctx, args...)
}

// routingDB is a pool that sends its statements to the present transaction, as transaction managers do.
type routingDB struct {
	*sql.DB
	tx *sql.Tx
}

func (r routingDB) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return r.tx.ExecContext(ctx, query, args...)
}

func TestEnqueueTx_TakesAWrapperOfAPoolThatUsesATransaction(t *testing.T) {
	pool.Parallel(t)
	w := newTxWorld(t)
	tx := w.begin()
	for _, wrapper := range []client.Execer{routingDB{w.db.DB, tx}, preparing{tx}} {
		_, err := w.app.EnqueueTx(t.Context(), wrapper, quiescetest.Source, order(1))
		must(t, err)
	}
	must(t, tx.Commit())
	if rows := w.outbox(); !slices.Equal(rows, []string{`orders ["1"] - -`, `orders ["1"] - -`}) {
		t.Errorf("the outbox has %q, want both events", rows)
	}
}

func TestEnqueueTx_ManyEventsAreFewStatementsAndBounded(t *testing.T) {
	pool.Parallel(t)
	w := newTxWorld(t)
	changes := make([]client.Change, 1_001) // a statement has 500 rows at most
	for i := range changes {
		changes[i] = order(i)
	}
	tx := w.begin()
	count := &countingExecer{inner: tx}
	_, err := w.app.EnqueueTx(t.Context(), count, quiescetest.Source, changes...)
	must(t, err)
	must(t, tx.Commit())
	if n := len(w.outbox()); n != len(changes) || count.statements != 3 {
		t.Errorf("%d rows in %d statements", n, count.statements)
	}
	if _, err := w.app.EnqueueTx(t.Context(), count, quiescetest.Source, make([]client.Change, 10_001)...); !errors.Is(err, client.ErrChange) {
		t.Errorf("too many: %v", err)
	}
	if _, err := w.app.EnqueueTx(t.Context(), count, "No Source", order(1)); !errors.Is(err, client.ErrConfig) {
		t.Errorf("a source that cannot be: %v", err)
	}
	if _, err := w.app.EnqueueTx(t.Context(), count, "", client.Change{}); !errors.Is(err, client.ErrChange) || count.statements != 3 {
		t.Errorf("nothing: %v", err)
	}
}

type countingExecer struct {
	inner      client.Execer
	statements int
}

func (c *countingExecer) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if strings.HasPrefix(query, "INSERT") {
		c.statements++
	}
	return c.inner.ExecContext(ctx, query, args...)
}
