package redisquiesce

// Get, GetMany, Fetch and FetchMany all read in four steps.
//
//  1. Look up (lookup.go). One round trip reads all keys, and a hit ends here. The misses go to a job (job.go), which takes the other
//     steps (lease.go). Callers of one process that miss the same key share its job.
//  2. Lease. The job asks Redis for a lease on each key. While another job has that lease, it polls. If the wait gets too long, one
//     waiter at a time loads too (turn.go). If Redis fails, the job loads without a lease and stores nothing.
//  3. Load (scope.go). The loader runs in a scope, which records its queries and its reads of other caches.
//  4. Store. Every invalidation cancels the lease, and Redis refuses a value without one. So a value that was read before a change is
//     never stored after it.
//
// A value that Redis has refused still serves every call that began before its load. For example, a load runs from 10 to 110 ms, and its
// row changes at 50 ms. A caller from 5 ms may have the result, but a caller from 60 ms must see the change, and begins another round.
// mayServe (result.go) decides that. The job also hands its result to the jobs of other processes that were waiting when its load
// began (handover.go). So however often a row changes, a caller waits for two or three loads, and at worst for four.

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	// sharedRoundsMax is how often a caller may wait for a result that turns out not to serve it, before it loads alone.
	sharedRoundsMax = 3

	// Keys that are loaded one by one are leased and stored in batches. A batch is short, because other readers wait for all of it,
	// but long enough to be worth its round trips.
	batchTime           = 50 * time.Millisecond
	batchRoundTrips     = 20
	backgroundBatchTime = 500 * time.Millisecond
)

func (c *Cache) fetchOne(ctx context.Context, req request) (entry, error) {
	var entries [1]entry
	err := c.fetch(ctx, []request{req}, entries[:], nil)
	return entries[0], err
}

// fetch sets an entry for each of some distinct, valid keys of one cache. Without loadBatch, it uses the loader of each request.
func (c *Cache) fetch(ctx context.Context, requests []request, entries []entry, loadBatch batchLoader) (err error) {
	if len(requests) > FetchKeysMax {
		return fmt.Errorf("%w: at most %d", ErrValue, FetchKeysMax)
	}
	if len(requests) == 0 {
		return nil
	}

	outer := scopeOf(ctx)
	if outer != nil {
		if err := outer.admit(ctx, c, requests); err != nil {
			outer.inherit(c, &requests[0], entry{outage: true}, err)
			return err
		}
	}

	r := reader{cache: c, loadBatch: loadBatch, bypass: c.bypasses(ctx), timeIsUp: ctx.Done()}
	err = r.read(ctx, requests, entries)

	// If the caller is a loader, its value depends on what it has just read.
	if outer != nil && !r.bypass {
		for i := range requests {
			entries[i].outage = err != nil && !r.hasVerdict
			outer.inherit(c, &requests[i], entries[i], err)
		}
	}
	return err
}

// reader is the state of one call.
type reader struct {
	cache     *Cache
	loadBatch batchLoader // may be nil
	bypass    bool
	timeIsUp  <-chan struct{} // the caller's, which is later than that of a refresh

	alone        bool          // it waits for nobody else's load
	redisSilent  bool          // its further batches do not ask for leases
	borrowed     bool          // a loader has used the caller's connection
	hasVerdict   bool          // a loader has an error that no stale value may hide
	lateHits     int           // keys of its last batch that others had stored meanwhile
	redisTime    time.Duration // Redis's part of the time of this round, or 0 without a deadline
	allowance    allowance     // for its waits for other instances
	waitUntil    time.Time     // for the leases of others, in this round
	refreshUntil time.Time     // from then on it takes stale values; zero before it has met one
}

