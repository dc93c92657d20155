package client

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// ErrCutOff means that the drain has ended a running transaction or statement because its time was over. A transaction
// is rolled back. A statement outside a transaction may have been applied.
var ErrCutOff = errors.New("client: ended by the drain")

// DB is a connection pool that stops with its instance. It embeds a [sql.DB], which you can pass to any library: the
// drain controls each connection below it.
//
// Open transactions, and statements outside transactions, are counted and reported (transactions_open,
// statements_open). Nothing is refused before phase transactions, so that admitted requests and background work can
// still begin transactions. From then on, open transactions continue, and new work gets ErrStopping unless a
// task ([App.On], [App.Flush]) is running. So a task can use the pool with any context, or with none. After three quarters of the
// phase, open transactions are rolled back and running statements canceled, with ErrCutOff. Phase close closes the pool
// when no connection is in use. If the drain is undone, the pool opens again.
type DB struct {
	*sql.DB
	watch *dbWatch
}

var sourceName = regexp.MustCompile(api.Slug)

// OpenDB replaces [sql.OpenDB]. source is the server's name in the configuration of the cluster. The cluster gets the
// ids of the connections, so that it can find the transactions that this instance leaves open. With an empty source
// nothing is reported; use that for servers without CONNECTION_ID().
//
// Pass the field DB to any function that takes a *sql.DB, such as sqlx.NewDb(db.DB, "mysql") or, for GORM,
// mysql.New(mysql.Config{Conn: db.DB}).
//
// The drain closes the pool. You can also close it after Run.
func (a *App) OpenDB(connector driver.Connector, source string) (*DB, error) {
	if source != "" && !sourceName.MatchString(source) {
		return nil, fmt.Errorf("%w: source %q", ErrConfig, source)
	}
	w := &dbWatch{name: source, source: source, log: a.log, tasks: &a.tasks, gate: a.gate}
	if source == "" {
		w.name = "without a source"
	}
	wrapped := &dbConnector{inner: connector, watch: w}
	pool := sql.OpenDB(wrapped)
	wrapped.onClose = func() { a.gate.databases.removeOpened(pool) }
	err := a.drainPool(w.name, func(ctx context.Context) error { return w.awaitTransactions(ctx) },
		func(ctx context.Context) error { return w.end(ctx, pool) }, Undo(w.reopen))
	if err != nil {
		return nil, errors.Join(err, pool.Close())
	}
	a.gate.databases.add(a, w.transactions.Load, w.statements.Load)
	a.gate.databases.addOpened(pool)
	if source != "" {
		a.addConnections(func() []api.SourceConnections { return []api.SourceConnections{w.report()} })
		a.cutOff.add(w.reportCutOff)
	}
	return &DB{DB: pool, watch: w}, nil
}

// OpenDSN replaces [sql.Open]. driverName is the name under which the driver was registered.
func (a *App) OpenDSN(driverName, dsn, source string) (*DB, error) {
	pool, err := sql.Open(driverName, dsn)
	if err != nil {
		return nil, err
	}
	d := pool.Driver()
	if err := pool.Close(); err != nil {
		return nil, err
	}
	if c, ok := d.(driver.DriverContext); ok {
		connector, err := c.OpenConnector(dsn)
		if err != nil {
			return nil, err
		}
		return a.OpenDB(connector, source)
	}
	return a.OpenDB(dsnConnector{d, dsn}, source)
}

// dsnConnector is a connector for a driver that has none, as in sql.Open.
type dsnConnector struct {
	driver driver.Driver
	dsn    string
}

func (c dsnConnector) Connect(context.Context) (driver.Conn, error) { return c.driver.Open(c.dsn) }
func (c dsnConnector) Driver() driver.Driver                        { return c.driver }

// ManageDB closes a pool that other code has opened when the instance stops. Phases transactions and close wait until
// none of its connections is in use; then it is closed. ManageDB cannot refuse or cancel work of the pool, and reports
// no connections. The name is for the log.
func (a *App) ManageDB(pool *sql.DB, name string) error {
	inUse := func() int64 { return int64(pool.Stats().InUse) }
	err := a.drainPool(name, func(ctx context.Context) error {
		if n := poll(ctx, inUse); n > 0 {
			return fmt.Errorf("database %s: %d connections in use", name, n)
		}
		return nil
	}, func(ctx context.Context) error { return endPool(ctx, name, pool) })
	if err == nil {
		a.gate.databases.add(a, func() int64 { return 0 }, inUse)
	}
	return err
}

func (a *App) drainPool(name string, drain, end func(context.Context) error, opts ...TaskOption) error {
	// Requests and background work have ended by now. A connection that is still in use may never be returned.
	ofPool := func(t *task) { t.ofPool = true }
	opts = append(opts, ofPool)
	if err := a.On(PhaseTransactions, "database "+name, drain, opts...); err != nil {
		return err
	}
	return a.On(PhaseClose, "database "+name, end, After(TaskServers), ofPool)
}

// databases has the pools of one instance.
type databases struct {
	mu           sync.Mutex
	transactions []func() int64
	statements   []func() int64
	opened       []*sql.DB // by OpenDB
	closedWaits  int64     // for connections of the pools that were closed
}

// add adds a pool to the counters, which are read under a lock of their own.
func (d *databases) add(a *App, transactions, statements func() int64) {
	d.mu.Lock()
	d.transactions = append(d.transactions, transactions)
	d.statements = append(d.statements, statements)
	first := len(d.statements) == 1
	d.mu.Unlock()
	if first {
		a.Counter("transactions_open", func() uint64 { return d.sum(&d.transactions) })
		a.Counter("statements_open", func() uint64 { return d.sum(&d.statements) })
	}
}

func (d *databases) sum(of *[]func() int64) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	var n int64
	for _, read := range *of {
		n += read()
	}
	return uint64(max(n, 0))
}

// TxOption configures Tx and InTx.
type TxOption func(*txOptions)

type txOptions struct {
	sql   sql.TxOptions
	again func(error) bool

	prepareTTL time.Duration // of InTx; 0 for the cluster's default
}

// TxWith sets the isolation level, or makes the transaction read-only.
func TxWith(o sql.TxOptions) TxOption { return func(t *txOptions) { t.sql = o } }

// RetryOnce makes Tx repeat the work once if again returns true for its error. Use it for deadlocks, after which MySQL
// has rolled back the transaction:
//
//	client.RetryOnce(func(err error) bool {
//		var refused *mysql.MySQLError
//		return errors.As(err, &refused) && refused.Number == 1213
//	})
//
// Work must be safe to repeat.
func RetryOnce(again func(error) bool) TxOption { return func(t *txOptions) { t.again = again } }

// Tx begins a transaction, calls work, and commits. If work returns an error or panics, or ctx ends, Tx rolls back. If
// the error is not from work or ctx, and not ErrStopping or ErrCutOff, it may come from the commit: then the
// transaction may have been committed.
func (db *DB) Tx(ctx context.Context, work func(tx *sql.Tx) error, opts ...TxOption) error {
	var o txOptions
	for _, opt := range opts {
		opt(&o)
	}
	err := db.tx(ctx, work, &o.sql)
	if err != nil && o.again != nil && o.again(err) && ctx.Err() == nil {
		err = db.tx(ctx, work, &o.sql)
	}
	return err
}

func (db *DB) tx(ctx context.Context, work func(tx *sql.Tx) error, opts *sql.TxOptions) error {
	tx, err := db.BeginTx(ctx, opts)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit; if it fails, the end of the connection rolls back
	if err := work(tx); err != nil {
		return err
	}
	err = tx.Commit()
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil { // the pool has rolled it back meanwhile
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}
