package sdk_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

const (
	dbConnectionsMax = 12
	errDeadlock      = 1213
)

// dbWorld has an instance with a cluster and a watched pool. The plain pool shows what the watched one has done.
type dbWorld struct {
	*testing.T
	cluster *quiescetest.Cluster
	app     *client.App
	db      *client.DB
	plain   *sql.DB
	dsn     string
}

func newDBWorld(t *testing.T, opts ...client.Option) dbWorld {
	t.Helper()
	cluster := start(t)
	w := dbWorld{T: t, cluster: cluster, app: join(t, cluster, opts...), dsn: services.Require(t).MySQLDSN}
	w.plain = sql.OpenDB(mysqlConnector(t, w.dsn))
	w.plain.SetMaxOpenConns(4)
	t.Cleanup(func() { _ = w.plain.Close() })
	var err error
	w.db, err = w.app.OpenDB(mysqlConnector(t, w.dsn), quiescetest.Source)
	must(t, err)
	w.db.SetMaxOpenConns(dbConnectionsMax)
	t.Cleanup(func() { _ = w.db.Close() })
	w.exec(w.plain, "CREATE TABLE t (id BIGINT PRIMARY KEY, v VARCHAR(64)) ENGINE=InnoDB")
	return w
}

// serve runs the instance and returns its id.
func (w dbWorld) serve() (id string, code <-chan int) {
	w.Helper()
	code = run(w.app)
	harness.Until(w.T, "ready", func() bool { return w.cluster.Instances()[0].State == api.StateReady })
	return w.cluster.Instances()[0].ID, code
}

func mysqlConnector(t *testing.T, dsn string) driver.Connector {
	t.Helper()
	config, err := mysql.ParseDSN(dsn)
	if err != nil {
		t.Fatal(err)
	}
	config.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		t.Fatal(err)
	}
	return connector
}

type execer interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

func (w dbWorld) exec(on execer, statement string, args ...any) {
	w.Helper()
	services.Exec(w, on, statement, args...)
}

// rows returns the number of rows that other connections see.
func (w dbWorld) rows(where string, args ...any) int {
	w.Helper()
	return services.Value[int](w, w.plain, "SELECT COUNT(*) FROM t WHERE "+where, args...)
}

func (w dbWorld) begin() *sql.Tx {
	w.Helper()
	tx, err := w.db.BeginTx(w.Context(), nil)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

// expect checks the numbers of open transactions and statements.
func (w dbWorld) expect(transactions, statements uint64) {
	w.Helper()
	if t, s := counter(w.T, w.app, "transactions_open"), counter(w.T, w.app, "statements_open"); t != transactions || s != statements {
		w.Errorf("%d transactions and %d statements are counted, not %d and %d", t, s, transactions, statements)
	}
}

func (w dbWorld) idle() bool {
	return counter(w.T, w.app, "transactions_open")+counter(w.T, w.app, "statements_open") == 0 && w.db.Stats().InUse == 0
}

// reported returns the ids of the connections in the last report to the cluster.
func (w dbWorld) reported() []uint64 {
	w.Helper()
	all := keepalives(w.T, w.cluster, w.cluster.Instances()[0].ID)
	if len(all) == 0 || len(all[len(all)-1].Connections) != 1 {
		return nil
	}
	return all[len(all)-1].Connections[0].IDs
}

func TestDB_CountsWhatIsOpenUntilItsAnswerIsRead(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t)
	w.exec(w.db, "INSERT INTO t VALUES (1, 'a'), (2, 'b')")
	w.expect(0, 0)
	read, err := w.db.QueryContext(t.Context(), "SELECT id FROM t")
	if err != nil || !read.Next() {
		t.Fatal(err)
	}
	w.expect(0, 1)
	tx := w.begin()
	w.expect(1, 1)
	inside, err := tx.QueryContext(t.Context(), "SELECT id FROM t")
	if err != nil {
		t.Fatal(err)
	}
	w.expect(1, 1) // a statement in a transaction is not counted separately
	if err := errors.Join(inside.Close(), read.Close()); err != nil {
		t.Error(err)
	}
	prepared, err := w.db.PrepareContext(t.Context(), "SELECT v FROM t WHERE id = ?")
	if err != nil {
		t.Fatal(err)
	}
	defer prepared.Close()
	w.expect(1, 0)
	again, err := prepared.QueryContext(t.Context(), 1)
	if err != nil || !again.Next() {
		t.Fatal(err)
	}
	w.expect(1, 1)
	_ = again.Close()
	if err := tx.Commit(); err != nil {
		t.Error(err)
	}
	w.expect(0, 0)
}

