package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// errNoAnswer ends a limited wait for a lock that the cluster has not ended.
var errNoAnswer = errors.New("the cluster did not answer before the wait was over")

// lockWait is one call that takes locks. It asks again whenever it has lost its place in the queue while the caller would
// still wait: after an outage, a restore or the end of an instance's lease, or if the grant arrived while this process was
// stopped.
type lockWait struct {
	*locking
	want    []Want
	options lockOptions
	until   time.Time // the end of a limited wait, by Client.now
	// abandoned is when the call last gave up a request. The cluster may grant that one, and then refuses the same owner
	// until the client has given the grant back.
	abandoned time.Time
}

// obtain returns when the locks are granted, or the wait is over.
func (l *locking) obtain(ctx context.Context, want []Want, opts []LockOption) (*hold, error) {
	o, err := l.client.lockOptions(ctx, opts)
	if err != nil {
		return nil, err
	}

	if isInstance := l.regained != nil; isInstance && l.client.local != nil {
		if _, err := l.current(); errors.Is(err, ErrStopping) {
			return nil, err
		}
		return l.client.local.obtain(ctx, want, o)
	}

	w := &lockWait{locking: l, want: want, options: o, until: l.client.now().Add(o.wait)}
	if o.limited && o.wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = l.client.limitWait(ctx, o.wait)
		defer cancel()
	}

	for attempt := 1; ; attempt++ {
		h, again, err := w.ask(ctx)
		if !again {
			return h, busy(err)
		}
		if err := w.prepareNext(ctx, attempt, err); err != nil {
			return nil, err
		}
	}
}

// limitWait returns a context that ends a limited wait if the cluster does not. A short wait ends as soon as the cluster
// counts as away, and a long one not before its limit. Otherwise the answer may be as late as a sign of life, which is
// enough for most changes of leader.
func (c *Client) limitWait(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	ctx, cancel := context.WithTimeoutCause(ctx, wait+c.signLateMax(), errNoAnswer)
	if wait <= shortWaitMax {
		wait = 0
	}
	watch := time.AfterFunc(wait, func() { // returns when ctx ends
		present := c.presence(ctx)
		select {
		case <-present.Done():
			end(context.Cause(present))
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		watch.Stop()
		cancel()
		end(nil)
	}
}

// ask requests the locks once. again reports whether another request may succeed, and the caller is willing to wait.
func (w *lockWait) ask(ctx context.Context) (h *hold, again bool, err error) {
	waits := w.options.wait > 0
	lease, err := w.current()
	if err != nil {
		again = waits && errors.Is(err, ErrNotRegistered) && w.regained(ctx)
		return nil, again, withCause(ctx, err)
	}

	h, err = w.client.obtain(ctx, lease, w.want, w.options)
	if err == nil {
		return h, false, nil
	}

	if errors.Is(err, ErrSessionGone) {
		w.client.keeper.remove(lease)
		lease.end(ErrSessionGone)
	}
	if ended := lease.err(); ended != nil {
		renewable := w.regained != nil && errors.Is(ended, ErrSessionGone)
		again = waits && renewable && w.regained(ctx)
		return nil, again, withCause(ctx, fmt.Errorf("session %s ended before the lock was granted: %w", lease.session, ended))
	}

	switch {
	case !waits:
		return nil, false, err
	case w.client.outlasts(err):
		w.abandoned = time.Now()
		return nil, true, err
	case placeLost(err, w.options.limited):
		w.client.log.Info("lost the place in a lock's queue; queueing again", "session", lease.session, "error", err)
		return nil, true, &BusyError{Cause: err}
	}

	blockedByItself := errors.Is(err, refusal(api.CodeLockHeld)) && time.Since(w.abandoned) < lease.ttl
	return nil, blockedByItself, err
}

// prepareNext pauses before the next request. If the wait is over by then, it returns the error for the caller.
func (w *lockWait) prepareNext(ctx context.Context, attempt int, last error) error {
	delay := backoff(attempt)
	if w.options.limited {
		delay = min(delay, w.left())
	}
	if pause(ctx, delay) != nil || ctx.Err() != nil {
		return withCause(ctx, busy(last))
	}
	if w.options.limited {
		w.options.wait = w.left()
	}
	if w.options.wait <= 0 {
		return busy(last)
	}
	return nil
}

func (w *lockWait) left() time.Duration { return w.until.Sub(w.client.now()) }

// withCause adds to an error why ctx has ended, if it has.
func withCause(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if cause == nil || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w (%w)", err, cause)
}

// waitEnded returns the error for a wait in the queue whose context has ended. Without the cluster nobody knows whether
// the lock is still busy.
func (c *Client) waitEnded(ctx context.Context, blocked BusyError) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, errAway) || errors.Is(cause, errNoAnswer) || unanswered(cause) {
		return fmt.Errorf("%w: %w", ErrUnavailable, cause)
	}
	if failed := c.outage.failure(); failed != nil {
		return fmt.Errorf("%w: %v (%w)", ErrUnavailable, failed, cause)
	}
	blocked.Cause = cause
	return &blocked
}
