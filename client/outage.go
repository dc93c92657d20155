package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// A change of leader and an outage of the cluster begin alike: attempts fail. Calls should wait for the end of the first,
// but a request of the application should not wait for the end of the second. So the client counts the cluster as away
// when all its attempts have failed for longer than a change of leader takes, and until any attempt is answered.
//
// While the cluster is away, short calls are not sent. They share one harmless request instead, which shows whether the
// cluster is back. That way the first call after an outage succeeds, even in a client that has no keepalives.

const (
	// failoverMax is how long a change of leader may take after the attempt that has waited for the former leader.
	failoverMax = 2 * time.Second
	// recheckWait is how long a caller waits for the request that shows whether the cluster is back.
	recheckWait = 50 * time.Millisecond
)

// errAway is the cause of calls that have ended early because the cluster is away.
var errAway = errors.New("the cluster is away")

// outage knows whether the cluster as a whole answers. The type nodes knows that only of single addresses, and a node
// without a leader answers, too.
type outage struct {
	awayAfter time.Duration

	mu      sync.Mutex
	began   time.Time // when the first of the failed attempts should have been answered; zero while the cluster answers
	last    time.Time // of the latest failure
	lastErr error
	away    *ending         // ends when the cluster counts as away, and is replaced when it is back
	recheck context.Context // while a recheck runs; it ends with that
	closed  bool
}

// newOutage never gives up sooner than a RetryFor that the application has set.
func newOutage(c Config) *outage {
	failover := max(c.RequestTimeout, requestTimeoutDefault) + failoverMax
	return &outage{awayAfter: max(failover, c.RetryFor), away: newEnding()}
}

// note records the result of an attempt, whose answer was overdue for the given time if it has failed.
func (o *outage) note(err error, overdue time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !showsOutage(err) {
		o.endLocked()
		return
	}
	now := time.Now()
	due := now.Add(-overdue)
	o.expireLocked(due)
	if o.began.IsZero() {
		o.began = due
	}
	o.last = now
	o.lastErr = err
	if now.Sub(o.began) >= o.awayAfter {
		o.away.end(fmt.Errorf("%w: %w", errAway, err))
	}
}

// showsOutage reports whether an attempt has failed without an answer of the leader, and a later one may succeed.
func showsOutage(err error) bool {
	var failed *failure
	if !errors.As(err, &failed) || failed.lasting {
		return false
	}
	var refused *Error
	if !errors.As(err, &refused) {
		return true
	}
	switch refused.Code {
	case api.CodeOverloaded, api.CodeSourceUnreachable, api.CodeTargetUnreachable:
		return false
	}
	return true
}

func (o *outage) endLocked() {
	o.began = time.Time{}
	o.lastErr = nil
	o.away = o.away.renewed()
}

// expireLocked forgets failures that are too old to say anything about a given moment.
func (o *outage) expireLocked(at time.Time) {
	if at.Sub(o.last) > o.awayAfter {
		o.endLocked()
	}
}

// failure returns the error of the latest attempt if that has failed, even if the cluster does not count as away yet.
func (o *outage) failure() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expireLocked(time.Now())
	return o.lastErr
}

// present returns a context that ends when the cluster counts as away. Its cause wraps errAway.
func (o *outage) present() context.Context {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expireLocked(time.Now())
	return o.away.ctx
}

// close prevents later rechecks, so that Client.Close can wait for the goroutines.
func (o *outage) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
}

// presence is outage.present for a call that is about to begin. If the cluster was away, it first looks whether it is back.
func (c *Client) presence(ctx context.Context) context.Context {
	if present := c.outage.present(); present.Err() == nil {
		return present
	}
	select {
	case <-c.recheck().Done():
	case <-time.After(recheckWait):
	case <-ctx.Done():
	}
	return c.outage.present()
}

// recheck sends a keepalive for a session that does not exist, unless one is under way. Only a leader can answer that, in
// every release, and it changes nothing.
func (c *Client) recheck() context.Context {
	o := c.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return c.life
	}
	if o.recheck != nil {
		return o.recheck
	}
	awaited, done := context.WithCancel(c.life)
	o.recheck = awaited
	c.joined.Go(func() {
		defer done()
		_, _ = c.do(c.life, call{method: http.MethodPost, path: "/v1/sessions/keepalive", body: api.KeepaliveSessions{IDs: []string{"none"}},
			timeout: c.signLateMax(), retryFor: noRetry}) // the attempt notes its own result
		o.mu.Lock()
		defer o.mu.Unlock()
		o.recheck = nil
	})
	return awaited
}

// doUnlessAway is do for a call that a request of the application may wait for. It gives up when the cluster counts as away.
func (c *Client) doUnlessAway(ctx context.Context, r call) error {
	present := c.presence(ctx)
	if present.Err() != nil {
		return giveUp(r.what(), 0, false, nil, context.Cause(present))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(present, func() { cancel(context.Cause(present)) })
	defer stop()
	_, err := c.do(ctx, r)
	if unanswered(err) && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		c.recheck() // the attempt had too little time to show whether the cluster hangs
	}
	return err
}

// outlasts reports whether a call that waits until its context ends should go on after an error.
func (c *Client) outlasts(err error) bool {
	var refused *Error
	lasting := errors.Is(err, ErrConfig) || (errors.As(err, &refused) && refused.lasting)
	closed := errors.Is(err, ErrClosed) || c.life.Err() != nil
	return unanswered(err) && !lasting && !closed
}
