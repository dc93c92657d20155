package redisquiesce

import (
	"context"
	"time"
)

// The patience of a call is the time that it may spend waiting for the loads of other instances. A wait that ends with a value costs
// nothing, because that load began before the call's own load could have. A wait that ends without one delays the call's own load. So
// the patience is a small part of the call's time, and all waits of the call share it, also those within its loader.
//
// For example, a call has 3 s, and its loader reads two other caches, whose keys other instances are loading slowly. The first read waits
// for 300 ms and then loads by itself. The second one does not wait.
const (
	patiencePart    = 10 // time / patiencePart
	endlessPatience = 100 * 365 * 24 * time.Hour
)

// patienceIn returns the patience that a request had when it was made with a context.
func (req *request) patienceIn(ctx context.Context) time.Duration {
	patience := endlessPatience
	outer := req.caller

	// The deadline of a loader's context is that of LoadFor, unless the loader has set an earlier one. It says nothing about the time
	// that the loader's callers have.
	deadline, limited := ctx.Deadline()
	if limited && (outer == nil || deadline.Before(outer.deadline)) {
		patience = deadline.Sub(req.calledAt) / patiencePart
	}

	if j := req.outerJob(); j != nil {
		j.cache.mu.Lock()
		defer j.cache.mu.Unlock()
		patience = min(patience, j.patience)
	}
	return patience
}

// outerJob returns the job whose loader has made the request, or nil.
func (req *request) outerJob() *job {
	if req.caller == nil {
		return nil
	}
	return req.caller.requests[0].job
}

// limitWait makes the job no more patient than one of its callers.
func (j *job) limitWait(until time.Time, patience time.Duration) {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	j.patience = min(j.patience, patience)
	if until.Before(j.waitUntil) {
		j.waitUntil = until
	}
}

// mayWait reports whether all callers of the job can wait for another instance for some more time.
func (j *job) mayWait(d time.Duration) bool {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	return time.Until(j.waitUntil) > d
}

// spendPatience subtracts a wait that has brought no value from the patience of the job, and of the jobs whose loaders need it.
func (j *job) spendPatience(waited time.Duration) {
	for ; j != nil; j = j.tasks[0].asked.outerJob() {
		j.cache.mu.Lock()
		j.patience -= waited
		j.cache.mu.Unlock()
	}
}
