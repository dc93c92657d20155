package mysql

import (
	"context"
	"database/sql/driver"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

// One account often serves several pools, which together may want more sessions than its MAX_USER_CONNECTIONS allows. Other nodes and
// programs may use the account too, so only a refused login shows how many are left. After one, all pools of the account shrink for a
// while, and the login is repeated. Callers then wait for a connection of their pool, as they do when it is busy.
const (
	poolSizeMin  = 2                      // so that one slow statement does not hold up all others
	halvedEvery  = 500 * time.Millisecond // the logins that are refused together count as one
	shrunkFor    = time.Minute            // after the last refusal
	loginPause   = 10 * time.Millisecond  // the server counts a closed session until its thread has noticed that
	loginRetries = 13                     // each after twice the pause, up to half of halvedEvery: in those 2.3 seconds, the pools are halved four times
)

// sessionLimit keeps the pools of one account within the number of sessions that the server allows it.
type sessionLimit struct {
	mu        sync.Mutex
	pools     []*pool
	refusedAt time.Time
	halvedAt  time.Time
	regrow    *time.Timer // nil before the first refusal
}

func (l *sessionLimit) add(p *pool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pools = append(l.pools, p)
}

// logIn calls try until the server has a session for it, or the retries are used up.
func (l *sessionLimit) logIn(ctx context.Context, try func() error) error {
	err := try()
	for retry := 0; retry < loginRetries && lacksSession(err); retry++ {
		l.shrink()
		if pause.For(ctx, min(loginPause<<retry, halvedEvery/2)) != nil {
			break
		}
		err = try()
	}
	return err
}

// lacksSession reports whether a login was refused for the number of open sessions. The limits per hour have the same error number,
// and only the name of the resource tells them apart. At those, a closed connection could not be replaced.
func lacksSession(err error) bool {
	return err != nil && strings.Contains(err.Error(), "'max_user_connections'")
}

func (l *sessionLimit) shrink() {
	for _, p := range l.noteRefusal() {
		if size := p.db.Stats().MaxOpenConnections; size > poolSizeMin {
			p.resize(max(size/2, poolSizeMin))
		}
	}
}

// noteRefusal returns the pools to halve. The caller does that without the lock, because closing a connection takes that of its server.
func (l *sessionLimit) noteRefusal() []*pool {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.refusedAt = time.Now()
	if l.regrow == nil {
		l.regrow = time.AfterFunc(shrunkFor, l.restore)
	}
	l.regrow.Reset(shrunkFor)

	if time.Since(l.halvedAt) < halvedEvery {
		return nil
	}
	l.halvedAt = time.Now()
	return l.pools
}

func (l *sessionLimit) restore() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.pools {
		p.resize(p.idleMax)
	}
}

// hasRefusedWithin reports whether the server has lately refused the account a session.
func (l *sessionLimit) hasRefusedWithin(d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.refusedAt) < d
}

// limitedConnector makes the connections of a pool by [sessionLimit.logIn].
type limitedConnector struct {
	driver.Connector
	limit *sessionLimit
}

// Connect implements driver.Connector.
func (c limitedConnector) Connect(ctx context.Context) (conn driver.Conn, err error) {
	err = c.limit.logIn(ctx, func() (err error) {
		conn, err = c.Connector.Connect(ctx)
		return err
	})
	return conn, err
}

// LogInAside calls try, which opens a connection outside the pools. If the account has no session left, it frees one and calls try again.
func (s *Source) LogInAside(ctx context.Context, try func() error) error {
	return s.pool.limit.logIn(ctx, func() error {
		err := try()
		if lacksSession(err) { // even the smallest pool may hold all sessions, and would keep the idle ones for a minute
			s.pool.closeOneIdle()
		}
		return err
	})
}
