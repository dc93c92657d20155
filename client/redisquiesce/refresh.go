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

var (
	errNoSlot     = errors.New("all extra loads are in use")
	errSlotUnused = errors.New("no load has used the slot")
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

// begin takes a slot if one is free, and reports whether it has.
func (x *extraLoads) begin() bool {
	select {
	case x.slots <- struct{}{}:
		x.noteStart()
		return true
	default:
		return false
	}
}

// await is begin for a caller that waits for a slot until its context ends.
func (x *extraLoads) await(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}

	select {
	case x.slots <- struct{}{}:
		x.noteStart()
		return true
	case <-ctx.Done():
		return false
	}
}

func (x *extraLoads) noteStart() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isIdle() {
		x.silentSince = time.Now()
	}
	x.running++
}

// end takes the error of a load.
func (x *extraLoads) end(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running--
	<-x.slots
	switch {
	case isAnswer(err):
		x.silentSince = time.Now()
		x.canceledAt = time.Time{}
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		x.canceledAt = time.Now()
	}
}

// patience returns a context that ends when its caller should take the stale value.
func (x *extraLoads) patience(ctx context.Context) (context.Context, context.CancelFunc) {
	wait := refreshWaitMax
	if deadline, limited := ctx.Deadline(); limited {
		wait = min(wait, time.Until(deadline)/refreshPart)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.isIdle() {
		wait -= time.Since(x.silentSince)
	}
	return context.WithTimeout(ctx, wait)
}

// isAnswer reports whether a load with this error has learned the present state of its row.
func isAnswer(err error) bool {
	return err == nil || errors.Is(err, ErrNotFound) || errors.Is(err, errNotEncoded)
}

// needsRefresh reports whether a lookup needs an extra load. The inner reads of an extra load run in its slot, like those of a miss.
func (l *lookup) needsRefresh() bool {
	return l.outcome == outcomeStale && (l.caller == nil || !l.caller.extra)
}

// refresh loads a stale value again, or returns it if no load answers in time. It returns false if the caller should look again.
func (c *Cache) refresh(ctx context.Context, l *lookup) (e entry, ok bool, err error) {
	waiting, stop := c.extra.patience(ctx)
	defer stop()
	if waiting.Err() != nil && !l.mayOutliveCaller() {
		return c.staleEntry(l), true, nil
	}

	s, err := c.join(ctx, l.want, flightOptions{optional: true})
	if errors.Is(err, errNoSlot) && c.extra.await(waiting) {
		s, err = c.join(ctx, l.want, flightOptions{optional: true, reserved: true})
		if !s.first {
			c.extra.end(errSlotUnused)
		}
	}
	if err != nil {
		return c.staleEntry(l), true, nil
	}
	defer c.leave(ctx, s)

	patient, cancel := patience(waiting)
	defer cancel()
	if !s.await(waiting, patient) || !isAnswer(s.err) && !s.values.spoiled() {
		return c.staleEntry(l), true, nil
	}
	return s.result(l.want)
}

// refreshLater begins to load a stale value again if a slot is free, and does not wait for it.
func (c *Cache) refreshLater(ctx context.Context, l *lookup) {
	if s, err := c.join(ctx, l.want, flightOptions{optional: true}); err == nil {
		c.leave(ctx, s)
	}
}

func (c *Cache) staleEntry(l *lookup) entry {
	c.counts.stale.Add(1)
	l.bound.staleReads.Add(1)

	e := c.entryFrom(l)
	e.stale = true
	return e
}
