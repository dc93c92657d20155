package client

import (
	"context"
	"fmt"
	"math/bits"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// The callers of Barrier share requests, so that a slow cluster gets fewer of them and not more. A request can only answer the
// callers that arrived before it was sent. Later callers gather for the next request, which is sent when the earlier one has been
// answered. No caller can cancel a request, because that would close its connection.
//
// If a cache lags by 300 ms, waiting for two answers in a row would take a caller with 500 ms too long. So the next request is
// also sent when its callers have used between a quarter and half of their time. For the same reason, callers share a request only if
// their times are within a factor of two.

// barriersOut limits the requests of one queue that are under way.
const barriersOut = 4

// barrierQueues has the barriers that a client has sent or is about to send.
type barrierQueues struct {
	client        *Client
	expectsCaches atomic.Bool

	mu     sync.Mutex // also guards the queues and their requests
	queues map[barrierKind]*barrierQueue
	closed bool
}

// barrierKind is equal for the callers that can share a request.
type barrierKind struct {
	caches    string
	magnitude int // of the time that the callers wait
}

func barrierKindOf(caches []string, wait time.Duration) barrierKind {
	kind := barrierKind{magnitude: bits.Len64(millis(wait))}
	if len(caches) > 0 {
		kind.caches = fmt.Sprintf("%q", caches)
	}
	return kind
}

// barrierQueue exists while a request of its kind is under way.
type barrierQueue struct {
	kind   barrierKind
	caches []string
	out    int
	next   *barrierRequest // nil while no caller waits for a request to be sent
}

// barrierRequest is one request with its callers.
type barrierRequest struct {
	queue   *barrierQueue
	callers int
	wanted  context.Context // ends when the last caller has left, after which the request is not retried
	abandon context.CancelFunc
	overdue bool // it need not wait for earlier requests any more
	timer   *time.Timer

	// The cluster must answer in time for each caller that has no answer yet. Callers that ask again can fall back on their last answer.
	firstDue time.Time // the earliest time of the callers without an answer
	lastDue  time.Time // the latest time of all callers

	done     chan struct{} // closed when the remaining fields are set
	result   api.BarrierResult
	timedOut bool // the cluster has waited as long as it was allowed to
	err      error
}

// await returns the answer to a request that is sent after the call. It asks again if another caller had less time.
func (b *barrierQueues) await(ctx context.Context, caches []string) (api.BarrierResult, error) {
	wait := barrierWait(ctx)
	due := time.Now().Add(wait)
	kind := barrierKindOf(caches, wait)

	var last *barrierRequest
	for {
		r := b.join(kind, caches, due, last != nil)
		if r == nil {
			return api.BarrierResult{}, giveUp(barrierCall, 0, false, nil, ErrClosed)
		}

		var timeUp <-chan time.Time
		if last != nil {
			timeUp = time.After(time.Until(due))
		}
		select {
		case <-r.done:
			if !r.timedOut || time.Until(due) <= time.Millisecond {
				return r.result, r.err
			}
			last = r
			continue
		case <-timeUp:
		case <-ctx.Done():
		}

		b.leave(r)
		if last != nil && !time.Now().Before(due) {
			return last.result, nil
		}
		failure := b.client.outage.failure()
		return api.BarrierResult{}, giveUp(barrierCall, 1, failure == nil, failure, context.Cause(ctx))
	}
}

// join adds a caller to a request that has not been sent yet. It returns nil if the client is closed.
func (b *barrierQueues) join(kind barrierKind, caches []string, due time.Time, again bool) *barrierRequest {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil
	}

	q := b.queues[kind]
	if q == nil {
		q = &barrierQueue{kind: kind, caches: slices.Clone(caches)}
		b.queues[kind] = q
	}
	if q.next == nil {
		q.next = b.newRequest(q)
	}

	r := q.next
	r.callers++
	if !again && (r.firstDue.IsZero() || due.Before(r.firstDue)) {
		r.firstDue = due
	}
	if due.After(r.lastDue) {
		r.lastDue = due
	}

	b.sendIfDueLocked(q)
	return r
}

func (b *barrierQueues) newRequest(q *barrierQueue) *barrierRequest {
	r := &barrierRequest{queue: q, done: make(chan struct{})}
	r.wanted, r.abandon = context.WithCancel(b.client.life)
	longestWait := time.Millisecond << q.kind.magnitude
	r.timer = time.AfterFunc(longestWait/barriersOut, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		r.overdue = true
		b.sendIfDueLocked(q)
	})
	return r
}

// leave removes a caller that has stopped waiting.
func (b *barrierQueues) leave(r *barrierRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r.callers--
	if r.callers > 0 {
		return
	}
	r.abandon()
	if r.queue.next == r {
		r.queue.takeNext()
	}
}

func (q *barrierQueue) takeNext() *barrierRequest {
	r := q.next
	r.timer.Stop()
	q.next = nil
	return r
}

// sendIfDueLocked starts the next request of a queue if its time has come. After close, a queue has a next request only while
// an earlier one is under way, for which Client.Close still waits.
func (b *barrierQueues) sendIfDueLocked(q *barrierQueue) {
	if q.next == nil {
		return
	}
	mayOverlap := q.next.overdue && q.out < barriersOut
	if q.out > 0 && !mayOverlap {
		return
	}
	r := q.takeNext()
	q.out++
	b.client.joined.Go(func() {
		b.send(r)
		b.finish(r)
	})
}

func (b *barrierQueues) send(r *barrierRequest) {
	sent := time.Now()
	due := r.firstDue
	if due.Before(sent) { // all callers have an answer, or it is too late for the first of them
		due = r.lastDue
	}
	wait := max(due.Sub(sent).Truncate(time.Millisecond), time.Millisecond)
	body := api.Barrier{WaitMs: millis(wait), Caches: r.queue.caches}
	request := call{method: http.MethodPost, path: barrierPath, body: body, answer: &r.result, parks: wait, wanted: r.wanted}
	r.err = b.client.doUnlessAway(b.client.life, request)
	r.timedOut = r.err == nil && !r.result.Current && time.Since(sent) >= wait
}

func (b *barrierQueues) finish(r *barrierRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r.abandon()
	close(r.done)
	q := r.queue
	q.out--
	if q.next != nil {
		q.next.overdue = true // it takes the place of the answered request, even if an earlier request hangs
	}
	b.sendIfDueLocked(q)
	if q.out == 0 {
		delete(b.queues, q.kind)
	}
}

// close refuses later callers, so that Client.Close can wait for the goroutines.
func (b *barrierQueues) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
}