// answers runs queries, and returns everything that a program can see of their results.
func answers(t *testing.T, db *sql.DB) (seen []string) {
	t.Helper()
	ctx := t.Context()
	see := func(what string, values ...any) { seen = append(seen, fmt.Sprintf("%s: %+v", what, values)) }
	query := func(what, text string, args ...any) {
		rows, err := db.QueryContext(ctx, text, args...)
		if err != nil {
			var refused *mysql.MySQLError
			see(what, errors.As(err, &refused), err)
			return
		}
		defer rows.Close()
		for more := true; more; more = rows.NextResultSet() {
			types, err := rows.ColumnTypes()
			for _, c := range types {
				length, sized := c.Length()
				nullable, told := c.Nullable()
				precision, scale, decimal := c.DecimalSize()
				see(what, c.Name(), c.DatabaseTypeName(), c.ScanType(), length, sized, nullable, told, precision, scale, decimal, err)
			}
			for rows.Next() {
				row, into := make([]any, len(types)), make([]any, len(types))
				for i := range row {
					into[i] = &row[i]
				}
				see(what, rows.Scan(into...), fmt.Sprintf("%#v", row))
			}
			see(what, rows.Err())
		}
	}
	query("text", "SELECT 1 a, -2.50 b, NULL c, 'ä' d, CAST('x' AS BINARY) e, 18446744073709551615 f, TIMESTAMP '2026-01-02 03:04:05' g")
	query("binary", "SELECT ? a, ? b, ? c, ? d", uint64(1<<63+1), []byte{0, 255}, nil, sql.NullString{String: "s", Valid: true})
	query("named", "SELECT ?", sql.Named("x", 1))
	query("syntax", "SELEKT 1")
	query("no such argument", "SELECT ?", struct{}{})
	query("too many", "SELECT ?", 1, 2)
	query("two results", "SELECT 1; SELECT 2, 3")
	result, err := db.ExecContext(ctx, "CREATE TEMPORARY TABLE IF NOT EXISTS tt (id BIGINT AUTO_INCREMENT PRIMARY KEY, v JSON)")
	see("create", result != nil, err)
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted, ReadOnly: true})
	see("read-only", err)
	_, err = tx.ExecContext(ctx, "INSERT INTO t VALUES (99, 'x')")
	see("read-only", err, tx.Rollback(), tx.Commit())
	over, cancel := context.WithCancel(ctx)
	cancel()
	_, err = db.ExecContext(over, "SELECT 1")
	see("over", err, db.PingContext(ctx))
	return seen
}

