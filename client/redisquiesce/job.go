package redisquiesce

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/internal/statement"
)

// A load may go on after its last caller for graceFactor times as long as it, or the load before it, has taken. That has a limit because
// its connection may be dead, and new callers would wait for it too.
const (
	graceFactor = 4
	graceMin    = time.Second
)

// job leases, loads and stores a batch of keys. It has the context values of its owner, which is the caller that started it.
type job struct {
	mode
	cache      *Cache
	id         string // of its leases
	tasks      []*task
	loadBatch  batchLoader // may be nil
	began      time.Time
	needsExtra bool  // it runs only with a slot of the extra loads
	silence    error // of Redis during its owner's lookup, or nil

	values      *detached             // nil if it is inline
	cancel      context.CancelFunc    // nil if it is inline, or has not started
	running     atomic.Pointer[scope] // of its latest load
	loan        statement.Loan        // of its owner's connection
	redisSilent bool                  // callers read it when the job is done
	outage      error                 // of its latest load

	// These contexts are signals, which the functions below give. Only its owner waits for an exclusive job, which is private or abandoned.
	done, private, exclusive, leasingStopped          context.Context
	markDone, markPrivate, markExclusive, stopLeasing context.CancelFunc

	// These are guarded by Cache.mu.
	callers   int
	deadline  time.Time    // the earliest deadline of the callers, or zero
	waitUntil time.Time    // for the leases of others
	allowance allowance    // the least of its callers, which the reads of its loader inherit
	leased    []request    // that it is loading now
	turnEnds  []scriptCall // which end the turns that it has got
	extra     bool         // it has a slot of the extra loads
	keptUntil time.Time    // it goes on without callers until then
}

// task is the part of a job for one key. Only the job changes it, and callers read the result when the job is done.
type task struct {
	lookup
	asked  *request // by the owner; unlike the lookup, it never changes
	next   step
	waiter waiter
	turn   turn
	result result

	leasedAt     time.Time // when it asked for the lease that it has got, or zero
	needsPrimary bool      // see FromPrimary
}

func (c *Cache) newJob() *job {
	j := &job{cache: c, id: newLeaseID(), began: time.Now(), waitUntil: time.Now().Add(c.o.wait), allowance: endlessAllowance}
	j.done, j.markDone = context.WithCancel(context.Background())
	j.private, j.markPrivate = context.WithCancel(context.Background())
	j.exclusive, j.markExclusive = context.WithCancel(j.private)
	j.leasingStopped, j.stopLeasing = context.WithCancel(context.Background())
	return j
}

// newJob returns an empty job for the keys of a batch that nobody else is loading.
func (r *reader) newJob(ctx context.Context, batch []*lookup) *job {
	first := batch[0]
	j := r.cache.newJob()
	j.loadBatch = r.loadBatch
	j.redisSilent = r.redisSilent
	j.needsExtra = first.needsRefresh()
	if isSilence(first.err) {
		j.silence = first.err
	}

	j.mode = modeOf(first, circumstances{keys: len(batch), hasBatchLoader: r.loadBatch != nil, isImpatient: r.alone,
		hasSlot: r.cache.hasSlot(ctx), isClosed: r.cache.life.Err() != nil})
	if j.alone {
		j.waitUntil = j.began
	}
	return j
}

// assign returns a task for each lookup: that of a running job, or a new one in the caller's own job. The task is nil if AllowStale has
// got the value meanwhile. The caller must leave the returned jobs.
func (c *Cache) assign(ctx context.Context, batch []*lookup, own *job) (tasks []*task, jobs []*job) {
	deadline, limited := ctx.Deadline()
	tasks = make([]*task, len(batch))
	c.mu.Lock()
	defer c.mu.Unlock()

	for i, l := range batch {
		if e, found := c.recall(&l.request); found {
			l.served = &e
			continue
		}

		t := c.tasks[l.key]
		if t == nil || !own.shared || !t.suits(&l.request) {
			t = &task{lookup: *l, asked: &l.request, waiter: waiter{polls: l.keptPolls}}
			t.job = own
			own.tasks = append(own.tasks, t)
		}
		if own.shared {
			c.tasks[l.key] = t
		}
		if t.job != own && isSilence(l.err) { // Redis has had its part of this caller's time
			t.job.stopLeasing()
		}
		if !slices.Contains(jobs, t.job) {
			jobs = append(jobs, t.job)
		}
		tasks[i] = t
	}

	for _, j := range jobs {
		hasEarlierDeadline := limited && (j.deadline.IsZero() || deadline.Before(j.deadline))
		if j.callers == 0 || hasEarlierDeadline {
			j.deadline = deadline
		}
		j.callers++
	}
	return tasks, jobs
}