// read repeats the steps until each request has an entry, or one has an error.
func (r *reader) read(ctx context.Context, requests []request, entries []entry) (err error) {
	open := make([]lookup, 0, 1) // a single hit stays on the stack
	calledAt := time.Now()
	for i := range requests {
		req := &requests[i]
		req.position = i
		req.calledAt = calledAt
		if r.bypass {
			req.neverCached = true
			req.allowStale = 0
		}

		if e, found := r.cache.recall(req); found {
			entries[i] = e
			continue
		}
		open = append(slices.Grow(open, len(requests)-i), newLookup(req, req.key))
	}

	for round := 1; len(open) > 0 && err == nil; round++ {
		r.alone = r.alone || round > sharedRoundsMax
		misses := r.lookUp(ctx, open, entries)
		if len(misses) == 0 {
			return nil
		}
		err = r.load(ctx, misses)

		open = nil
		for _, l := range misses {
			if l.served != nil {
				entries[l.position] = *l.served
			} else {
				next := newLookup(&l.request, l.key)
				next.keptPolls = l.keptPolls
				open = append(open, next)
			}
		}
	}
	return err
}

// lookUp sets the entries of the hits, and returns copies of the other lookups.
func (r *reader) lookUp(ctx context.Context, lookups []lookup, entries []entry) (misses []*lookup) {
	if deadline, limited := ctx.Deadline(); limited {
		now := time.Now()
		r.redisTime = deadline.Sub(now) / redisPart
		for i := range lookups {
			lookups[i].redisDeadline = now.Add(r.redisTime)
		}
	}

	first := &lookups[0]
	if silence := first.caller.silenceOf(r.cache); silence != nil {
		// A loader does not have its callers' deadline, so another wait for Redis would use up the time that they have kept for MySQL.
		for i := range lookups {
			lookups[i].err = silence
			lookups[i].uncached = len(lookups[i].tokens) > 0 // their versions are unknown
		}
	} else if !first.neverCached && first.after == 0 { // for FetchAfter, only the script for leases can judge the value
		r.cache.resolve(ctx, lookups)
	}

	for i := range lookups {
		l := &lookups[i]
		if l.neverCached {
			l.binding = binding{uncached: true}
		}
		if l.outcome == outcomeHit {
			entries[l.position] = r.cache.hit(l)
		} else {
			miss := *l
			misses = append(misses, &miss)
		}
	}
	return misses
}

// load takes the misses of one round through the other steps. A miss that it leaves unserved needs another round.
func (r *reader) load(ctx context.Context, misses []*lookup) error {
	c := r.cache
	first := misses[0]
	r.allowance = first.allowanceIn(ctx)
	r.allowance.patience -= time.Since(first.calledAt)
	r.waitUntil = time.Now().Add(min(c.o.wait, r.allowance.patience))

	var missing, stale []*lookup
	for _, l := range misses {
		if l.needsRefresh() {
			stale = append(stale, l)
		} else {
			missing = append(missing, l)
		}
	}
	if err := r.loadInBatches(ctx, missing); err != nil || len(stale) == 0 {
		return err
	}

	// A stale value is better than an error or a long wait, so its refresh gets only a part of the time.
	if r.refreshUntil.IsZero() {
		r.refreshUntil = c.extra.deadline(ctx)
	}
	refreshing, cancel := context.WithDeadline(ctx, r.refreshUntil)
	defer cancel()
	r.redisTime = time.Until(r.refreshUntil) / redisPart
	err := r.loadInBatches(refreshing, stale)
	if err == nil || r.hasVerdict {
		return err
	}

	for _, l := range stale {
		if l.served == nil || l.served.outage {
			l.served = c.staleEntry(l)
		}
	}
	return nil
}

