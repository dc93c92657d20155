package client

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"
)

// Beginner begins transactions: a sql.DB, a DB of this package, or a sql.Conn.
type Beginner interface {
	BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error)
}

// InTx announces changes, calls work in a transaction, commits, and submits the events. If work returns an error or
// panics, or ctx ends, InTx rolls back and cancels the events. If the process dies, the cluster learns from the fence
// whether the transaction was committed.
//
// If the cluster is away, or does not answer within a third of the time that ctx has left, InTx writes the events into
// the outbox table instead, as EnqueueTx does.
//
// If InTx returns no error, the transaction was committed. If it returns no tokens, the cluster could not be reached,
// and delivers the events later. After ErrCommitUnknown the transaction may have
// been committed, and the cluster finds out. After any other error it was not. Work must not commit by itself. InTx
// does not repeat a deadlocked transaction unless you pass RetryOnce.
func (a *App) InTx(ctx context.Context, db Beginner, changes []Change, work func(tx *sql.Tx) error, opts ...TxOption) ([]EventToken, error) {
	return a.client.inTx(ctx, a.member.registered(), db, changes, work, opts)
}

// InTx announces events, changes their rows in a transaction, and submits them. See [App.InTx].
func (c *Client) InTx(ctx context.Context, db Beginner, changes []Change, work func(tx *sql.Tx) error, opts ...TxOption) ([]EventToken, error) {
	return c.inTx(ctx, "", db, changes, work, opts)
}

func (c *Client) inTx(ctx context.Context, instance string, db Beginner, changes []Change, work func(*sql.Tx) error, opts []TxOption) ([]EventToken, error) {
	var o txOptions
	for _, opt := range opts {
		opt(&o)
	}
	tokens, err := c.inTxOnce(ctx, instance, db, changes, work, opts)
	if err != nil && !errors.Is(err, ErrCommitUnknown) && o.again != nil && o.again(err) && ctx.Err() == nil {
		tokens, err = c.inTxOnce(ctx, instance, db, changes, work, opts)
	}
	return tokens, err
}

func (c *Client) inTxOnce(ctx context.Context, instance string, db Beginner, changes []Change, work func(*sql.Tx) error, opts []TxOption) ([]EventToken, error) {
	var o txOptions
	for _, opt := range opts {
		opt(&o)
	}
	preparing, cancel := partOf(ctx)
	defer cancel()
	p, err := c.prepare(preparing, instance, changes, opts)
	if notThere(err) && instance != "" {
		p, err = c.prepare(preparing, "", changes, opts)
	}
	if c.outlasts(err) && ctx.Err() == nil {
		return nil, transact(ctx, db, &o.sql, outboxEvents{c, changes}, work)
	}
	if err != nil {
		return nil, err
	}
	if err := transact(ctx, db, &o.sql, p, work); err != nil {
		return nil, err
	}
	telling, cancel := reportContext(ctx)
	defer cancel()
	tokens, err := p.Submit(telling)
	if err != nil {
		c.log.Warn("could not report a commit; Quiesce will detect it", "prepared", p.id, "error", err)
	}
	return tokens, nil
}

// clusterPart determines how much of a caller's time a call gets without which the caller can be served, too.
const clusterPart = 3 // time / clusterPart

// partOf returns a context that leaves most of the caller's time for other work.
func partOf(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(deadline)/clusterPart)
}

// reportContext returns the context for the report of a transaction's end, which is sent even if ctx has ended.
func reportContext(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := endFor
	if deadline, limited := ctx.Deadline(); limited {
		limit = min(limit, max(time.Until(deadline)/clusterPart, endForMin))
	}
	return context.WithTimeout(context.WithoutCancel(ctx), limit)
}

// txEvents ties events to a transaction: Fence is its first statement, and canceled follows its rollback.
type txEvents interface {
	Fence(ctx context.Context, tx Execer) error
	canceled(ctx context.Context)
}

// outboxEvents are events that could not be announced. They are committed or rolled back with their transaction.
type outboxEvents struct {
	client  *Client
	changes []Change
}

func (e outboxEvents) Fence(ctx context.Context, tx Execer) error {
	_, err := e.client.EnqueueTx(ctx, tx, "", e.changes...)
	return err
}

func (outboxEvents) canceled(context.Context) {}

// transact returns nil if the transaction was committed. It cancels the events if the transaction certainly was not and
// cannot be committed.
func transact(ctx context.Context, db Beginner, opts *sql.TxOptions, events txEvents, work func(*sql.Tx) error) (err error) {
	undone := true // also when a panic or runtime.Goexit leaves this function before the commit is sent
	var tx *sql.Tx
	defer func() {
		if tx != nil {
			_ = tx.Rollback() // does nothing after the commit; if it fails, the end of the connection rolls back
		}
		if undone {
			events.canceled(ctx)
		}
	}()
	if tx, err = db.BeginTx(ctx, opts); err != nil {
		return err
	}
	if err := events.Fence(ctx, tx); err != nil {
		return err
	}
	if err := work(tx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	undone = false
	switch err := tx.Commit(); {
	case err == nil:
		return nil
	case errors.Is(err, ErrCutOff): // the commit was not sent
		undone = true
		return err
	default:
		return fmt.Errorf("%w: %w", ErrCommitUnknown, err)
	}
}

// canceled reports that nothing will be committed. If the report fails, the cluster finds out by itself.
func (p *Prepared) canceled(ctx context.Context) {
	ctx, cancel := reportContext(ctx)
	defer cancel()
	if err := p.Cancel(ctx); err != nil {
		p.client.log.Warn("could not report a rollback; Quiesce will detect it", "prepared", p.id, "error", err)
	}
}
