package redisquiesce

// One rule covers all slow loaders. Where its parts conflict, the first one wins. The owner is the caller that started the load.
//
//  1. An owner waits for its loader, so that a successful Get never leaves the owner's connection in use or broken. Nothing can show
//     that a loader does not use that connection: it may have it from a context or a variable, and from a pool that the SDK cannot see.
//     Only a refresh, which must not hold up a stale value, is left behind unless the instance's pools have seen it on that connection.
//  2. Any other caller takes another instance's value as soon as it is there (rival.go), and the loader runs on: canceling a query
//     would close its connection.
//  3. A complete value is stored, however late, while its lease lasts. It is discarded only if the end of a context can have changed it.
//
//	the loader                                            the outcome
//	is slower than that of another instance               1: the owner waits, and gets an error if its time is up
//	uses the instance's pools, and then GORM or sql.Open  1: likewise, because one query says nothing about the next
//	fails or times out, and another instance has stored   1: the owner gets the failure, which may have closed its connection
//	is interrupted on a connection older than it          1: the owner gets an error, even if the loader overlooks it
//	reads on such a connection, and outlasts LoadFor      1: the owner gets the value, because the connection is intact
//	refreshes a stale value on such a connection          1: the owner waits, and gets the loader's failure
//	refreshes a stale value otherwise                     2: the owner leaves, and the pools refuse its connection to the loader
//	belongs to a job that the caller has joined           2: that caller leaves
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

// winner returns the task or its rival, whichever has the result for a caller that has stopped waiting. It returns nil if neither has.
func (t *task) winner(isOwner bool) *task {
	// The job is looked at first, because it may end without a result as soon as it is overtaken.
	j := t.job
	isDone := j.done.Err() != nil
	rivalServes := j.overtaken.Err() != nil

	if rivalServes && isOwner {
		// The rival's result is the one in Redis, on which an outer value can depend. But the owner expects that of a loader that it has
		// passed in, and must learn of a failure that may have closed its connection.
		hasVerdict := isDone && t.next == stepDone && t.result.isVerdict()
		mayLeave := (isDone && t.next != stepDone) || (j.needsExtra && !j.loan.IsBorrowed())
		rivalServes = j.private.Err() == nil && ((hasVerdict && !j.hasOwnersLoader()) || (!hasVerdict && mayLeave))
	}

	switch {
	case rivalServes:
		return t.rival
	case isDone:
		return t
	}
	return nil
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
func watch(callers context.Context, limit time.Duration, mayHoldCallers bool) (_ context.Context, end func() bool) {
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
