package client

import (
	"context"
	"sync"
	"time"
)

// pace is the time that a drain has. It may get a deadline at any moment: from its platform by a signal, or from the
// cluster. Until then, work that ends by itself has all the time that it needs.
type pace struct {
	budget budget
	plan   func() budget // returns the budget as the present work needs it

	mu        sync.Mutex
	killAt    time.Time     // zero without a deadline
	signalled bool          // killAt is from the platform: the cluster only repeats it
	hurried   chan struct{} // closed when killAt is known

	phase Phase         // under way
	since time.Time     // when ends was calculated
	ends  time.Time     // when the phase must end; zero without a deadline
	moved chan struct{} // closed when ends has changed
}

func newPace(b budget) *pace {
	return &pace{budget: b, plan: func() budget { return b }, hurried: make(chan struct{}), moved: make(chan struct{})}
}

// hurry sets the time at which the process will be killed: by its platform after a signal, or by the cluster's
// deadline.
func (c *pace) hurry(killAt time.Time, signal bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.signalled && !signal {
		return
	}
	c.signalled = signal
	if c.killAt.IsZero() {
		c.killAt = killAt
		close(c.hurried)
	}
	c.shortenLocked(killAt)
}

// forced stores when the cluster counts the instance as forced, if there is a deadline.
func (c *pace) forced(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.killAt.IsZero() && at.Before(c.killAt) {
		c.shortenLocked(at)
	}
}

func (c *pace) shortenLocked(killAt time.Time) {
	c.killAt = earlier(killAt, c.killAt)
	if c.phase != "" {
		c.timeLocked()
	}
}

// begin starts the time of a phase. "" means that no phase is running.
func (c *pace) begin(p Phase) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase, c.ends = p, time.Time{}
	if p != "" {
		c.timeLocked()
	}
}

// timeLocked calculates when the phase must end. It never moves an end to a later time.
func (c *pace) timeLocked() {
	c.since = time.Now()
	var ends time.Time
	switch {
	case !c.killAt.IsZero():
		ends = c.plan().end(c.phase, c.since, c.killAt)
	case c.budget.isFixed(c.phase):
		ends = c.since.Add(c.budget.limit[c.phase])
	case c.phase == PhaseLeave || c.phase.rank() >= PhaseLocks.rank(): // these phases wait for the cluster, which may be unreachable, so they are always limited
		ends = c.since.Add(max(c.budget.limit[c.phase], reportFor))
	}
	if c.ends.IsZero() || ends.Before(c.ends) {
		c.ends = ends
	}
	close(c.moved)
	c.moved = make(chan struct{})
}

// end returns when a part of the phase ends, and a channel that is closed when that changes. early returns how long
// before the end of the phase the part ends.
func (c *pace) end(early func(whole time.Duration) time.Duration) (time.Time, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ends.IsZero() {
		return time.Time{}, c.moved
	}
	return c.ends.Add(-early(c.ends.Sub(c.since))), c.moved
}

// context returns a context that ends with such a part of the phase, even if its end is only known later.
func (c *pace) context(parent context.Context, early func(whole time.Duration) time.Duration) (context.Context, context.CancelFunc) {
	end, moved := c.end(early)
	ctx, cancel := context.WithCancelCause(parent)
	go func() { // ends with ctx
		var timer *time.Timer
		var due <-chan time.Time
		for {
			select {
			case <-ctx.Done():
				return
			case <-due:
				cancel(context.DeadlineExceeded)
				return
			case <-moved:
				if timer != nil {
					timer.Stop()
				}
				if end, moved = c.end(early); !end.IsZero() {
					timer = time.NewTimer(time.Until(end))
					due = timer.C
				}
			}
		}
	}()
	if end.IsZero() {
		return ctx, func() { cancel(context.Canceled) }
	}
	timed, stop := context.WithDeadline(ctx, end) // for code that reads the deadline
	return timed, func() { stop(); cancel(context.Canceled) }
}

// patience returns how long to wait for work that must end early, so that it can finish in order. limit applies if the
// phase continues.
func (c *pace) patience(limit time.Duration) time.Duration {
	if end, _ := c.end(whole); !end.IsZero() && time.Until(end) > 0 {
		return min(time.Until(end), marginMax)
	}
	return inOrder(limit)
}

// whole is for a part that ends with the phase.
func whole(time.Duration) time.Duration { return 0 }

// inOrder is for a part that leaves time to finish in order.
func inOrder(whole time.Duration) time.Duration { return min(whole/phaseMargin, marginMax) }

// waitUntil returns when the phases after the grant must begin, or zero without a deadline.
func (c *pace) waitUntil() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.killAt.IsZero() {
		return time.Time{}
	}
	return c.killAt.Add(-c.budget.phases())
}

// killed returns when the process will be killed, and whether its platform does it. The time is zero without a
// deadline.
func (c *pace) killed() (at time.Time, signalled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.killAt, c.signalled
}