// suits reports whether the task is worth joining for a request. The caller holds Cache.mu.
func (t *task) suits(req *request) bool {
	own := t.asked
	if own.after < req.after || own.uncached != req.uncached || own.isTyped() != req.isTyped() {
		return false
	}
	if !req.isTyped() {
		return true
	}

	sameCache := own.typed.id == req.typed.id && own.bound == req.bound && own.allowStale == req.allowStale
	loadsWithOtherTokens := len(t.job.leased) > 0 && t.job.leased[0].prefix != req.prefix
	return sameCache && (!loadsWithOtherTokens || req.allowStale > 0)
}

// loadInBackground starts jobs for which nobody waits, as long as extra loads are free. The caller's context has ended.
func (c *Cache) loadInBackground(ctx context.Context, misses []*lookup) {
	misses = slices.DeleteFunc(slices.Clone(misses), func(l *lookup) bool { return l.skipsRedis() || !l.mayOutliveCaller() })
	if len(misses) == 0 {
		return
	}

	for batch := range slices.Chunk(misses, misses[0].keysLoadedIn(backgroundBatchTime)) {
		own := c.newJob()
		own.shared = len(batch) == 1
		own.needsExtra = true
		own.loan.End()
		_, jobs := c.assign(context.Background(), batch, own)
		err := own.start(ctx)
		for _, j := range jobs {
			j.leave(j == own)
		}
		if err != nil {
			return
		}
	}
}

// start runs the job if it has tasks. It returns an error if the job cannot run; callers that have joined it then begin another round.
func (j *job) start(ctx context.Context) error {
	if len(j.tasks) == 0 {
		return nil
	}
	c := j.cache
	if j.needsExtra && !c.extra.take(ctx) {
		j.finish()
		return context.Cause(ctx)
	}

	c.mu.Lock()
	j.extra = j.needsExtra
	if j.extra && j.tasks[0].mayOutliveCaller() {
		j.keptUntil = time.Now().Add(c.o.wait + c.o.load)
	}
	c.mu.Unlock()

	if j.inline {
		j.run(ctx)
		return nil
	}

	j.values = detach(ctx, &c.asked)
	ctx, j.cancel = context.WithTimeout(j.values, c.o.wait+c.o.load)
	started := c.spawn(func() {
		defer j.cancel()
		defer context.AfterFunc(c.life, j.cancel)()
		defer context.AfterFunc(c.serving(), j.cancelIfUnwanted)()
		j.run(ctx)
	})
	if !started {
		j.finish()
		return ErrCacheClosed
	}
	return nil
}

func (j *job) finish() {
	j.unshare(j.tasks)
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	j.freeExtraSlot(j.outage)
	j.markDone()
}

// leave removes a caller from the job.
func (j *job) leave(isOwner bool) {
	if isOwner && j.values != nil {
		j.values.release()
	}
	defer j.cancelIfUnwanted()
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	j.callers--

	// A load that takes longer than its callers wait would never be stored, so it goes on as an extra load.
	wouldBeWasted := j.callers == 0 && !j.extra && len(j.leased) > 0 && j.exclusive.Err() == nil
	if wouldBeWasted && j.leased[0].mayOutliveCaller() && j.cache.extra.take(ended) {
		grace := max(graceMin, graceFactor*time.Since(j.began), graceFactor*j.leased[0].usage.loadTime())
		j.extra = true
		j.keptUntil = time.Now().Add(grace)
		time.AfterFunc(grace, j.cancelIfUnwanted)
	}
}

func (j *job) cancelIfUnwanted() {
	c := j.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	isKept := time.Now().Before(j.keptUntil) && c.serving().Err() == nil
	if j.callers == 0 && !isKept && j.cancel != nil {
		j.unshareLocked(j.tasks)
		j.cancel()
	}
}

// makePrivate is called when the loader begins to read in its owner's transaction. Nobody else may have the result, so nobody should
// wait for it, here or in another process.
func (j *job) makePrivate() {
	j.loan.Borrow() // the query may not carry the loader's context
	j.unshare(j.tasks)
	j.markPrivate()
	j.releaseLeases(ended, func(string) bool { return true })
	j.cache.runMany(ended, j.callsThatEndTurns())
}

// unshare prevents further callers from joining some tasks.
func (j *job) unshare(tasks []*task) {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	j.unshareLocked(tasks)
}

// unshareIfDeserted reports whether the job has no callers. In that case it gets no new ones.
func (j *job) unshareIfDeserted() bool {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	if j.callers == 0 {
		j.unshareLocked(j.tasks)
	}
	return j.callers == 0
}

func (j *job) unshareLocked(tasks []*task) {
	for _, t := range tasks {
		if j.cache.tasks[t.key] == t {
			delete(j.cache.tasks, t.key)
		}
	}
}

// forget prevents further callers from joining the present task of a key.
func (c *Cache) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.tasks, key)
}
