package redisquiesce

// Three rules cover all slow loaders. The owner is the caller that started the load.
//
//  1. A request that would succeed without the cache, with a tenth of its time to spare, succeeds with it. So a caller waits for the
//     loads of other instances for at most a tenth of its time (patience.go), and then one more instance loads (turn.go). If that load
//     hangs too, the request may fail, because the next one begins only after WaitFor, or for a later caller.
//  2. An owner waits for its loader, so that a successful Get never leaves the owner's connection in use or broken. Nothing can show
//     that a loader does not use that connection: it may have it from a context or a variable, and from a pool that the SDK cannot see.
//     Only a refresh, which must not hold up a stale value, is left behind unless the instance's pools have seen it on that connection.
//  3. A complete value is stored, however late, while its lease lasts. It is discarded only if the end of a context can have changed it.
//
//	the loader                                            the outcome
//	runs on another instance, and is fast                 1: the caller gets that value
//	runs on another instance, and is slow or hangs        1: one waiter loads too, and all get the first value
//	is slower than that of another instance               2: the owner waits, and gets an error if its time is up
//	fails or times out, and another instance has stored   2: the owner gets the failure, which may have closed its connection
//	is interrupted on a connection older than it          2: the owner gets an error, even if the loader overlooks it
//	reads on such a connection, and outlasts LoadFor      2: the owner gets the value, because the connection is intact
//	refreshes a stale value on such a connection          2: the owner waits, and gets the loader's failure
//	refreshes a stale value otherwise                     2: the owner leaves, and the pools refuse its connection to the loader
//	ignores its context, and hangs                        2: new callers start a new load (overdue.go)
//	reads its row, and renders beyond its context's end   3: the value is stored
//	does so after the call that has passed it in is over  3: the value is discarded, because a closure may use that call's context too
//	has noticed that end, as by an interrupted query      3: the value is discarded, and so is one that is built from it
//	has asked for its deadline, and outlasts it           3: the value is discarded, because a socket may have timed out

import (
	"context"
	"sync/atomic"
	"time"
)

// awaitAsOwner returns when the job is done, or its owner may or must leave. For a refresh, ctx ends before the owner's time is up.
func (j *job) awaitAsOwner(ctx context.Context, timeIsUp <-chan struct{}) {
	j.awaitDone(ctx.Done())
	if !j.loan.End() {
		j.awaitDone(timeIsUp)
	}
}

func (j *job) awaitDone(limit <-chan struct{}) {
	select {
	case <-j.done.Done():
	case <-limit:
	}
}

// hasOwnersLoader reports whether the owner has passed the loader to its call, as to Fetch. j may be nil.
func (j *job) hasOwnersLoader() bool {
	return j != nil && (j.loadBatch != nil || !j.tasks[0].asked.isTyped())
}

// watchedContext shows whether a loader has noticed the end of its context. A call of Done does not show that, because every query makes
// one. So when the context ends, one value is sent on the channel before it is closed. If nobody receives it, nobody has noticed.
type watchedContext struct {
	context.Context
	done                   chan struct{}
	isUsed, toldOfDeadline atomic.Bool
}

// watch returns the context for a loader, and a function that ends it and reports whether an earlier end can have changed the result.
// A closure may also hold its caller's context, which cannot be watched. If it uses contexts at all, it may have noticed that one's end.
func watch(callers context.Context, limit time.Duration, mayHoldCallers bool) (_ *watchedContext, end func() bool) {
	ctx, cancel := context.WithTimeout(callers, limit)
	w := &watchedContext{Context: ctx, done: make(chan struct{})}
	returned, received := make(chan struct{}), make(chan bool, 1)
	context.AfterFunc(ctx, func() {
		defer close(w.done)
		select {
		case w.done <- struct{}{}:
			received <- true
		case <-returned:
			received <- false
		}
	})

	return w, func() bool {
		deadline, _ := ctx.Deadline()
		isLate := !time.Now().Before(deadline) // a socket may time out before the context does
		callersDeadline, _ := callers.Deadline()
		callersHaveLeft := callers.Err() != nil || (callersDeadline.Equal(deadline) && isLate)
		hadEnded := ctx.Err() != nil
		close(returned)
		cancel()
		mayHaveNoticedCallers := mayHoldCallers && w.isUsed.Load() && callersHaveLeft
		return (<-received && hadEnded) || (w.toldOfDeadline.Load() && isLate) || mayHaveNoticedCallers
	}
}

func (w *watchedContext) Deadline() (time.Time, bool) {
	w.toldOfDeadline.Store(true)
	return w.Context.Deadline()
}

func (w *watchedContext) Done() <-chan struct{} {
	_ = w.Err() // after the end, the channel must be ready at once
	return w.done
}

func (w *watchedContext) Err() error {
	w.isUsed.Store(true)
	err := w.Context.Err()
	if err != nil {
		<-w.done
	}
	return err
}
