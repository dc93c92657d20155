package redisquiesce

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// pollPart limits the pause between two polls to a part of the wait so far.
const pollPart = 6 // wait / pollPart

// step is the next stage of the read path that a task has to pass.
type step uint8

const (
	stepLease        step = iota // it asks for the lease, or asks again
	stepLoad                     // it has the lease
	stepLoadDirectly             // it loads without a lease
	stepDone
)

// at returns the tasks that need one of some steps.
func (j *job) at(steps ...step) []*task {
	return slices.DeleteFunc(slices.Clone(j.tasks), func(t *task) bool { return !slices.Contains(steps, t.next) })
}

// run takes the tasks through the steps that read.go describes. After the error of a load, the remaining tasks get no result.
func (j *job) run(ctx context.Context) {
	defer j.finish()
	leasing, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(j.leasingStopped, stop)()

	for _, t := range j.tasks {
		if t.skipsRedis() || j.redisSilent {
			t.next = stepLoadDirectly
		}
	}

	for poll := 0; len(j.at(stepLease)) > 0 && leasing.Err() == nil; poll++ {
		// Only a lookup can judge a typed value, and its tokens may have changed since the caller's lookup.
		first := j.tasks[0]
		hasOldTokens := first.ofGetMany && len(first.tokens) > 0 && time.Since(first.calledAt) > batchTime
		if first.isTyped() && (poll > 0 || hasOldTokens) {
			j.lookAgain(leasing)
		}

		mayHaveArrived := j.lease(leasing, poll == 0, noTurn)
		if !j.loadAndStore(ctx) {
			return
		}
		if poll == 0 && mayHaveArrived {
			continue
		}

		interval := j.pollInterval()
		if len(j.at(stepLease)) == 0 || !j.mayWait(interval) {
			break
		}
		_ = pause(leasing, interval) // the loop looks at the context
	}

	if len(j.at(stepLease)) > 0 {
		j.spendPatience(time.Since(j.began))
	}

	defer j.endTurns(ctx)
	if redisHadItsTime := leasing.Err() != nil; redisHadItsTime || j.awaitTurn(ctx) {
		j.loadDirectly(ctx)
	}
}

// pollInterval grows with the wait, so that it adds little to a load of any length.
func (j *job) pollInterval() time.Duration {
	return pollMin + rand.N(min(pollMax, 1+time.Since(j.began)/pollPart))
}

func requestsOf(tasks []*task) []request {
	requests := make([]request, len(tasks))
	for i, t := range tasks {
		requests[i] = t.request
	}
	return requests
}

func (t *task) finish(r result) {
	t.result = r
	t.next = stepDone
}

func (j *job) lookAgain(ctx context.Context) {
	tasks, readAt := j.at(stepLease), time.Now()
	for i, l := range j.cache.lookAgain(ctx, requestsOf(tasks)...) {
		switch t := tasks[i]; {
		case l.outcome == outcomeHit:
			t.finish(result{entry: j.cache.hit(&l), readAt: readAt})
		case l.skipsRedis():
			t.next = stepLoadDirectly
		default:
			t.binding = l.binding
		}
	}
}

// lease asks once for each missing lease. It reports whether another look is worthwhile without a pause: a value has arrived, or the
// job is going to spend time on a load. Unless turnEvery is noTurn, it also asks for a turn for each key that another job has leased.
func (j *job) lease(ctx context.Context, isFirst bool, turnEvery time.Duration) (mayHaveArrived bool) {
	c := j.cache
	for tasks := range slices.Chunk(j.at(stepLease), pipelineMax) {
		sentAt := time.Now()
		answers := j.askForLeases(ctx, tasks, turnEvery)
		var unneeded []scriptCall

		for i, t := range tasks {
			a, queue := answers[2*i], answers[2*i+1].queue
			handed, wasHanded := t.waiter.update(queue, t.leaseID(j.id), sentAt)
			mayHaveArrived = mayHaveArrived || a.word == wordBehind || a.word == wordLease

			switch {
			case a.word == wordHit:
				t.finish(result{entry: c.hit(&lookup{request: t.request, stored: a.value, loadedMs: a.n}), readAt: sentAt})
			case wasHanded && a.word == wordLease:
				unneeded = append(unneeded, j.releaseCall(&t.request))
				t.finish(handed)
			case wasHanded:
				t.finish(handed)
			case a.word == wordLease:
				t.next = stepLoad
				t.leasedAt = sentAt
				// A replica may lack a change that this caller, or a waiter in another process, has to see.
				t.needsPrimary = a.n == 1 || t.after > 0 || t.isUnguarded() || t.waiter.lastServed != ""
			case a.err != nil, t.waiter.isStarving(time.Since(j.began), t.usage.loadTime()):
				t.next = stepLoadDirectly
				j.redisSilent = j.redisSilent || (isFirst && isSilence(a.err))
			case turnEvery != noTurn:
				j.noteTurn(t, a.word, queue)
			}
		}
		c.runMany(ended, unneeded)
	}
	return mayHaveArrived
}