func TestDB_IsThePoolThatTheDriverMakes(t *testing.T) {
	pool.Parallel(t)
	servers := services.Require(t)
	dsn := servers.MySQLDSN
	if strings.Contains(dsn, "?") {
		dsn += "&multiStatements=true"
	} else {
		dsn += "?multiStatements=true"
	}
	plain := sql.OpenDB(mysqlConnector(t, dsn))
	defer plain.Close()
	cluster := start(t)
	watched, err := join(t, cluster).OpenDSN("mysql", dsn, "main")
	must(t, err)
	defer watched.Close()
	for _, db := range []*sql.DB{plain, watched.DB} {
		db.SetMaxOpenConns(2)
	}
	if _, err := plain.ExecContext(t.Context(), "CREATE TABLE t (id BIGINT PRIMARY KEY, v VARCHAR(64))"); err != nil {
		t.Fatal(err)
	}
	want, got := answers(t, plain), answers(t, watched.DB)
	if len(want) < 20 {
		t.Fatalf("only %d answers", len(want))
	}
	for i := range want {
		if i >= len(got) || want[i] != got[i] {
			t.Errorf("got  %v\nwant %v", got[min(i, len(got)-1)], want[i])
		}
	}
	conn, err := watched.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.Raw(func(c any) error {
		if u, ok := c.(interface{ Unwrap() driver.Conn }); !ok || fmt.Sprintf("%T", u.Unwrap()) != "*mysql.mysqlConn" {
			t.Errorf("the driver's connection cannot be reached from a %T", c)
		}
		return nil
	})
}

func TestDB_ReportsItsConnectionsForOneRoundTripEach(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t)
	var held []*sql.Conn
	var want []uint64
	for range 3 {
		conn, err := w.db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var id, questions uint64
		for range 5 {
			if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
				t.Fatal(err)
			}
		}
		for range 5 {
			w.exec(conn, "DO 1")
		}
		var name string
		if err := conn.QueryRowContext(t.Context(), "SHOW SESSION STATUS LIKE 'Questions'").Scan(&name, &questions); err != nil || questions > 13 {
			t.Errorf("%d questions for 11 of ours (%v)", questions, err)
		}
		held, want = append(held, conn), append(want, id)
	}
	slices.Sort(want)
	harness.Until(t, "all are reported", func() bool { return slices.Equal(w.reported(), want) })
	for _, conn := range held {
		_ = conn.Close()
	}
	w.db.SetMaxIdleConns(0) // closes the idle connections
	w.db.SetMaxIdleConns(2)
	harness.Until(t, "all are closed", func() bool { return w.reported() != nil && len(w.reported()) == 0 })
}

func TestDB_PhaseTransactionsWaitsForWhatIsOpenAndRefusesWhatIsNew(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t, client.Grace(client.GraceMax))
	id, code := w.serve()
	tx := w.begin()
	own := make(chan struct{})
	must(t, w.app.On(client.PhaseTransactions, "own work", func(ctx context.Context) error {
		defer close(own)
		return w.insert(ctx, 3, "the drain's own")
	}))
	flushing, release, err := holds(w.app, client.PhaseFlush)
	must(t, err)
	must(t, w.cluster.Drain(id))
	<-own
	harness.Until(t, "new work is refused", func() bool {
		_, err := w.db.ExecContext(t.Context(), "INSERT INTO t VALUES (2, 'new')")
		return errors.Is(err, client.ErrStopping)
	})
	if _, err := w.db.BeginTx(t.Context(), nil); !errors.Is(err, client.ErrStopping) {
		t.Errorf("a new transaction: %v", err)
	}
	select {
	case <-flushing:
		t.Fatal("did not wait")
	default:
	}
	w.exec(tx, "INSERT INTO t VALUES (4, 'under way')")
	if err := tx.Commit(); err != nil {
		t.Errorf("the commit of what was open: %v", err)
	}
	<-flushing
	if n := w.rows("id IN (3, 4)"); n != 2 {
		t.Errorf("%d of 2 rows are there", n)
	}
	w.expect(0, 0)
	close(release)
	if got := exitCode(t, code); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
}

