package mysql

import (
	"context"
	"crypto/rand"
	"database/sql/driver"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Closing a connection does not end its statement: the server notices a closed socket only when it next uses it. So the
// server itself enforces these limits, and the time limit of [limitStatements].
const (
	lockWaitSeconds = "1"  // for tables and rows; the least that MySQL allows
	idleSeconds     = "90" // longer than connectionIdleMax; it ends the sessions and snapshots of a node that has vanished
)

// limitStatements returns a statement that makes the server end a session's statements shortly before the client would
// give them up. MySQL and MariaDB each execute only their own comment.
func limitStatements(queryTimeout time.Duration) string {
	limit := queryTimeout * 9 / 10
	return fmt.Sprintf("SET SESSION /*!50708 max_execution_time = %d, */ /*M! max_statement_time = %.3f, */ autocommit = 1",
		limit.Milliseconds(), limit.Seconds())
}

// errSeatTaken means that the server cannot end an abandoned statement, such as a commit that waits for a full disk.
var errSeatTaken = fmt.Errorf("%w: the server has not ended an earlier statement yet", ErrUnreachable)

// seats limits the sessions that a pool has on its server, including those that the pool has given up. Each session holds
// a named lock, its seat, which the server releases only when the session has really ended. A new connection takes the
// seat of a closed one, and first ends the session that still has it.
type seats struct {
	mu    sync.Mutex
	name  string // random, so that no session of another pool is ever ended
	taken []bool
}

// driverConn has the methods of the driver's connections that database/sql uses.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
	driver.NamedValueChecker
}

// seated is a connection with a seat.
type seated struct {
	driverConn
	leave func()
}

// Close implements driver.Conn.
func (c seated) Close() error {
	defer c.leave()
	return c.driverConn.Close()
}

// seat gives a new connection a seat. After an error the connection is closed.
func (s *seats) seat(ctx context.Context, conn driverConn) (driverConn, error) {
	name, leave := s.reserve()
	c := seated{driverConn: conn, leave: sync.OnceFunc(leave)}
	got, err := getLock(ctx, conn, name, "0")
	if err == nil && !got {
		// An account may always kill its own sessions. This fails if the session has ended meanwhile, which is as good.
		_, _ = conn.ExecContext(ctx, "KILL CONNECTION IS_USED_LOCK('"+name+"')", nil)
		got, err = getLock(ctx, conn, name, lockWaitSeconds)
	}
	switch {
	case got, serverError(err) != 0 && classify(err) == nil: // Galera may refuse named locks; the time limits remain
		return c, nil
	case err == nil:
		err = errSeatTaken
	}
	_ = c.Close()
	return nil, err
}

// reserve returns the name of the first seat that no open connection has, and a function that frees it.
func (s *seats) reserve() (name string, leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.name == "" {
		s.name = "quiesce." + rand.Text() + "."
	}
	n := slices.Index(s.taken, false)
	if n < 0 {
		n, s.taken = len(s.taken), append(s.taken, false)
	}
	s.taken[n] = true
	return s.name + strconv.Itoa(n), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.taken[n] = false
	}
}

// getLock reports whether the session got a named lock within some seconds.
func getLock(ctx context.Context, conn driverConn, name, seconds string) (bool, error) {
	answer, err := askOn(ctx, conn, "SELECT IF(GET_LOCK('"+name+"', "+seconds+"), 'yes', 'no')")
	return answer == "yes", err
}
