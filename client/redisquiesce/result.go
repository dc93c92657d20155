package redisquiesce

import (
	"errors"
	"time"
)

// result is a job's outcome for one key: a hit, or the value or error of a load in any process. The zero result serves nobody.
type result struct {
	entry
	err     error
	ofBatch bool // it comes from the batch loader of the job's owner

	readAt   time.Time // the lookup or the load began after this time
	storedAt time.Time // the lease still held after this time; zero if the value was not stored
	prefix   string    // of the stored value, which stands for its tokens
}

// mayServe reports whether a caller may have a result. l is the caller's own lookup, and the owner is the caller that started the job.
func mayServe(r *result, l *lookup, isOwner bool) bool {
	switch {
	case r.readAt.IsZero():
		return false
	case isOwner:
		return true
	case r.private, r.ofBatch && r.err != nil: // the error of a batch may be about another key, or about its owner's deadline
		return false
	case errors.Is(r.err, errNoConnection): // this caller may hold one of the connections, so another load would fail too
		return true
	case r.outage && l.needsRefresh(): // it takes the stale value, instead of asking a failing MySQL again
		return true
	}

	// With AllowStale, a hit may have used up a part of the allowed age already.
	currentAt := r.readAt
	if r.hit && l.allowStale > 0 {
		currentAt = r.validAt
	}
	isRecent := currentAt.Add(l.allowStale).After(l.calledAt)
	if isRecent && !r.hit {
		return true
	}

	// A lease that has held shows that its key has not changed. It says nothing about tokens, or about the keys of a lineage.
	hasLineage := l.isTyped() && len(contentsOf(r.value).lineage) > 0
	isUnchanged := r.storedAt.After(l.calledAt) && r.prefix == l.prefix && !hasLineage

	// What Redis shows counts only within the bound, because the cluster may be behind.
	return (isRecent || isUnchanged) && r.loadedMs >= l.notBeforeMs
}