// loadInBatches stops at the first error. The batches before it stay cached, so a caller that is short of time still makes progress.
func (r *reader) loadInBatches(ctx context.Context, misses []*lookup) (err error) {
	for len(misses) > 0 && err == nil {
		if ctx.Err() != nil && !r.bypass {
			err = context.Cause(ctx)
			break
		}

		// While other readers are filling the same keys, the batches grow, so that this reader catches up in a few round trips.
		size := min(len(misses), max(r.batchSize(misses[0]), min(2*r.lateHits, pipelineMax)))
		r.lateHits = 0

		// A job with the cache's own loader can go on without its caller, so nobody has to load its keys again.
		err = r.await(ctx, misses[:size])
		if err == nil || r.loadBatch == nil {
			misses = misses[size:]
		}
	}

	// Without this, a refresh or a batch loader that is slower than its callers would never store anything.
	isCutShort := len(misses) > 0 && ctx.Err() != nil && !r.borrowed
	if isCutShort && (misses[0].needsRefresh() || r.loadBatch != nil) {
		r.cache.loadInBackground(ctx, misses)
	}
	return err
}

func (r *reader) batchSize(first *lookup) int {
	switch {
	case r.loadBatch == nil && (first.skipsRedis() || r.redisSilent):
		return 1
	case r.loadBatch == nil:
		return first.keysLoadedIn(max(batchTime, batchRoundTrips*time.Duration(r.cache.lastTook.Load())))
	case first.isTyped() && !first.skipsRedis():
		return cmp.Or(int(first.typed.batchKeysMax.Load()), FetchKeysMax)
	}
	return FetchKeysMax
}

// await joins or starts the jobs for a batch, and takes the results that may serve the caller.
func (r *reader) await(ctx context.Context, batch []*lookup) error {
	c := r.cache
	own := r.newJob(ctx, batch)
	tasks, jobs := c.assign(ctx, batch, own)
	for _, j := range jobs {
		defer j.leave(j == own)
		j.limitWait(r.waitUntil, r.allowance)

		// Each caller must keep enough of its time for a load without Redis.
		if deadline, limited := ctx.Deadline(); limited {
			timer := time.AfterFunc(min(r.redisTime, time.Until(deadline)/2), j.stopLeasing)
			defer timer.Stop()
		}
	}
	if err := own.start(ctx); err != nil {
		return err
	}

	var failure error
	for i, t := range tasks {
		if t != nil {
			failure = cmp.Or(failure, r.take(ctx, batch[i], t, t.job == own))
		}
	}

	// No stale value may hide that the caller's connection is still in use, or may be broken.
	r.borrowed = r.borrowed || own.loan.IsBorrowed()
	r.hasVerdict = r.hasVerdict || (failure != nil && own.loan.IsBorrowed())
	return failure
}

// take waits for the result of a task, and serves a lookup with it if it may.
func (r *reader) take(ctx context.Context, l *lookup, t *task, isOwner bool) error {
	if isOwner {
		t.job.awaitAsOwner(ctx, r.timeIsUp)
	} else {
		// Two loaders of a cycle may have joined each other's jobs. A load of its own lets one of them notice that.
		var maybeCycle <-chan time.Time
		if l.caller != nil {
			maybeCycle = time.After(r.cache.o.wait)
		}

		select {
		case <-t.job.done.Done():
		case <-t.job.exclusive.Done():
			t.job.awaitOverdue(ctx)
		case <-maybeCycle:
			r.alone = true
		case <-ctx.Done():
		}
	}

	if t.job.done.Err() == nil {
		return t.job.running.Load().explain(context.Cause(ctx))
	}

	r.redisSilent = r.redisSilent || (isOwner && t.job.redisSilent)
	if !mayServe(&t.result, l, isOwner) {
		l.keptPolls = t.waiter.lastPollAfter(l.calledAt)
		return nil
	}

	e := t.result.entry
	if !l.isTyped() { // the caller of a Fetch may change its bytes
		e.value = bytes.Clone(e.value)
	}
	if e.hit {
		r.lateHits++
	}
	l.served = &e

	// A value that may be incomplete must hide neither the stale one nor a closed connection.
	if (e.canceled && l.needsRefresh()) || (e.cutOff && t.job.loan.IsBorrowed()) {
		e.outage = true
		return context.DeadlineExceeded
	}
	r.hasVerdict = r.hasVerdict || (t.result.err != nil && !e.outage)
	return t.result.err
}
