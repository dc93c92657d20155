package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/internal/statement"
)

// dbConnector opens the connections of a pool, and wraps each so that the drain can control it. Everything else is the
// driver's.
type dbConnector struct {
	inner driver.Connector
	watch *dbWatch

	onClose func() // may be nil
}

func (k *dbConnector) Driver() driver.Driver { return k.inner.Driver() }

// Close is called by sql.DB.Close.
func (k *dbConnector) Close() error {
	if k.onClose != nil {
		k.onClose()
	}
	if c, ok := k.inner.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Connect reads the id of each connection once, so that no later statement has to.
func (k *dbConnector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := k.inner.Connect(ctx)
	if err != nil {
		statement.TraceOf(ctx).NoteError(err)
		return nil, err
	}
	c := &dbConn{inner: inner, watch: k.watch, turn: make(chan struct{}, 1), cut: newEnding(), takenAt: time.Now()}
	if k.watch.source != "" {
		if c.id, c.issuer, err = k.watch.identify(ctx, inner); ctx.Err() != nil {
			return nil, errors.Join(context.Cause(ctx), inner.Close())
		}
		if err != nil && k.watch.nameless.next(overdueEvery) > 0 {
			k.watch.log.Warn("cannot read a connection's id; its open transaction cannot be ended if this process dies", "source", k.watch.source, "error", err)
		}
	}
	k.watch.add(c)
	return c, nil
}

// dbConn is one connection. The pool uses it from one goroutine at a time, and the drain may interrupt it from another
// one. Only the goroutine that holds turn may call the driver.
type dbConn struct {
	inner  driver.Conn
	watch  *dbWatch
	id     uint64 // 0: unknown
	issuer string // the server that issued id, and its start
	turn   chan struct{}
	tx     *dbTx // open, or nil; guarded by turn

	plainTxBegan time.Time // of a transaction that a statement such as BEGIN has opened; guarded by turn
	takenAt      time.Time // from the pool, by its present user; guarded by turn

	busy atomic.Int32 // running statements, open results and transactions
	gone atomic.Bool  // cut off: nothing more is sent, above all no commit
	cut  *ending      // ends the contexts of running work
	shut bool         // closed; guarded by turn
	lost bool         // something failed because of the cut; guarded by turn
}

func (c *dbConn) lock()   { c.turn <- struct{}{} }
func (c *dbConn) unlock() { <-c.turn }

// Unwrap returns the driver's own connection, for users of sql.Conn.Raw.
func (c *dbConn) Unwrap() driver.Conn { return c.inner }

// dbOp is one operation of a connection, until its result is read.
type dbOp struct {
	ctx   context.Context
	conn  *dbConn
	stop  func() bool
	end   context.CancelFunc
	count *atomic.Int64 // nil inside a transaction, which is counted instead
	over  atomic.Bool
	trace *statement.Trace // of a cache's loader, or nil

	endWrite func() // see gate.noteWrite
}

// begin admits an operation, which then holds the turn. count is for work outside a transaction.
func (c *dbConn) begin(ctx context.Context, count *atomic.Int64) (*dbOp, error) {
	c.lock()
	if c.gone.Load() {
		c.unlock()
		return nil, c.watch.cutOff()
	}
	trace := statement.TraceOf(ctx)
	if err := trace.Admit(c.takenAt); err != nil {
		c.unlock()
		return nil, err
	}
	if c.tx != nil {
		count = nil
		if told, ok := ctx.Value(commitKey{}).(func(string)); ok {
			c.tx.told = told
		}
	} else if err := c.watch.enter(count); err != nil {
		c.unlock()
		return nil, err
	}
	c.busy.Add(1)
	o := &dbOp{conn: c, count: count, trace: trace}
	o.trace.AddConnections(1)
	o.ctx, o.end = context.WithCancel(ctx)
	o.stop = context.AfterFunc(c.cut.ctx, o.end)
	return o, nil
}

// finish ends the operation. It may be called twice.
func (o *dbOp) finish() {
	if o.over.Swap(true) {
		return
	}
	if o.ctx.Err() == nil {
		o.trace.AddConnections(-1)
	}
	if o.endWrite != nil {
		o.endWrite()
	}
	o.stop()
	o.end()
	o.conn.busy.Add(-1)
	if o.count != nil {
		o.count.Add(-1)
	}
}

// result returns an operation's error to the pool. If the drain has ended the operation, the error says so. Otherwise
// the pool would report the end of a context that is not the caller's, or try again after a bad connection.
func (o *dbOp) result(err error) error {
	o.trace.NoteError(err)
	if err != nil && o.conn.gone.Load() {
		o.conn.lost = true
		return o.conn.watch.cutOff()
	}
	return err
}

func (c *dbConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	inner, ok := c.inner.(driver.ExecerContext)
	if !ok {
		return nil, driver.ErrSkip
	}
	o, err := c.begin(ctx, &c.watch.statements)
	if err != nil {
		return nil, err
	}
	defer c.unlock()
	defer o.finish()
	o.announceStatement(query)
	result, err := inner.ExecContext(o.ctx, query, args)
	o.noteWrite()
	c.noteBoundary(query)
	return result, o.result(err)
}

// announceStatement tells the gate of a statement that changes data, before it runs, because it may take long.
func (o *dbOp) announceStatement(query string) {
	if !statement.Writes(query) {
		return
	}
	v := visitOf(o.ctx)
	if v == nil && o.conn.tx != nil {
		v = o.conn.tx.visit
	}
	o.endWrite = o.conn.watch.gate.noteWrite(v)
}

// noteWrite makes the operation's request pass another barrier, unless a later commit does that.
func (o *dbOp) noteWrite() {
	if v := visitOf(o.ctx); v != nil && o.conn.tx == nil {
		v.unawaited.Store(true)
	}
}

func (c *dbConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	inner, ok := c.inner.(driver.QueryerContext)
	if !ok {
		return nil, driver.ErrSkip
	}
	o, err := c.begin(ctx, &c.watch.statements)
	if err != nil {
		return nil, err
	}
	defer c.unlock()
	o.announceStatement(query)
	o.announceQuery()
	rows, err := inner.QueryContext(o.ctx, query, args)
	o.noteQuery(query, err)
	return o.rows(rows, err)
}

func (c *dbConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	c.lock()
	defer c.unlock()
	if c.gone.Load() {
		return nil, c.watch.cutOff()
	}
	if err := statement.TraceOf(ctx).Admit(c.takenAt); err != nil {
		return nil, err
	}
	stmt, err := prepare(ctx, c.inner, query)
	if err != nil {
		statement.TraceOf(ctx).NoteError(err)
		return nil, err
	}
	return &dbStmt{inner: stmt, conn: c, text: query}, nil
}

func prepare(ctx context.Context, c driver.Conn, query string) (driver.Stmt, error) {
	if p, ok := c.(driver.ConnPrepareContext); ok {
		return p.PrepareContext(ctx, query)
	}
	stmt, err := c.Prepare(query)
	if err == nil && ctx.Err() != nil {
		return nil, errors.Join(ctx.Err(), stmt.Close())
	}
	return stmt, err
}

func (c *dbConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	o, err := c.begin(ctx, &c.watch.transactions)
	if err != nil {
		return nil, err
	}
	defer c.unlock()
	tx, err := beginTx(o.ctx, c.inner, opts)
	if err != nil {
		o.finish()
		return nil, o.result(err)
	}
	c.tx = &dbTx{inner: tx, op: o, visit: visitOf(ctx), began: time.Now()} // the operation ends with the transaction, because some drivers roll back when the context ends
	return c.tx, nil
}

var errTxOptions = errors.New("client: the driver knows no isolation levels and no read-only transactions")

func beginTx(ctx context.Context, c driver.Conn, opts driver.TxOptions) (driver.Tx, error) {
	if b, ok := c.(driver.ConnBeginTx); ok {
		return b.BeginTx(ctx, opts)
	}
	if opts.Isolation != 0 || opts.ReadOnly {
		return nil, errTxOptions
	}
	tx, err := c.Begin() //nolint:staticcheck // of a driver that has nothing newer
	if err == nil && ctx.Err() != nil {
		return nil, errors.Join(ctx.Err(), tx.Rollback())
	}
	return tx, err
}

// Prepare is required by the interface. The pool prefers PrepareContext.
func (c *dbConn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

// Begin starts a transaction.
func (c *dbConn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

func (c *dbConn) Ping(ctx context.Context) error {
	p, ok := c.inner.(driver.Pinger)
	if !ok {
		return nil
	}
	c.lock()
	defer c.unlock()
	return p.Ping(ctx)
}

func (c *dbConn) ResetSession(ctx context.Context) error {
	c.lock()
	defer c.unlock()
	if c.gone.Load() {
		return driver.ErrBadConn
	}
	c.plainTxBegan = time.Time{}
	c.takenAt = time.Now()
	if r, ok := c.inner.(driver.SessionResetter); ok {
		return r.ResetSession(ctx)
	}
	return nil
}

func (c *dbConn) IsValid() bool {
	c.lock()
	defer c.unlock()
	if c.gone.Load() {
		return false
	}
	v, ok := c.inner.(driver.Validator)
	return !ok || v.IsValid()
}

func (c *dbConn) CheckNamedValue(v *driver.NamedValue) error {
	if n, ok := c.inner.(driver.NamedValueChecker); ok {
		return n.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

// Close is called by the pool when it no longer needs the connection.
func (c *dbConn) Close() error {
	c.lock()
	defer c.unlock()
	c.watch.remove(c)
	return c.closeLocked()
}

func (c *dbConn) closeLocked() error {
	if c.tx != nil {
		c.tx.op.finish()
		c.tx = nil
	}
	if c.shut {
		return nil
	}
	c.shut = true
	return c.inner.Close()
}

// breakOff ends the work of the connection: it cancels a running statement, rolls back a transaction, and closes the
// connection, so that nothing can be committed later. It waits for a running commit. It reports what it has ended.
func (c *dbConn) breakOff(ctx context.Context) (transaction, statement bool) {
	c.gone.Store(true)
	c.cut.end(c.watch.cutOff())
	select {
	case c.turn <- struct{}{}:
		defer c.unlock()
	case <-ctx.Done(): // the driver ignores its context; a later commit is refused anyway
		return false, true
	}
	transaction, statement = c.tx != nil, c.lost || c.busy.Load() > 0
	if transaction {
		c.rollback(ctx)
	}
	_ = c.closeLocked() // nobody is left who could handle an error
	return transaction, statement && !transaction
}

// rollback uses a statement if a context can limit it. If that fails, closing the connection rolls back a little later.
func (c *dbConn) rollback(ctx context.Context) {
	if e, ok := c.inner.(driver.ExecerContext); ok {
		_, _ = e.ExecContext(ctx, "ROLLBACK", nil)
		return
	}
	_ = c.tx.inner.Rollback()
}
