package redisquiesce

import (
	_ "embed"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// A job that waits for a lease draws a ticket from a queue in Redis at each poll. A job that gets the lease reads the last ticket before
// it loads, and afterwards leaves its result in the queue with that ticket. So a waiter with that ticket, or an earlier one, knows that
// the load began after its poll. The queue exists only while somebody waits, and for a second afterwards.

//go:embed handover.lua
var handoverSource string

var handover = redis.NewScript(handoverSource)

// holdersMax is how many holders of the lease a waiter sees before it may conclude that none will hand it a result.
const holdersMax = 3

// ticket is the id of a queue, followed by a rising number of a fixed width.
type ticket = string

const queueIDBytes = 8

// covers reports whether a ticket was drawn from the same queue as another one, and not before it.
func covers(later, earlier ticket) bool {
	return len(later) == len(earlier) && len(later) > queueIDBytes && later[:queueIDBytes] == earlier[:queueIDBytes] && later >= earlier
}

// queueState is the response to a poll. Each part may be empty.
type queueState struct {
	holder       string // the id of the present lease
	last, served ticket // the last ticket of the queue, and the last one that the value serves
	value        string // a byte that says whether there is a value, and the value
	sharedLease  string // if the poll has got a turn
}

// readQueueState ignores a refusal. If Redis is full or denies the queue's key, the leases still work.
func readQueueState(command *redis.Cmd) answer {
	parts, err := command.StringSlice()
	if isSilence(err) {
		return answer{err: err}
	}
	if len(parts) < 5 {
		return answer{}
	}
	return answer{queue: &queueState{holder: parts[0], last: parts[1], served: parts[2], value: parts[3], sharedLease: parts[4]}}
}

// waiter tracks a task's polls of a key's queue, while another process holds the lease.
type waiter struct {
	polls      []poll
	holder     string
	holders    int
	lastServed ticket // if the task has the lease or a turn, its load serves the tickets up to this one
}

type poll struct {
	ticket ticket
	sentAt time.Time
}

// update takes the response to a poll, which may be nil. It returns a result if a load has begun and ended since an earlier poll. That
// result has neither a TTL nor a slot, so it is not kept in memory, and an outer value that is made from it is not cached.
func (w *waiter) update(q *queueState, leaseID string, sentAt time.Time) (result, bool) {
	if q == nil {
		return result{}, false
	}
	for _, p := range slices.Backward(w.polls) {
		if q.value != "" && covers(q.served, p.ticket) {
			return result{found: q.value[0] == rowPresent, value: []byte(q.value[1:]), readAt: p.sentAt}, true
		}
	}

	switch q.holder {
	case "":
	case leaseID:
		w.lastServed = q.last
	default:
		if len(w.polls) > 0 && !covers(q.last, w.polls[0].ticket) { // the queue has expired or was evicted
			w.polls = nil
		}
		w.polls = append(w.polls, poll{q.last, sentAt})
		if q.holder != w.holder {
			w.holders++
		}
		w.holder = q.holder
	}
	return result{}, false
}

// lastPollAfter returns a list with the last poll, if that was sent after a call. A caller that has joined too late for one result keeps
// that ticket, so that the very next load can serve it.
func (w *waiter) lastPollAfter(calledAt time.Time) []poll {
	if n := len(w.polls); n > 0 && w.polls[n-1].sentAt.After(calledAt) {
		return []poll{w.polls[n-1]}
	}
	return nil
}

// isStarving reports whether the lease keeps going to holders that hand nothing over, such as earlier SDKs or failing loaders.
func (w *waiter) isStarving(waited, loadTime time.Duration) bool {
	return w.holders > holdersMax && waited > 2*loadTime
}

func (j *job) waitCall(t *task, turnEvery time.Duration) scriptCall {
	var first ticket
	if len(t.waiter.polls) > 0 {
		first = t.waiter.polls[0].ticket
	}
	return j.queueCall(t, "wait", first, t.leaseID(j.id), newLeaseID()[:queueIDBytes], turnEvery.Microseconds())
}

func (j *job) handOverCall(t *task) scriptCall {
	value := []byte{rowAbsent}
	if t.result.found {
		value = append([]byte{rowPresent}, t.result.value...)
	}
	return j.queueCall(t, "serve", t.waiter.lastServed, value)
}

// queueCall names a queue beside the guard. Each type has its own, and so has each bound, which also applies to a loader's inner reads.
func (j *job) queueCall(t *task, args ...any) scriptCall {
	kind := fnv.New64a()
	if t.isTyped() {
		kind.Write([]byte(t.typed.id))
	}
	if t.bound != nil {
		fmt.Fprint(kind, t.bound.maxStale, t.bound.strict)
	}

	call := j.cache.callOf(handover, t.slot, args...)
	guard, _ := guardOf(j.cache.o.guardPrefix, t.key) // the key was checked before
	call.keys = append(call.keys, fmt.Sprintf("%s:w%x", guard, kind.Sum64()))
	return call
}
