package redisquiesce

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// flight is one load that all callers of this process share who want the same key. Its goroutine belongs to the Cache.
type flight struct {
	want      want // of its first caller, with the latest binding; guarded by Cache.mu
	values    *detached
	waiters   int  // guarded by Cache.mu
	sealed    bool // it is already reading, so its result may be older than the call of a new caller; guarded by Cache.mu
	filling   bool // it is loading under a lease; guarded by Cache.mu
	optional  bool // it counts among the extra loads; guarded by Cache.mu
	began     time.Time
	readAt    time.Time // when it last began to read
	running   atomic.Pointer[scope]
	keptUntil time.Time // it goes on without callers until then; guarded by Cache.mu
	cancel    context.CancelFunc

	patient  context.Context // ends when one of the callers cannot wait for Redis any longer
	hurry    context.CancelFunc
	deadline time.Time // the earliest one of the callers, or zero; guarded by Cache.mu

	done       chan struct{}
	unstorable bool // the load has returned a value that may not be cached
	entry      entry
	err        error
	filled     bool // the value was stored: nothing changed between the lease and the fill, so it is valid for all who joined before the fill
}

// seat is the part of one caller in a flight.
type seat struct {
	*flight
	first      bool // the load has the values of this caller's context
	sameTokens bool // the flight had the caller's prefix when the caller joined
}

// flightOptions apply if a caller starts a new flight.
type flightOptions struct {
	optional bool // see flight
	reserved bool // the caller has taken a slot of the extra loads
	hurried  bool // Redis is not to be asked again
}

// share joins a running load of the key or starts one. It returns false if the result may be older than the call.
func (c *Cache) share(ctx, patient context.Context, w want) (e entry, ok bool, err error) {
	if err := ctx.Err(); err != nil {
		return entry{}, false, context.Cause(ctx)
	}
	if c.hasSlot(ctx) {
		e, err = c.loadDirectly(ctx, w, func() {})
		return e, true, err
	}
	s, err := c.join(ctx, w, flightOptions{hurried: patient.Err() != nil})
	if err != nil {
		return entry{}, false, err
	}
	defer c.leave(ctx, s)

	// Two loaders of a cycle may have joined each other's flights. A load of its own lets one of them notice that.
	waiting := ctx
	if w.caller != nil && !s.first {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, c.o.wait)
		defer cancel()
	}
	ended := s.await(waiting, patient)
	if !ended && ctx.Err() != nil {
		return entry{}, false, s.running.Load().explain(context.Cause(ctx))
	}

	if !ended || !s.isEarly(&w) && s.unstorable { // the next load that it joins would be unstorable too
		e, err = c.loadDirectly(ctx, w, func() {})
		return e, true, err
	}
	return s.result(w)
}

