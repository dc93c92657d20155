package redisquiesce

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// A caller who has a stale value waits for a new one for at most a part of its time, and refreshWaitMax.
	refreshPart    = 2 // time / refreshPart
	refreshWaitMax = time.Second
)

// extraLoads limits the loads that a Cache can do without: those of values that Redis still has, and those whose callers have run out
// of time. It also notices when they get no answers, so that only the first callers wait for a MySQL that hangs.
type extraLoads struct {
	slots chan struct{}

	mu          sync.Mutex
	running     int
	silentSince time.Time // since when loads have been running without any answer
	canceledAt  time.Time // when a load was last given up; the silence lasts for quietFor beyond that
}

func (x *extraLoads) isIdle() bool { return x.running == 0 && time.Since(x.canceledAt) > quietFor }

// take takes a slot, and reports whether it has. If none is free, it waits until the context ends.
func (x *extraLoads) take(ctx context.Context) bool {
	select {
	case x.slots <- struct{}{}:
	default:
		select {
		case x.slots <- struct{}{}:
		case <-ctx.Done():
			return false
		}
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isIdle() {
		x.silentSince = time.Now()
	}
	x.running++
	return true
}

// end takes the error of a load that has met an outage, and otherwise nil.
func (x *extraLoads) end(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running--
	<-x.slots
	switch {
	case err == nil:
		x.silentSince = time.Now()
		x.canceledAt = time.Time{}
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		x.canceledAt = time.Now()
	}
}

// deadline returns the time at which a caller should take the stale value.
func (x *extraLoads) deadline(ctx context.Context) time.Time {
	wait := refreshWaitMax
	if deadline, limited := ctx.Deadline(); limited {
		wait = min(wait, time.Until(deadline)/refreshPart)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.isIdle() {
		wait -= time.Since(x.silentSince)
	}
	return time.Now().Add(wait)
}

// needsRefresh reports whether a lookup needs an extra load. The inner reads of an extra load run in its slot, like those of a miss.
func (l *lookup) needsRefresh() bool {
	return l.outcome == outcomeStale && (l.caller == nil || !l.caller.extra)
}

func (c *Cache) staleEntry(l *lookup) *entry {
	c.counts.stale.Add(1)
	l.bound.staleReads.Add(1)

	e := c.entryFrom(l)
	e.stale = true
	return &e
}
