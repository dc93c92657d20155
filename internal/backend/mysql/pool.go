package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/address"
)

// pool has the connections of one account. Several sources, and several databases of one source, may use it.
type pool struct {
	db           *sql.DB
	dial         driver.Connector // for a connection outside the pool, which asks one question and sets no variables
	limit        *sessionLimit    // of its account
	idleMax      int
	reconnecting atomic.Bool

	mu        sync.Mutex
	grantWait *time.Timer // ends the short lifetime that awaitGrant has set; nil before the first denial
}

func newPool(opener *connector, dial driver.Connector, size int, limit *sessionLimit) *pool {
	db := sql.OpenDB(opener)
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	db.SetConnMaxIdleTime(connectionIdleMax)
	db.SetConnMaxLifetime(connectionLifeMax)

	p := &pool{db: db, dial: dial, limit: limit, idleMax: size}
	limit.add(p)
	return p
}

// resize sets how many connections the pool may have. Those beyond that are closed when they are idle.
func (p *pool) resize(size int) {
	p.db.SetMaxOpenConns(size)
	if !p.reconnecting.Load() {
		p.db.SetMaxIdleConns(size)
	}
}

// reconnectFor is long enough for the call that found a read-only server to return its connection.
const reconnectFor = time.Second

// reconnect closes the idle connections, and for a moment those that become idle.
func (p *pool) reconnect() {
	if p.reconnecting.Swap(true) {
		return
	}
	p.db.SetMaxIdleConns(0)
	time.AfterFunc(reconnectFor, func() {
		p.db.SetMaxIdleConns(p.idleMax)
		p.reconnecting.Store(false)
	})
}

const (
	deniedLifeMax = 4 * time.Second  // of a connection while its account is denied a table
	deniedFor     = 20 * time.Second // longer than any task waits before it tries again
)

// awaitGrant keeps connections short-lived until the denials end. A session keeps the global and database privileges that it had at
// its login, so it would not notice a GRANT for minutes. Replacing a connection at each denial would cause a storm of logins.
func (p *pool) awaitGrant() {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.db.SetConnMaxLifetime(deniedLifeMax)
	if p.grantWait != nil {
		p.grantWait.Stop()
	}
	p.grantWait = time.AfterFunc(deniedFor, func() { p.db.SetConnMaxLifetime(connectionLifeMax) })
}

// closeOneIdle closes a connection that is not in use, and reports whether there was one.
func (p *pool) closeOneIdle() bool {
	idle := p.db.Stats().Idle
	if idle == 0 || p.reconnecting.Load() {
		return false
	}
	p.db.SetMaxIdleConns(idle - 1)
	p.db.SetMaxIdleConns(p.idleMax)
	return true
}

// inDatabase is a pool whose statements run in one database. It names that database in the context of each call, and the
// connection that takes the call changes to it if necessary: see [switching].
type inDatabase struct {
	*pool
	name string

	// These describe the account of the source, for messages. A shared pool may have been opened for another source.
	setting, where string
	isOwn          bool // name is the database of that setting
}

type databaseKey struct{}

func (d inDatabase) named(ctx context.Context) context.Context {
	return context.WithValue(ctx, databaseKey{}, d)
}

// QueryContext is that of [sql.DB].
func (d inDatabase) QueryContext(ctx context.Context, statement string, args ...any) (*sql.Rows, error) {
	return d.db.QueryContext(d.named(ctx), statement, args...)
}

// QueryRowContext is that of [sql.DB].
func (d inDatabase) QueryRowContext(ctx context.Context, statement string, args ...any) *sql.Row {
	return d.db.QueryRowContext(d.named(ctx), statement, args...)
}

// ExecContext is that of [sql.DB].
func (d inDatabase) ExecContext(ctx context.Context, statement string, args ...any) (sql.Result, error) {
	return d.db.ExecContext(d.named(ctx), statement, args...)
}

// BeginTx is that of [sql.DB].
func (d inDatabase) BeginTx(ctx context.Context, options *sql.TxOptions) (*sql.Tx, error) {
	return d.db.BeginTx(d.named(ctx), options)
}

// Conn returns a connection that may be in any database, so its statements must name the databases of their tables.
func (d inDatabase) Conn(ctx context.Context) (*sql.Conn, error) { return d.db.Conn(d.named(ctx)) }

// explain returns the error of a change to the database. For the source's own one, it is that of a login to it.
func (d inDatabase) explain(err error) error {
	if refusal := loginRefusals[ErrorNumber(err)]; refusal != "" && d.isOwn {
		return &address.Failure{Text: fmt.Sprintf(refusal, d.setting), Where: d.where, Lasting: true, Err: err}
	}
	return err
}

// switching is a connection that changes to the database that the context of a call names.
type switching struct {
	driverConn
	database string // the present one; empty if there is none
}

func (c *switching) enter(ctx context.Context) error {
	wanted, named := ctx.Value(databaseKey{}).(inDatabase)
	if !named || wanted.name == c.database {
		return nil
	}
	if _, err := c.driverConn.ExecContext(ctx, Use(wanted.name), nil); err != nil {
		return wanted.explain(err)
	}
	c.database = wanted.name
	return nil
}

// QueryContext implements driver.QueryerContext. If the driver asks for a prepared statement instead, the connection has
// already changed its database.
func (c *switching) QueryContext(ctx context.Context, statement string, args []driver.NamedValue) (driver.Rows, error) {
	if err := c.enter(ctx); err != nil {
		return nil, err
	}
	return c.driverConn.QueryContext(ctx, statement, args)
}

// ExecContext implements driver.ExecerContext.
func (c *switching) ExecContext(ctx context.Context, statement string, args []driver.NamedValue) (driver.Result, error) {
	if err := c.enter(ctx); err != nil {
		return nil, err
	}
	return c.driverConn.ExecContext(ctx, statement, args)
}

// BeginTx implements driver.ConnBeginTx.
func (c *switching) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	if err := c.enter(ctx); err != nil {
		return nil, err
	}
	return c.driverConn.BeginTx(ctx, options)
}
