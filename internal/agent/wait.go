package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	// answerLateMax is how long after the end of a wait the cluster may say that the lock is busy.
	answerLateMax = time.Second
	// queueAgainAfter is the pause before a waiter asks again.
	queueAgainAfter = 200 * time.Millisecond
)

var errNoAnswer = fmt.Errorf("%w before the wait was over", client.ErrUnavailable)

// waiter is a connection that has asked for a lock.
type waiter struct {
	*connection
	server  *Server
	request request
	began   time.Time
	queued  bool // the cluster has given it a place in the queue, which it may have lost since
}

// acquire waits for the lock for as long as the request says, and asks again after each interruption.
func (w *waiter) acquire() (*holder, error) {
	ctx, cancel := w.limit()
	defer cancel()
	for {
		h, err := w.ask(ctx)
		switch {
		case err == nil:
			return h, nil
		case errors.Is(err, client.ErrSessionGone):
			continue // with the next session
		case w.outlasts(err) && pause.For(ctx, queueAgainAfter) == nil:
			continue
		}
		return nil, err
	}
}

// limit returns a context that ends soon after the wait. A request that tries once gets all the time of the agent's client, so
// that it survives a change of leader.
func (w *waiter) limit() (context.Context, context.CancelFunc) {
	if w.request.wait == waitForever || w.request.wait == 0 {
		return context.WithCancel(w.ctx)
	}
	return context.WithTimeoutCause(w.ctx, w.request.wait+answerLateMax, errNoAnswer)
}

// ask makes one request. Each has its own owner, because the cluster would refuse an owner that waits for itself.
func (w *waiter) ask(ctx context.Context) (*holder, error) {
	session, err := w.server.sessions.current(ctx)
	if err != nil {
		return nil, err
	}

	r := w.request
	value := r.value
	if r.verb == verbLock {
		value = w.peer.String()
	}
	options := []client.LockOption{
		client.Owner(api.AgentOwner(w.peer.String(), w.server.requests.Add(1))),
		client.Value(value),
		client.HoldAtLeast(r.atLeast),
		client.OnQueued(func() { w.queued = true }),
	}
	if r.wait != waitForever {
		options = append(options, client.WaitAtMost(w.left()))
	}

	locks, err := session.LockMany(ctx, r.want(), options...)
	if err != nil {
		return nil, err
	}
	return &holder{connection: w.connection, request: r, session: session, locks: locks, ttl: w.server.config.TTL}, nil
}

// left returns the rest of a limited wait.
func (w *waiter) left() time.Duration { return w.request.wait - time.Since(w.began) }

// outlasts reports whether the wait goes on after an error.
func (w *waiter) outlasts(err error) bool {
	switch {
	case !interrupted(err):
		return false
	case errors.Is(err, client.ErrConfig) && !w.queued:
		return false
	}
	return w.request.wait == waitForever || w.left() > 0
}

// interrupted reports whether the same request may succeed later.
func interrupted(err error) bool {
	return unanswered(err) || errors.Is(err, client.ErrLeaseLapsed) || errors.Is(err, client.ErrLockBusy)
}