// askForLeases returns two answers for each task: that of the lease, and that of its queue.
func (j *job) askForLeases(ctx context.Context, tasks []*task, turnEvery time.Duration) []answer {
	c := j.cache
	if ctx.Err() != nil || !c.quiet.admits() {
		return unanswered(2*len(tasks), errSlow)
	}

	var calls, releases []scriptCall
	for _, t := range tasks {
		calls = append(calls, j.leaseCall(&t.request), j.waitCall(t, turnEvery))
		releases = append(releases, j.releaseCall(&t.request))
	}

	// Other readers must not wait for leases that arrive after the job has stopped waiting.
	x := c.exchangeOf(calls)
	x.late = func(late []answer) {
		if slices.ContainsFunc(late, func(a answer) bool { return a.word == wordLease }) {
			c.runMany(context.Background(), releases)
		}
	}
	return c.ask(ctx, x)
}

func (j *job) leaseCall(req *request) scriptCall {
	c := j.cache
	if req.isTyped() {
		mayTakeOver := req.allowStale == 0
		return c.callOf(leaseTyped, req.slot, req.leaseID(j.id), c.o.lease.Milliseconds(), req.seenHeader, mayTakeOver)
	}

	script := lease
	if req.isUnguarded() {
		script = leaseRecent
	}
	return c.callOf(script, req.slot, j.id, c.o.lease.Milliseconds(), strconv.FormatUint(req.after, 10), "", req.notBeforeMs)
}

func (j *job) releaseCall(req *request) scriptCall {
	return j.cache.callOf(release, req.slot, req.leaseID(j.id))
}

// releaseLeases releases the leases of the chosen keys while their loader is still running. If Redis fails, the leases expire.
func (j *job) releaseLeases(ctx context.Context, isChosen func(key string) bool) {
	var calls []scriptCall
	j.cache.mu.Lock()
	for i := range j.leased {
		if isChosen(j.leased[i].key) {
			calls = append(calls, j.releaseCall(&j.leased[i]))
		}
	}
	j.cache.mu.Unlock()
	j.cache.runMany(ctx, calls)
}

// loadAndStore completes the tasks that have leases. It returns false after the error of a load.
func (j *job) loadAndStore(ctx context.Context) bool {
	c, tasks := j.cache, j.at(stepLoad)
	if len(tasks) == 0 {
		return true
	}
	requests := requestsOf(tasks)
	var unchanged []string
	if !slices.ContainsFunc(tasks, func(t *task) bool { return t.needsPrimary }) {
		unchanged = keysOf(requests)
	}

	c.mu.Lock()
	j.leased = requests
	c.mu.Unlock()
	succeeded := j.load(c.withPrimary(ctx, unchanged), tasks, &c.counts.loads)

	// Later callers look in Redis. So from here on, nobody brings an earlier deadline.
	c.mu.Lock()
	j.leased = nil
	j.unshareLocked(tasks)
	c.mu.Unlock()

	j.store(ctx, tasks)
	return succeeded
}

// load calls the batch loader, or the loader of each task. It returns false after an error.
func (j *job) load(ctx context.Context, tasks []*task, count *atomic.Uint64) bool {
	size, load := len(tasks), j.loadBatch
	if load == nil {
		size, load = 1, loadSingle
	}

	for part := range slices.Chunk(tasks, size) {
		began, usage := time.Now(), part[0].usage
		count.Add(1)
		usage.loads.Add(uint64(len(part)))
		key := part[0].key
		overdue := time.AfterFunc(j.cache.o.load+overdueAfter, func() { j.abandon(key) })
		entries, err := j.cache.loadAll(ctx, requestsOf(part), load)
		overdue.Stop()
		if j.loadBatch == nil {
			usage.lastLoad.Store(int64(time.Since(began)))
		}
		if entries[0].outage {
			j.outage = err
		}
		if j.values.hasLostValues() {
			return false
		}

		for i, t := range part {
			t.finish(result{entry: entries[i], err: err, ofBatch: j.loadBatch != nil, readAt: cmp.Or(t.leasedAt, began), prefix: t.prefix})
			j.cache.remember(&t.request, entries[i])
		}

		// A loader may ignore its context, and must not go through a whole batch for nobody.
		if err != nil || ctx.Err() != nil {
			return false
		}
	}
	return true
}

