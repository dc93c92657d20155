package redisquiesce

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"time"
)

// flight is one load that all callers of this process share who want the same key. Its goroutine belongs to the Cache.
type flight struct {
	prefix  string
	after   uint64
	waiters int  // guarded by Cache.mu
	sealed  bool // it is already reading, so its result may be older than the call of a new caller; guarded by Cache.mu
	cancel  context.CancelFunc

	patient  context.Context // ends when one of the callers cannot wait for Redis any longer
	hurry    context.CancelFunc
	deadline time.Time // the earliest one of the callers, or zero; guarded by Cache.mu

	done       chan struct{}
	unstorable bool // the load has returned a value that may not be cached
	entry      entry
	err        error
	filled     bool // the value was stored: nothing changed between the lease and the fill, so it is valid for all who joined before the fill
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
	f, early, err := c.join(ctx, patient, w)
	if err != nil {
		return entry{}, false, err
	}
	defer c.leave(w.key, f)
	select {
	case <-f.done:
	case <-patient.Done():
		if ctx.Err() == nil {
			f.hurry()
		}
	}
	select {
	case <-f.done:
	case <-ctx.Done():
		return entry{}, false, context.Cause(ctx)
	}
	if !early && f.unstorable { // the same would happen with the next load that it joins
		e, err = c.loadDirectly(ctx, w, func() {})
		return e, true, err
	}
	if !early && !f.filled {
		return entry{}, false, nil
	}
	e = f.entry
	e.value = bytes.Clone(e.value) // each caller may change its own
	return e, f.err == nil, f.err
}

func (c *Cache) join(ctx, patient context.Context, w want) (f *flight, early bool, err error) {
	deadline, limited := ctx.Deadline()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, false, ErrCacheClosed
	}
	if f := c.flights[w.key]; f != nil && f.after >= w.after && f.prefix == w.prefix {
		f.waiters++
		if limited && (f.deadline.IsZero() || deadline.Before(f.deadline)) {
			f.deadline = deadline
		}
		return f, !f.sealed, nil
	}
	own, cancel := context.WithTimeout(detached(ctx), c.o.wait+c.o.load)
	f = &flight{prefix: w.prefix, after: w.after, waiters: 1, cancel: cancel, deadline: deadline, done: make(chan struct{})}
	f.patient, f.hurry = context.WithCancel(own)
	if patient.Err() != nil {
		f.hurry()
	}
	c.flights[w.key] = f
	c.joined.Go(func() {
		defer cancel()
		stop := context.AfterFunc(c.life, cancel)
		defer stop()
		defer close(f.done)
		f.entry, f.filled, f.err = c.fly(own, f, w)
		c.forget(w.key, f)
	})
	return f, true, nil
}

// detached returns a context with the values of ctx, for work that may outlive its caller. Gin uses a *gin.Context again
// for another request, so the work gets the copy that Gin offers for this purpose.
func detached(ctx context.Context) context.Context {
	if v := reflect.ValueOf(ctx); v.Type().String() == "*gin.Context" {
		ctx = v.MethodByName("Copy").Call(nil)[0].Interface().(context.Context)
	}
	return context.WithoutCancel(ctx)
}

// leave removes a caller from a load. Without callers the load is canceled.
func (c *Cache) leave(key string, f *flight) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.waiters--; f.waiters > 0 {
		return
	}
	if c.flights[key] == f {
		delete(c.flights, key)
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
}

// fly gets the value from Redis, if another process has stored it meanwhile. Otherwise it loads it, under a lease if
// possible.
func (c *Cache) fly(ctx context.Context, f *flight, w want) (e entry, filled bool, err error) {
	id, until := newLeaseID(), time.Now().Add(c.o.wait)
	for attempt := 1; ; attempt++ {
		c.seal(f, true)
		a := c.lease(f.patient, []string{w.key}, id, w.prefix, w.after)[0]
		switch a.word {
		case wordHit:
			return c.hit(a.value), false, nil
		case wordLease:
			return c.loadAndFill(ctx, f, w, id, a.n == 1)
		}
		c.seal(f, false)
		if a.err != nil || time.Now().After(until) {
			break
		}
		if pause(f.patient, pollAfter(attempt)) != nil {
			break
		}
	}
	// Callers who come while it reads could not use the result, so they do not wait for it.
	e, err = c.loadDirectly(ctx, w, func() { c.forget(w.key, f) })
	return e, false, err
}

// loadAndFill loads a value with a lease and stores it. Even if storing is refused, the value is valid for the callers
// that joined before the load began to read. Nobody can join any more when the value is sent to Redis, so if it is
// stored, it is valid for all callers.
func (c *Cache) loadAndFill(ctx context.Context, f *flight, w want, id string, changed bool) (entry, bool, error) {
	c.counts.loads.Add(1)
	e, err := callLoad(ctx, c, unlessChanged(changed || w.after > 0, w.key), w.load)
	c.forget(w.key, f) // from here on nobody changes the deadline
	patient, cancel := patienceUntil(context.WithoutCancel(ctx), f.deadline)
	defer cancel()
	if err != nil {
		c.giveBack(patient, []string{w.key}, id)
		return entry{}, false, err
	}
	f.unstorable = e.found && e.ttl == 0
	return e, c.fill(patient, []string{w.key}, []entry{e}, id), nil
}

// loadDirectly loads a value without a lease, when a slot is free. It does not store the result.
func (c *Cache) loadDirectly(ctx context.Context, w want, begins func()) (entry, error) {
	ctx, leave, err := c.awaitSlot(ctx)
	if err != nil {
		return entry{}, err
	}
	defer leave()
	begins()
	return callLoad(ctx, c, nil, w.load)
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

// callLoad runs a load within its time limit, and returns its panic as an error. See withPrimary for unguarded.
func callLoad[T any](ctx context.Context, c *Cache, unguarded []string, load func(context.Context) (T, error)) (result T, err error) {
	ctx, cancel := context.WithTimeout(c.withPrimary(ctx, unguarded), c.o.load)
	defer cancel()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errPanic, p)
		}
	}()
	return load(ctx)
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
