package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	waitMax = api.WaitMaxMs * time.Millisecond // of one ticket
	// afterDeadline is how much longer than its caller's context a ticket is valid. So the context ends the wait, and
	// the error is the context's.
	afterDeadline = time.Second
	// shortWaitMax is the longest limit of a wait that does not hope for the end of an outage.
	shortWaitMax = 5 * time.Second
)

// ErrLockOptions means that the options of a lock are invalid or contradict each other.
var ErrLockOptions = errors.New("client: invalid lock options")

// LockOption changes how a lock is taken.
type LockOption func(*lockOptions)

type lockOptions struct {
	wait           time.Duration
	limited        bool
	owner          string
	owned          bool
	reentrant      bool
	delay          time.Duration
	hold           time.Duration
	value          string
	failOnDeadlock bool
	onQueued       func()
}

// NoWait returns ErrLockBusy at once instead of waiting.
func NoWait() LockOption { return WaitAtMost(0) }

// WaitAtMost limits the wait in the queue. After that time the error is ErrLockBusy. If the cluster does not answer, the
// call ends at most 1.5 s later, with ErrUnavailable or ErrOutcomeUnknown. A wait of up to 5 s ends as soon as the
// client knows that the cluster is away.
func WaitAtMost(d time.Duration) LockOption {
	return func(o *lockOptions) { o.wait, o.limited = min(max(d, 0), waitMax), true }
}

// Owner names the requester within the session, such as a thread or a job. An owner never waits for itself: if it
// already has the lock, it gets ErrLockBusy, unless both requests share the lock or are Reentrant. By default every
// call has its own owner.
func Owner(name string) LockOption {
	return func(o *lockOptions) { o.owner, o.owned = name, true }
}

// Reentrant allows an Owner to take a lock again that it already holds reentrantly, with the same token. Each handle
// must be unlocked.
func Reentrant() LockOption { return func(o *lockOptions) { o.reentrant = true } }

// LockDelay prevents everyone from getting the lock for a time after its holder's session has expired. It is for
// resources that cannot check fencing tokens. A grant that never reached its caller leaves no delay.
func LockDelay(d time.Duration) LockOption { return func(o *lockOptions) { o.delay = d } }

// HoldAtLeast prevents everyone from getting an exclusive lock again before a time has passed since its grant, even if
// it is unlocked or the process ends. With [NoWait], a job that several machines start at about the same time runs once.
// The time is at most 24 hours. A call that returns an error leaves no hold: see docs/locks.md for the exceptions.
func HoldAtLeast(d time.Duration) LockOption { return func(o *lockOptions) { o.hold = d } }

// Value sets a text that is shown with the grant, such as the holder's address. It has at most 4 KiB.
func Value(text string) LockOption { return func(o *lockOptions) { o.value = text } }

// FailOnDeadlock returns a *DeadlockError if this wait would complete a deadlock. By default a deadlock is logged and
// the wait continues, because another of its waits may end.
func FailOnDeadlock() LockOption { return func(o *lockOptions) { o.failOnDeadlock = true } }

// OnQueued calls f each time that the request gets a place in the queue, in the goroutine that waits. So a caller can tell
// an outage that interrupted its wait from a cluster that it has never reached. f must not block.
func OnQueued(f func()) LockOption { return func(o *lockOptions) { o.onQueued = f } }

// alsoOnQueued is OnQueued without replacing the caller's function.
func alsoOnQueued(f func()) LockOption {
	return func(o *lockOptions) {
		callers := o.onQueued
		o.onQueued = func() {
			f()
			if callers != nil {
				callers()
			}
		}
	}
}

func (c *Client) lockOptions(ctx context.Context, opts []LockOption) (lockOptions, error) {
	var o lockOptions
	for _, opt := range opts {
		opt(&o)
	}
	if o.reentrant && !o.owned {
		return o, fmt.Errorf("%w: Reentrant needs an Owner, for by default every call is one of its own", ErrLockOptions)
	}
	if o.hold < 0 || o.hold > api.HoldAtLeastMaxMs*time.Millisecond {
		return o, fmt.Errorf("%w: HoldAtLeast %s is not between 0 and 24 hours", ErrLockOptions, o.hold)
	}
	if !o.owned {
		o.owner = c.nextOwner()
	}
	if !o.limited {
		o.wait = waitMax
	}
	if deadline, ok := ctx.Deadline(); ok && o.wait > 0 {
		o.wait = max(time.Millisecond, min(o.wait, time.Until(deadline)+afterDeadline))
	}
	return o, nil
}