func TestDB_WhatIsOpenTooLongIsRolledBackBeforeTheNextPhase(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	const limit = 8 * time.Second // a quarter of it is for the rollback, because that may take long on a busy server
	signals := make(quiescetest.Signals, 1)
	w := newDBWorld(t, client.Signals(signals), client.Grace(patient), client.PhaseLimit(client.PhaseTransactions, limit))
	w.exec(w.db, "INSERT INTO t VALUES (1, 'before')")
	idle := w.begin()
	w.exec(idle, "UPDATE t SET v = 'after' WHERE id = 1")
	w.exec(idle, "INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1000 UNION ALL SELECT i + 1 FROM n WHERE i < 1999) SELECT a.i * 1000 + b.i, '' FROM n a JOIN n b ON b.i < 1005")
	var connection uint64
	must(t, idle.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&connection))
	slow, busy := make(chan error, 1), w.begin()
	go func() {
		_, err := busy.ExecContext(t.Context(), "INSERT INTO t SELECT 2, SLEEP(60)")
		slow <- err
	}()
	alone := make(chan error, 1)
	go func() {
		_, err := w.db.ExecContext(t.Context(), "DO SLEEP(60)")
		alone <- err
	}()
	reading, err := w.db.QueryContext(t.Context(), "SELECT 1 UNION SELECT 2")
	if err != nil || !reading.Next() {
		t.Fatal(err)
	}
	defer reading.Close()
	harness.Until(t, "all are under way", func() bool {
		return counter(t, w.app, "transactions_open") == 2 && counter(t, w.app, "statements_open") == 2
	})
	late, began := harness.Lateness(t), time.Time{}
	settled := make(chan struct{})
	must(t, w.app.On(client.PhaseTransactions, "clock", func(context.Context) error { began = time.Now(); return nil }))
	must(t, w.app.On(client.PhaseFlush, "looks around", func(ctx context.Context) error {
		defer close(settled)
		if took := time.Since(began); took > limit+time.Second+late() {
			t.Errorf("took %v", took)
		}
		var v string
		if err := w.plain.QueryRowContext(ctx, "SELECT v FROM t WHERE id = 1 FOR UPDATE NOWAIT").Scan(&v); err != nil || v != "before" {
			t.Errorf("%q, and the row may be locked still: %v", v, err)
		}
		harness.Until(t, "the connection is reported: the server may not know yet that it has ended", func() bool {
			return slices.Contains(w.reported(), connection)
		})
		for _, id := range w.reported() { // as the cluster's leader does; otherwise the server checks only every 5 s whether the client of a SLEEP has left
			_, _ = w.plain.ExecContext(ctx, fmt.Sprintf("KILL CONNECTION %d", id))
		}
		return nil
	}))
	id, code := w.serve()
	signals.SendSIGTERM()
	<-settled
	for what, err := range map[string]error{"in a transaction": <-slow, "alone": <-alone, "commit": idle.Commit(), "commit after a failure": busy.Commit()} {
		if !errors.Is(err, client.ErrCutOff) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := reading.Scan(new(int)); !errors.Is(err, client.ErrCutOff) {
		t.Errorf("scanning a row of a closed connection: got %v, want ErrCutOff", err)
	}
	_ = reading.Close()
	if got := exitCode(t, code); got != client.ExitLeftovers {
		t.Errorf("exit code %d", got)
	}
	if notes := fmt.Sprint(lastLeftovers(t, w.cluster, id).Notes); !strings.Contains(notes, "2 transactions rolled back, 2 statements cancelled") {
		t.Errorf("reported %s", notes)
	}
	if w.rows("v = 'before'") != 1 || w.rows("id > 1") != 0 {
		t.Error("something was committed after all")
	}
	harness.Until(t, "nothing is open", w.idle)
}

func TestDB_DrainThatIsUndoneLeavesOpenTransactionsAlone(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t, client.Grace(client.GraceMax))
	id, _ := w.serve()
	tx := w.begin()
	w.exec(tx, "INSERT INTO t VALUES (1, 'undone')")
	settling, _, err := holds(w.app, client.PhaseTransactions)
	must(t, err)
	must(t, w.cluster.Drain(id))
	<-settling
	must(t, w.cluster.Undo(id))
	harness.Until(t, "it serves again", func() bool { return serving(w.app) })
	if err := tx.Commit(); err != nil || w.rows("v = 'undone'") != 1 {
		t.Errorf("the commit of what was open: %v", err)
	}
	w.exec(w.db, "INSERT INTO t VALUES (2, 'undone')")
}