// await reports whether the flight has ended before ctx. It hurries the flight when the caller cannot wait for Redis any longer.
func (s seat) await(ctx, patient context.Context) bool {
	select {
	case <-s.done:
	case <-ctx.Done():
	case <-patient.Done():
		if ctx.Err() == nil {
			s.hurry()
		}
	}
	select {
	case <-s.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// isEarly reports whether the ended flight began to read after the call, or at most AllowStale before it.
func (s seat) isEarly(w *want) bool {
	if s.entry.hit && w.allowStale > 0 {
		return s.first || s.entry.validAt.Add(w.allowStale).After(w.calledAt)
	}
	return s.first || s.readAt.Add(w.allowStale).After(w.calledAt)
}

// result returns false if the result of the flight may be too old for this caller, or belongs to another one.
func (s seat) result(w want) (e entry, ok bool, err error) {
	if s.values.spoiled() || s.entry.private && !s.first {
		return entry{}, false, nil
	}
	if errors.Is(s.err, errNoConnection) { // this caller may hold one of the connections
		return entry{}, false, s.err
	}

	// A fill shows that the key has not changed, but says nothing about the keys of a lineage.
	hasLineage := w.isTyped() && len(contentsOf(s.entry.value).lineage) > 0
	isUnchanged := s.filled && s.sameTokens && !hasLineage
	loadedAfterCall := s.isEarly(&w) && !s.entry.hit
	isCurrent := (s.isEarly(&w) || isUnchanged) && s.entry.loadedMs >= w.notBeforeMs
	if !loadedAfterCall && !isCurrent {
		return entry{}, false, nil
	}

	e = s.entry
	e.value = bytes.Clone(e.value) // each caller may change its own
	return e, s.err == nil, s.err
}

func (f *flight) serves(w want) bool {
	own := &f.want
	if own.after < w.after || own.uncached != w.uncached || own.isTyped() != w.isTyped() {
		return false
	}
	if !w.isTyped() {
		return true
	}

	sameCache := own.typed.id == w.typed.id && own.bound == w.bound && own.allowStale == w.allowStale
	return sameCache && (own.prefix == w.prefix || !f.sealed || w.allowStale > 0)
}

func (c *Cache) join(ctx context.Context, w want, o flightOptions) (seat, error) {
	deadline, limited := ctx.Deadline()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return seat{}, ErrCacheClosed
	}
	if f := c.flights[w.key]; f != nil && f.serves(w) {
		if f.waiters == 0 || limited && (f.deadline.IsZero() || deadline.Before(f.deadline)) {
			f.deadline = deadline
		}
		f.waiters++
		return seat{flight: f, sameTokens: f.want.prefix == w.prefix}, nil
	}
	if o.optional && !o.reserved && !c.extra.begin() {
		return seat{}, errNoSlot
	}
	f := &flight{want: w, values: detach(ctx, &c.asked), waiters: 1, optional: o.optional, deadline: deadline, done: make(chan struct{})}
	own, cancel := context.WithTimeout(f.values, c.o.wait+c.o.load)
	f.cancel = cancel
	f.want.running = &f.running
	f.began = time.Now()
	if o.optional && w.mayOutliveCaller() {
		f.keptUntil, _ = own.Deadline()
	}
	f.patient, f.hurry = context.WithCancel(own)
	if o.hurried || w.uncached {
		f.hurry()
	}
	c.flights[w.key] = f
	c.joined.Go(func() { c.run(own, f) })
	return seat{flight: f, first: true}, nil
}

// run is the goroutine of a flight.
func (c *Cache) run(ctx context.Context, f *flight) {
	defer f.cancel()
	stopAtClose := context.AfterFunc(c.life, f.cancel)
	defer stopAtClose()
	stopAtDrain := context.AfterFunc(c.serving(), func() { c.abandonIfIdle(f) })
	defer stopAtDrain()
	defer close(f.done)

	f.entry, f.filled, f.err = c.fly(ctx, f, f.want)
	c.forget(f.want.key, f)
	c.mu.Lock()
	defer c.mu.Unlock()
	f.filling = false
	if f.optional {
		c.extra.end(f.err)
	}
}

// leave removes a caller from a load. Without callers the load is canceled, unless it can go on as an extra load. Otherwise a load
// that takes longer than every caller's deadline would never fill its key.
func (c *Cache) leave(ctx context.Context, s seat) {
	if s.first {
		s.values.release()
	}
	timedOut := errors.Is(ctx.Err(), context.DeadlineExceeded)
	c.mu.Lock()
	defer c.mu.Unlock()
	s.waiters--
	wouldBeWasted := s.waiters == 0 && timedOut && s.filling && !s.optional
	if wouldBeWasted && s.want.mayOutliveCaller() && c.extra.begin() {
		grace := graceFactor * time.Since(s.began)
		s.optional = true
		s.keptUntil = time.Now().Add(grace)
		time.AfterFunc(grace, func() { c.abandonIfIdle(s.flight) })
	}
	if !time.Now().Before(s.keptUntil) || c.serving().Err() != nil {
		c.abandonIfIdleLocked(s.flight)
	}
}

// graceFactor limits how long a load goes on after its last caller, as a multiple of the time that it has had. Its connection may be
// dead, and new callers would wait for it too.
const graceFactor = 4

// abandonIfIdle cancels a flight that has no callers.
func (c *Cache) abandonIfIdle(f *flight) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abandonIfIdleLocked(f)
}

func (c *Cache) abandonIfIdleLocked(f *flight) {
	if f.waiters > 0 {
		return
	}
	if c.flights[f.want.key] == f {
		delete(c.flights, f.want.key)
	}
	f.cancel()
}

