package mysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"
)

const (
	openingMax     = 15 * time.Second // for a connection, which may be opened during several calls
	openingAnswers = 7                // of the server, at least, until a connection is open
)

// connector opens the connections of a pool. If a call cannot wait any longer for its new connection, the next call
// gets it. Otherwise a server that answers slowly could never be used, because each call would begin anew.
type connector struct {
	driver.Connector
	queryTimeout time.Duration
	isolation    string
	database     string  // in which a new connection is
	shares       *server // limits the sessions of a shared pool; nil for any other
	seats        seats

	mu     sync.Mutex
	left   *opening // of a call that has ended; nil: none
	closed bool
}

// opening is a connection that is being opened or, after done, was opened.
type opening struct {
	done   chan struct{}
	cancel context.CancelFunc
	began  time.Time
	ended  time.Time // this and the next two fields are written before done is closed
	conn   driver.Conn
	err    error
}

// Connect implements driver.Connector.
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	o := c.takeLeft()
	if o == nil {
		o = c.begin(ctx)
	} else if o.isDone() {
		return o.conn, nil
	}
	select {
	case <-o.done:
		if deadline, limited := ctx.Deadline(); o.err == nil && limited && time.Until(deadline) < o.ended.Sub(o.began)/openingAnswers {
			c.leave(o) // this call would not get an answer in time, and the driver would then close the connection
			return nil, context.DeadlineExceeded
		}
		return o.conn, o.err
	case <-ctx.Done():
		c.leave(o)
		return nil, ctx.Err()
	}
}

// Close ends a connection that no call has taken. The pool calls it.
func (c *connector) Close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	if o := c.takeLeft(); o != nil {
		o.discard()
	}
	return nil
}

// takeLeft returns what an earlier call has left, or nil if there is nothing that can still be used.
func (c *connector) takeLeft() *opening {
	c.mu.Lock()
	o := c.left
	c.left = nil
	c.mu.Unlock()
	if o != nil && o.isDone() && (o.err != nil || time.Since(o.ended) > connectionIdleMax) {
		o.discard()
		return nil
	}
	return o
}

func (o *opening) isDone() bool {
	select {
	case <-o.done:
		return true
	default:
		return false
	}
}

// leave keeps a connection for the next call, unless there is one already.
func (c *connector) leave(o *opening) {
	c.mu.Lock()
	keep := c.left == nil && !c.closed
	if keep {
		c.left = o
	}
	c.mu.Unlock()
	if !keep {
		o.discard()
	}
}

func (c *connector) begin(ctx context.Context) *opening {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), openingMax)
	o := &opening{done: make(chan struct{}), cancel: cancel, began: time.Now()}
	go func() {
		defer cancel()
		o.conn, o.err = c.openWithinLimit(ctx)
		o.ended = time.Now()
		close(o.done)
	}()
	return o
}

// discard interrupts the opening, and closes the connection.
func (o *opening) discard() {
	o.cancel()
	<-o.done
	if o.conn != nil {
		_ = o.conn.Close()
	}
}

// openWithinLimit is open, but a shared pool first waits until its server has room for another session.
func (c *connector) openWithinLimit(ctx context.Context) (driver.Conn, error) {
	if c.shares == nil {
		return c.open(ctx)
	}
	if err := c.shares.admit(ctx); err != nil {
		return nil, err
	}
	conn, err := c.open(ctx)
	if err != nil {
		c.shares.leave()
		return nil, err
	}
	counted := seated{driverConn: conn, leave: sync.OnceFunc(c.shares.leave)}
	text, err := askOn(ctx, counted, "SELECT CONCAT(@@max_connections)")
	if err != nil {
		_ = counted.Close()
		return nil, err
	}
	limit, _ := strconv.Atoi(text) // the server's own number
	c.shares.noteMaxConnections(limit)
	return counted, nil
}

// open also makes the settings for which MySQL, MariaDB and Galera have different variables, and takes a seat.
func (c *connector) open(ctx context.Context) (driverConn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	session, ok := conn.(driverConn)
	if !ok {
		_ = conn.Close()
		return nil, fmt.Errorf("driver connection %T cannot execute", conn)
	}
	for _, statement := range []string{"SET SESSION TRANSACTION ISOLATION LEVEL " + c.isolation, limitStatements(c.queryTimeout)} {
		if _, err := session.ExecContext(ctx, statement, nil); err != nil {
			_ = conn.Close()
			return nil, err
		}
	}
	for _, statement := range awaitOtherPrimaries {
		if _, err := session.ExecContext(ctx, statement, nil); err != nil && !unknownVariable(err) {
			_ = conn.Close()
			return nil, err
		}
	}
	return c.seats.seat(ctx, &switching{driverConn: session, database: c.database})
}

// awaitOtherPrimaries makes each read of a session wait until the server has everything that other primaries committed before.
// Otherwise such a commit might not be visible yet, although its event was already sent. The first statement is for Galera, and the
// second is for Group Replication. Other servers do not know their variables.
var awaitOtherPrimaries = []string{
	"SET SESSION wsrep_sync_wait = 1",
	"SET SESSION group_replication_consistency = " +
		"IF(@@global.group_replication_single_primary_mode, @@session.group_replication_consistency, 'BEFORE')",
}

const errorUnknownVariable = 1193

// unknownVariable reports whether the server does not have a session variable.
func unknownVariable(err error) bool {
	server, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && server.Number == errorUnknownVariable
}