// The drain cuts off transactions while they commit. Each acknowledged commit must be there, and each refused one must
// not.
func TestDB_CommitThatRacesWithTheCutTellsTheTruth(t *testing.T) {
	t.Parallel()
	const rounds, at, limit = 12, dbConnectionsMax, 200 * time.Millisecond
	w := newDBWorld(t, client.Grace(patient), client.LameDuck(0), client.PhaseLimit(client.PhaseTransactions, limit))
	id, _ := w.serve()
	settling, flushing := make(chan time.Time, 1), make(chan struct{})
	must(t, w.app.On(client.PhaseTransactions, "clock", func(context.Context) error { settling <- time.Now(); return nil }))
	must(t, w.app.On(client.PhaseFlush, "until undone", func(ctx context.Context) error {
		flushing <- struct{}{}
		<-ctx.Done()
		return nil
	}))
	var committed, refused int
	for round := range rounds {
		open := make([]*sql.Tx, at)
		for i := range open {
			open[i] = w.begin()
			w.exec(open[i], "INSERT INTO t VALUES (?, 'race')", round*at+i)
		}
		must(t, w.cluster.Drain(id))
		began := <-settling // the drain cuts off work when a quarter of the phase is left
		outcomes := make([]error, at)
		var all sync.WaitGroup
		for i, tx := range open {
			all.Go(func() {
				<-time.After(time.Until(began.Add(limit * 3 / 2 * time.Duration(i) / at)))
				outcomes[i] = tx.Commit()
				_ = tx.Rollback()
			})
		}
		<-flushing
		all.Wait()
		for i, err := range outcomes {
			there := w.rows("id = ?", round*at+i) == 1
			switch {
			case err == nil && !there:
				t.Errorf("an acknowledged commit is gone")
			case errors.Is(err, client.ErrCutOff) && there:
				t.Errorf("a refused commit is there")
			case err != nil && !errors.Is(err, client.ErrCutOff):
				t.Errorf("%v", err)
			}
			if err == nil {
				committed++
			} else {
				refused++
			}
		}
		must(t, w.cluster.Undo(id))
		harness.Until(t, "it serves again", func() bool { return serving(w.app) && w.cluster.Status(id).State == api.StateReady })
	}
	t.Logf("%d committed, %d cut", committed, refused)
	if committed == 0 || refused == 0 {
		t.Errorf("%d committed, %d cut: there was no race", committed, refused)
	}
	w.expect(0, 0)
}

func TestDB_TxRollsBackOnErrorPanicAndTheEndOfItsContext(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t)
	insert := func(tx *sql.Tx, id int) { w.exec(tx, "INSERT INTO t VALUES (?, 'tx')", id) }
	wrong := errors.New("on purpose")
	if err := w.db.Tx(t.Context(), func(tx *sql.Tx) error { insert(tx, 1); return wrong }); err != wrong {
		t.Errorf("error: %v", err)
	}
	func() {
		defer func() {
			if recover() == nil {
				t.Error("the panic was swallowed")
			}
		}()
		_ = w.db.Tx(t.Context(), func(tx *sql.Tx) error { insert(tx, 2); panic("on purpose") })
	}()
	ctx, cancel := context.WithCancel(t.Context())
	if err := w.db.Tx(ctx, func(tx *sql.Tx) error { insert(tx, 3); cancel(); return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("end of the context: %v", err)
	}
	if err := w.db.Tx(t.Context(), func(tx *sql.Tx) error { insert(tx, 4); return nil }); err != nil {
		t.Errorf("success: %v", err)
	}
	harness.Until(t, "all have ended", w.idle)
	if n := w.rows("id < 4"); n != 0 || w.rows("id = 4") != 1 {
		t.Errorf("%d of 3 that failed are there", n)
	}
}