// forget prevents further callers from joining a load; nil means any load of the key.
func (c *Cache) forget(key string, f *flight) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f == nil || c.flights[key] == f {
		delete(c.flights, key)
	}
}

func (c *Cache) seal(f *flight, sealed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f.sealed = sealed
	if sealed {
		f.readAt = time.Now()
	}
}

// fly gets the value from Redis, if another process has stored it meanwhile. Otherwise it loads it, under a lease if
// possible.
func (c *Cache) fly(ctx context.Context, f *flight, w want) (e entry, filled bool, err error) {
	id, until := newLeaseID(), time.Now().Add(c.o.wait)
	for attempt := 1; f.patient.Err() == nil; attempt++ {
		c.seal(f, true)

		// Only a lookup can judge a typed value, and its tokens may have changed during the wait.
		if attempt > 1 && w.isTyped() {
			l := &c.lookAgain(f.patient, w)[0]
			if l.outcome == outcomeHit {
				return c.hit(l), false, nil
			}
			if l.err != nil || l.uncached {
				break
			}
			w.binding = l.binding
			c.rebind(f, l.binding)
		}

		a := c.lease(f.patient, []want{w}, id)[0]
		switch a.word {
		case wordHit:
			return c.hit(&lookup{want: w, stored: a.value, loadedMs: a.n}), false, nil
		case wordLease:
			return c.loadAndFill(ctx, f, w, id, a.n == 1)
		}

		c.seal(f, false)
		if a.err != nil || time.Now().After(until) {
			break
		}
		_ = pause(f.patient, pollAfter(attempt)) // the loop looks at the context
	}

	// Callers who come while it reads could not use the result, so they do not wait for it.
	e, err = c.loadDirectly(ctx, w, func() {
		c.forget(w.key, f)
		c.seal(f, true)
	})
	return e, false, err
}

func (c *Cache) rebind(f *flight, b binding) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f.want.binding = b
}

// loadAndFill loads a value with a lease and stores it. Even if storing is refused, the value is valid for the callers
// that joined before the load began to read. Nobody can join any more when the value is sent to Redis, so if it is
// stored, it is valid for all callers.
func (c *Cache) loadAndFill(ctx context.Context, f *flight, w want, id string, changed bool) (entry, bool, error) {
	c.counts.loads.Add(1)
	c.mu.Lock()
	f.filling = true
	c.mu.Unlock()
	e, err := c.loadOne(c.withPrimary(ctx, unlessChanged(changed || w.after > 0 || w.isUnguarded(), w.key)), w)
	if f.values.spoiled() {
		err = errSpoiled
	}
	c.forget(w.key, f) // from here on nobody changes the deadline
	patient, cancel := patienceUntil(context.WithoutCancel(ctx), f.deadline)
	defer cancel()
	if err != nil {
		c.giveUp(patient, []want{w}, id, err)
		return entry{private: e.private}, false, err
	}
	f.unstorable = e.found && e.ttl == 0 && !e.private
	return e, c.fill(patient, []want{w}, []entry{e}, id), nil
}

// loadDirectly loads a value without a lease, when a slot is free. It does not store the result.
func (c *Cache) loadDirectly(ctx context.Context, w want, begins func()) (entry, error) {
	ctx, leave, err := c.awaitSlot(ctx)
	if err != nil {
		return entry{}, err
	}
	defer leave()
	begins()
	return c.loadOne(c.withPrimary(ctx, nil), w)
}

// slotKey marks the context of a load that has one of a Cache's slots.
type slotKey struct{ cache *Cache }

// hasSlot reports whether the caller is itself a load without a lease. If that waited for another slot, or for a load that
// does, all of them could wait for each other.
func (c *Cache) hasSlot(ctx context.Context) bool { return ctx.Value(slotKey{c}) != nil }

// awaitSlot waits until one more load without a lease may run, and returns its context.
func (c *Cache) awaitSlot(ctx context.Context) (_ context.Context, leave func(), err error) {
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	leave = func() {}
	if !c.hasSlot(ctx) {
		select {
		case c.direct <- struct{}{}:
			leave = func() { <-c.direct }
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
	c.counts.direct.Add(1)
	return context.WithValue(ctx, slotKey{c}, true), leave, nil
}

// pause waits, or returns early with the context's cause.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}
