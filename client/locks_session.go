package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// SessionTTLDefault is several times as long as a failover of the cluster.
const SessionTTLDefault = 10 * time.Second

// ErrSessionClosed is returned by Session.Err after Close.
var ErrSessionClosed = errors.New("client: the session was closed")

// Session is a lease to which locks belong. The client keeps it alive until Close, with one request for all its
// sessions.
type Session struct {
	locking
	lease *lease
}

// OpenSession opens a session. The name is for people. If ttl is 0, it is SessionTTLDefault. ctx only limits the
// opening.
func (c *Client) OpenSession(ctx context.Context, name string, ttl time.Duration) (*Session, error) {
	ttl = orDefault(ttl, SessionTTLDefault)
	opened, sent, err := c.openSession(ctx, api.OpenSession{Name: name, TTLMs: millis(ttl)})
	if err != nil {
		return nil, fmt.Errorf("open a session: %w", err)
	}
	l := newLease(c.now, opened.ID, ttl, sent)
	s := &Session{locking: locking{client: c, current: func() (*lease, error) { return l, nil }}, lease: l}
	if err := c.keeper.add(l); err != nil {
		l.end(ErrSessionClosed)
		return nil, fmt.Errorf("open a session: %w", err)
	}
	return s, nil
}

func (c *Client) openSession(ctx context.Context, body api.OpenSession) (opened api.Session, sent time.Time, err error) {
	o, err := newOp(api.OpOpenSession, body)
	if err != nil {
		return opened, sent, err
	}
	o.keep, o.tidy = true, c.closeUnclaimed
	if cause := firstCause(ctx, c.presence(ctx)); cause != nil {
		return opened, sent, giveUp(o.name, 0, false, nil, cause)
	}
	if err := c.batches.add(o); err != nil {
		return opened, sent, err
	}
	// A program often opens its session at its start, when the cluster may be starting too. So it gets all of RetryFor.
	if err := c.batches.wait(ctx, context.Background(), o); err != nil {
		return opened, sent, err
	}
	err = o.result(&opened)
	return opened, o.sent, err
}

// closeUnclaimed closes a session whose caller has stopped waiting for its opening.
func (c *Client) closeUnclaimed(o *op) {
	var opened api.Session
	if !o.abandoned || o.result(&opened) != nil {
		return
	}
	c.batches.fire(closing(opened.ID))
}

func closing(session string) *op {
	return &op{name: api.OpCloseSession, id: session, sticky: true, keep: true, done: make(chan struct{})}
}

// ID returns the session's id at the cluster.
func (s *Session) ID() string { return s.lease.session }

// Done is closed when the session has ended, because it was closed or the cluster no longer has it. See Err.
func (s *Session) Done() <-chan struct{} { return s.lease.done }

// Err returns why the session has ended, ErrSessionClosed or ErrSessionGone, or nil if it has not.
func (s *Session) Err() error { return s.lease.err() }

// Close ends the session and all its locks: in this process at once, at the cluster before ctx ends, or otherwise when
// the TTL has passed.
func (s *Session) Close(ctx context.Context) error {
	already := s.lease.err()
	s.client.keeper.remove(s.lease)
	s.lease.end(ErrSessionClosed)
	if already != nil {
		return nil
	}
	if err := s.client.batches.do(ctx, closing(s.lease.session)); err != nil && !errors.Is(err, ErrSessionGone) {
		return fmt.Errorf("close the session: %w", err)
	}
	return nil
}

// renewed releases the locks that were given up while the lease seemed lost. Otherwise the session would block its own
// next request for them.
func (c *Client) renewed(lapsed []*hold) {
	for _, h := range lapsed {
		h.giveUp()
	}
}

func millis(d time.Duration) uint64 { return uint64(max(0, d.Milliseconds())) }