func TestDB_KilledConnectionIsCountedOutAndReplaced(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t)
	err := w.db.Tx(t.Context(), func(tx *sql.Tx) error {
		var id uint64
		if err := tx.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
			return err
		}
		w.exec(tx, "INSERT INTO t VALUES (1, 'killed')")
		w.exec(w.plain, fmt.Sprintf("KILL CONNECTION %d", id))
		_, err := tx.ExecContext(t.Context(), "INSERT INTO t VALUES (2, 'killed')")
		return err
	})
	if err == nil {
		t.Error("committed over a killed connection")
	}
	w.expect(0, 0)
	w.exec(w.db, "INSERT INTO t VALUES (3, 'next')")
	harness.Until(t, "the row is rolled back", func() bool { return w.rows("v = 'killed'") == 0 })
	harness.Until(t, "one connection is reported", func() bool { return len(w.reported()) == 1 })
}

func TestDB_ThousandAtOnceWhileTheInstanceStops(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t, client.Grace(patient))
	var all sync.WaitGroup
	var committed, refused atomic.Int64
	for i := range 1_000 {
		all.Go(func() {
			err := w.db.Tx(t.Context(), func(tx *sql.Tx) error {
				_, err := tx.ExecContext(t.Context(), "INSERT INTO t VALUES (?, 'many')", i)
				return err
			})
			switch {
			case err == nil:
				committed.Add(1)
			case errors.Is(err, client.ErrStopping), errors.Is(err, w.db.Ping()): // the latter once the pool is closed
				refused.Add(1)
			default:
				t.Error(err)
			}
		})
	}
	harness.Until(t, "some are through", func() bool { return committed.Load() > 20 })
	if got := w.app.Shutdown(t.Context()); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
	before := w.rows("v = 'many'")
	all.Wait()
	if n := w.rows("v = 'many'"); n != before || int64(n) != committed.Load() || committed.Load()+refused.Load() != 1_000 || refused.Load() == 0 {
		t.Errorf("%d rows when the drain was over, %d now, %d committed, %d refused", before, n, committed.Load(), refused.Load())
	}
	w.expect(0, 0)
}

