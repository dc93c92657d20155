package redisquiesce

import (
	"context"
	"time"
)

// overdueAfter is how long a loader has to return after LoadFor has ended its context.
const overdueAfter = 100 * time.Millisecond

// abandon is called for a loader that ignores its context, and may hang for good. From then on it holds up only the job's owner, as it
// would without a cache. Its result is still stored if its lease lasts.
func (j *job) abandon(key string) {
	c := j.cache
	c.o.log.Warn("a loader is still running after LoadFor, so other callers start a new load; "+
		"pass the loader's context to each query, or raise LoadFor and LeaseFor", "key", key, "load_for", c.o.load)

	c.mu.Lock()
	defer c.mu.Unlock()
	j.unshareLocked(j.tasks)
	j.freeExtraSlot(context.DeadlineExceeded)
	j.markExclusive()
}

// freeExtraSlot takes the outage that the job has met, or nil. The caller holds Cache.mu.
func (j *job) freeExtraSlot(outage error) {
	if j.extra {
		j.extra = false
		j.cache.extra.end(outage)
	}
}
