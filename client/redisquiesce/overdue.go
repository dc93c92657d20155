package redisquiesce

import (
	"context"
	"time"
)

const (
	// overdueAfter is how long a loader has to return after LoadFor has ended its context.
	overdueAfter = 100 * time.Millisecond

	// Callers that have joined a load wait this many times LoadFor more. Otherwise a loader that is always a little too slow would
	// serve only its owner, and each of them would load in turn.
	overdueWaitFactor = 2
)

// abandon is called for a loader that ignores its context, and may hang for good. New callers no longer join it, and soon it holds up
// only the job's owner, as it would without a cache. Its result is still stored if its lease lasts.
func (j *job) abandon(key string) {
	c := j.cache
	c.o.log.Warn("a loader is still running after LoadFor, so new callers start a new load; "+
		"pass the loader's context to each query, or raise LoadFor and LeaseFor", "key", key, "load_for", c.o.load)

	c.mu.Lock()
	defer c.mu.Unlock()
	j.unshareLocked(j.tasks)
	j.freeExtraSlot(context.DeadlineExceeded)
	j.markExclusive()
}

// awaitOverdue lets a caller that has joined an exclusive job wait a little longer. It returns at once if the job is private.
func (j *job) awaitOverdue(ctx context.Context) {
	select {
	case <-j.done.Done():
	case <-j.private.Done():
	case <-ctx.Done():
	case <-time.After(overdueWaitFactor * j.cache.o.load):
	}
}

// freeExtraSlot takes the outage that the job has met, or nil. The caller holds Cache.mu.
func (j *job) freeExtraSlot(outage error) {
	if j.extra {
		j.extra = false
		j.cache.extra.end(outage)
	}
}