// store ends the lease of each task, and hands the results to their waiters. Redis accepts or refuses each value separately.
// The last calls follow in the same round trip.
func (j *job) store(ctx context.Context, tasks []*task, last ...scriptCall) {
	j.cache.mu.Lock()
	deadline := j.deadline
	j.cache.mu.Unlock()

	// Close waits for a detached job, and so for the release of its leases.
	if !j.inline {
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := redisBudgetUntil(ctx, deadline)
	defer cancel()

	var calls, handovers []scriptCall
	tokenTTLs := map[string]time.Duration{}
	for _, t := range tasks {
		calls = append(calls, j.storeCall(t))
		if t.hasPublicValue() && t.waiter.lastServed != "" {
			handovers = append(handovers, j.handOverCall(t))
		}
		for _, key := range t.tokens {
			if t.result.ttl > tokenTTLs[key] {
				tokenTTLs[key] = t.result.ttl
			}
		}
	}

	// A token must live as long as the values that depend on it.
	j.cache.keepTokens(ended, tokenTTLs)

	sentAt := time.Now()
	answers := j.cache.runMany(ctx, slices.Concat(calls, handovers, last))
	for i, t := range tasks {
		if answers[i].word == wordFilled {
			t.result.storedAt = sentAt
		}
	}
}

func (t *task) hasPublicValue() bool {
	return t.next == stepDone && t.result.err == nil && !t.result.private && !t.result.canceled
}

func (j *job) storeCall(t *task) scriptCall {
	c := j.cache
	if value, ttl := c.stored(t.result.entry); t.hasPublicValue() && ttl > 0 {
		call := c.callOf(fill, t.slot, cmp.Or(t.turn.sharedLease, t.leaseID(j.id)), value, ttl.Milliseconds())
		if t.notBeforeMs > 0 {
			call.args = append(call.args, t.result.loadedMs, min(ttl, t.bound.maxStale).Milliseconds())
		}
		return call
	}

	// A stale value that the load has superseded would otherwise come back whenever a later load fails.
	if t.extra && t.next == stepDone && t.result.isVerdict() {
		return c.callOf(invalidate, t.slot, guardLife.Milliseconds())
	}
	return j.releaseCall(&t.request)
}

// slotKey marks the context of a load that has one of a Cache's slots for loads without a lease.
type slotKey struct{ cache *Cache }

func (c *Cache) hasSlot(ctx context.Context) bool { return ctx.Value(slotKey{c}) != nil }

// loadDirectly loads the remaining tasks without leases of their own, when a slot is free.
func (j *job) loadDirectly(ctx context.Context) {
	c, tasks := j.cache, j.at(stepLease, stepLoadDirectly)
	if len(tasks) == 0 {
		return
	}
	if j.unshareIfDeserted() { // only a caller justifies a load without a lease
		j.outage = context.Canceled
		return
	}

	if !c.hasSlot(ctx) && !c.bypasses(ctx) {
		if j.awaitSlot(ctx) {
			// The slots protect MySQL from more connections, and a transaction has its connection already. An abandoned load
			// may never end.
			free := sync.OnceFunc(func() { <-c.direct })
			defer free()
			defer context.AfterFunc(j.exclusive, free)()
		}

		if tasks = j.at(stepLease, stepLoadDirectly); len(tasks) == 0 {
			return
		}
		if j.outage = context.Cause(ctx); j.outage != nil {
			tasks[0].finish(result{outage: true, err: j.outage, ofBatch: j.inline, readAt: time.Now()})
			return
		}
		ctx = context.WithValue(ctx, slotKey{c}, true)
	}

	// Callers that come during the load could use its result only from Redis, unless they allow stale values.
	if tasks[0].allowStale == 0 {
		j.unshare(tasks)
	}
	j.load(c.withPrimary(ctx, nil), tasks, &c.counts.direct)
}

// awaitSlot takes a slot of the direct loads, and reports whether it has. Meanwhile it goes on looking in Redis, because the other
// instance's value may come first. It gives up when no task needs a slot any more, or when the context ends.
func (j *job) awaitSlot(ctx context.Context) bool {
	waiting, stop := context.WithCancel(ctx)
	defer stop()

	// The job keeps its place in the queue while it looks, and a slot ends a look that Redis does not answer.
	hasSlot := make(chan bool, 1)
	go func() {
		defer stop()
		select {
		case j.cache.direct <- struct{}{}:
			hasSlot <- true
		case <-waiting.Done():
			hasSlot <- false
		}
	}()

	mayLook := j.tasks[0].after == 0 // for FetchAfter, only the script for leases can judge the value
	for mayLook && len(j.at(stepLease)) > 0 && pause(waiting, pollMax) == nil {
		j.lookAgain(waiting)
	}
	if len(j.at(stepLease, stepLoadDirectly)) == 0 {
		stop()
	}
	return <-hasSlot
}