func TestDB_RetryOnceIsForWhatTheCallerNames(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t)
	w.exec(w.db, "INSERT INTO t VALUES (1, 'a'), (2, 'b')")
	deadlock := client.RetryOnce(func(err error) bool {
		var refused *mysql.MySQLError
		return errors.As(err, &refused) && refused.Number == errDeadlock
	})
	var met sync.WaitGroup
	met.Add(2)
	var tries atomic.Int64
	var all sync.WaitGroup
	for _, order := range [][2]int{{1, 2}, {2, 1}} {
		all.Go(func() {
			first := true
			err := w.db.Tx(t.Context(), func(tx *sql.Tx) error {
				tries.Add(1)
				for i, id := range order {
					if _, err := tx.ExecContext(t.Context(), "UPDATE t SET v = CONCAT(v, '+') WHERE id = ?", id); err != nil {
						return err
					}
					if i == 0 && first {
						first = false
						met.Done()
						met.Wait()
					}
				}
				return nil
			}, deadlock)
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := tries.Load(); n != 3 || w.rows("v IN ('a++', 'b++')") != 2 {
		t.Errorf("%d tries for 2 transactions with a deadlock", n)
	}
	tries.Store(0)
	wrong := errors.New("on purpose")
	if err := w.db.Tx(t.Context(), func(*sql.Tx) error { tries.Add(1); return wrong }, deadlock); err != wrong || tries.Load() != 1 {
		t.Errorf("%v after %d tries", err, tries.Load())
	}
	always := client.RetryOnce(func(error) bool { return true })
	tries.Store(0)
	if err := w.db.Tx(t.Context(), func(*sql.Tx) error { tries.Add(1); return wrong }, always); err != wrong || tries.Load() != 2 {
		t.Errorf("%v after %d tries", err, tries.Load())
	}
}

// The control shows what sql.DB.Close does by itself: it returns at once, and an open transaction can still be
// committed.
func TestDB_CloseWaitsForWhatIsInUseAndThenCutsIt(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t, client.Grace(patient), client.PhaseLimit(client.PhaseLocks, 10*time.Second), client.PhaseLimit(client.PhaseClose, 5*time.Second),
		client.PhaseLimit(client.PhaseLeave, 10*time.Second))
	control := sql.OpenDB(mysqlConnector(t, w.dsn))
	left, err := control.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	w.exec(left, "INSERT INTO t VALUES (1, 'control')")
	if err := control.Close(); err != nil || control.Stats().InUse != 1 {
		t.Errorf("the control: %v with %d in use", err, control.Stats().InUse)
	}
	if err := left.Commit(); err != nil || w.rows("v = 'control'") != 1 {
		t.Errorf("the control does not show the mistake: %v", err)
	}

	// The drain itself begins these transactions. They are still open when the pool is closed.
	var inTime, late *sql.Tx
	must(t, w.app.On(client.PhaseLocks, "begins", func(ctx context.Context) (err error) {
		ctx = context.WithoutCancel(ctx)
		if inTime, err = w.db.BeginTx(ctx, nil); err != nil {
			return err
		}
		w.exec(inTime, "INSERT INTO t VALUES (2, 'waited for')")
		if late, err = w.db.BeginTx(ctx, nil); err != nil {
			return err
		}
		w.exec(late, "INSERT INTO t VALUES (3, 'too late')")
		return nil
	}))
	must(t, w.app.On(client.PhaseClose, "commits", func(context.Context) error {
		<-time.After(100 * time.Millisecond)
		return inTime.Commit()
	}))
	id, code := w.serve()
	must(t, w.cluster.Drain(id))
	if got := exitCode(t, code); got != client.ExitLeftovers {
		t.Errorf("exit code %d", got)
	}
	if notes := fmt.Sprint(lastLeftovers(t, w.cluster, id).Notes); !strings.Contains(notes, "closed with 1 connections in use") {
		t.Errorf("reported %s", notes)
	}
	if err := late.Commit(); !errors.Is(err, client.ErrCutOff) {
		t.Errorf("a commit after the close: %v", err)
	}
	if w.rows("v = 'waited for'") != 1 || w.rows("v = 'too late'") != 0 {
		t.Error("the wrong one is there")
	}
	if err := w.db.Close(); err != nil {
		t.Errorf("the second close: %v", err)
	}
}

func TestDB_ReapedPoolIsWaitedForAndClosed(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t, client.Grace(patient), client.PhaseLimit(client.PhaseTransactions, 8*time.Second), client.PhaseLimit(client.PhaseLeave, 10*time.Second)) // the wait for the pool has an eighth of that to report
	pool := sql.OpenDB(mysqlConnector(t, w.dsn))
	defer pool.Close()
	must(t, w.app.ManageDB(pool, "reports"))
	tx, err := pool.BeginTx(t.Context(), nil)
	must(t, err)
	must(t, w.app.On(client.PhaseFlush, "commits", func(context.Context) error { return tx.Commit() }))
	id, code := w.serve()
	must(t, w.cluster.Drain(id))
	if got := exitCode(t, code); got != client.ExitLeftovers {
		t.Errorf("exit code %d", got)
	}
	notes := lastLeftovers(t, w.cluster, id).Notes
	if len(notes) != 1 || !strings.Contains(notes[0], "database reports: 1 connections in use") {
		t.Errorf("reported %q", notes)
	}
	if err := pool.PingContext(t.Context()); err == nil {
		t.Error("the pool is open")
	}
}
