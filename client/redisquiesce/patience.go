package redisquiesce

import (
	"context"
	"time"
)

// The patience of a call is the time that it may spend waiting for the loads of other instances before one more load begins, which
// turn.go arranges. A wait that ends with a value costs nothing, because that load began before the call's own load could have. A wait
// that ends without one delays the call. So the patience is a small part of the call's time, and all waits of the call share it, also
// those within its loader.
//
// For example, a call has 3 s, and its loader reads two other caches, whose keys other instances are loading slowly. The first read waits
// for 300 ms and then asks for a turn to load. The second one asks at once.
const (
	patiencePart = 10 // time / patiencePart
	endlessTime  = 100 * 365 * 24 * time.Hour
)

// allowance has the times by which a call limits its waits.
type allowance struct {
	callTime time.Duration // from the call to its deadline
	patience time.Duration // what is left of it
}

var endlessAllowance = allowance{callTime: endlessTime, patience: endlessTime}

func (a allowance) within(other allowance) allowance {
	return allowance{callTime: min(a.callTime, other.callTime), patience: min(a.patience, other.patience)}
}

// allowanceIn returns the allowance that a request had when it was made with a context.
func (req *request) allowanceIn(ctx context.Context) allowance {
	own := endlessAllowance
	outer := req.caller

	// The deadline of a loader's context is that of LoadFor, unless the loader has set an earlier one. It says nothing about the time
	// that the loader's callers have.
	deadline, limited := ctx.Deadline()
	if limited && (outer == nil || deadline.Before(outer.deadline)) {
		own.callTime = deadline.Sub(req.calledAt)
		own.patience = own.callTime / patiencePart
	}

	if j := req.outerJob(); j != nil {
		return own.within(j.leastAllowance())
	}
	return own
}

func (j *job) leastAllowance() allowance {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	return j.allowance
}

// outerJob returns the job whose loader has made the request, or nil.
func (req *request) outerJob() *job {
	if req.caller == nil {
		return nil
	}
	return req.caller.requests[0].job
}

// limitWait makes the job no more patient than one of its callers.
func (j *job) limitWait(until time.Time, callers allowance) {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	j.allowance = j.allowance.within(callers)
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
		j.allowance.patience -= waited
		j.cache.mu.Unlock()
	}
}
