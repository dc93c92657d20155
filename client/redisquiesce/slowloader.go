package redisquiesce

// One rule covers all slow loaders. Where its parts conflict, the first one wins. The owner is the caller that started the load.
//
//  1. An owner whose loader uses, or may use, the owner's own connection waits for that loader. A successful Get never leaves that
//     connection in use or broken.
//  2. Any other caller takes another instance's value as soon as it is there (rival.go), and the loader runs on: canceling a query
//     would close its connection.
//  3. A complete value is stored, however late, while its lease lasts. It is discarded only if the end of its context can have changed it.
//
//	the loader                                            the outcome
//	has sent a statement on a connection older than it    1: the owner waits, also for a refresh, and gets the loader's failure
//	was passed to Fetch, FetchMany or GetMany             1: the owner waits, because a closure may hold any connection
//	has never been seen in the instance's pools           1: the owner waits, because the SDK cannot tell
//	takes its connections from the instance's pools       2: the owner leaves, and the pools refuse its connection to the loader
//	refreshes a stale value, and is not in the first row  2: the owner leaves with the stale value, and the pools refuse likewise
//	belongs to a job that the caller has joined           2: that caller leaves
//	ignores its context, and hangs                        2: new callers start a new load (overdue.go)
//	reads its row, and renders beyond its context's end   3: the value is stored
//	has noticed that end, as by an interrupted query      3: the value is discarded, and so is one that is built from it
//	has asked for its deadline, and outlasts it           3: the value is discarded, because a socket may have timed out

import (
	"context"
	"sync/atomic"
	"time"
)

// awaitAsOwner returns when the job is done, or its owner may or must leave. For a refresh, ctx ends before the owner's time is up.
func (j *job) awaitAsOwner(ctx context.Context, timeIsUp <-chan struct{}) {
	select {
	case <-j.done.Done():
	case <-ctx.Done():
	case <-j.overtaken.Done():
		if !j.releaseOwner() {
			j.awaitDone(ctx.Done())
		}
	}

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

// releaseOwner reports whether the loader is known not to use its owner's connection. From then on, it cannot begin to.
func (j *job) releaseOwner() bool {
	asked, running := j.tasks[0].asked, j.running.Load()
	isCachesLoader := !j.inline && asked.isTyped()
	hasQueried := running != nil && running.statements.HasQueried()
	return isCachesLoader && (hasQueried || asked.typed.usesPools.Load()) && j.loan.End()
}

// winner returns the task or its rival, whichever has the result for a caller that has stopped waiting. It returns nil if neither has.
func (t *task) winner(isOwner bool) *task {
	// The job is looked at first, because it may end without a result as soon as it is overtaken.
	j := t.job
	isDone := j.done.Err() != nil
	rivalServes := j.overtaken.Err() != nil

	if rivalServes && isOwner && !j.releaseOwner() {
		// The rival's result is the one in Redis, on which an outer value can depend. But the owner expects that of a loader that it has
		// passed in, and must learn of a failure that may have closed its connection.
		isOwnersLoader := j.loadBatch != nil || !t.asked.isTyped()
		rivalServes = isDone && j.private.Err() == nil && (t.next != stepDone || (!isOwnersLoader && t.result.isVerdict()))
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
	done           chan struct{}
	toldOfDeadline atomic.Bool
}

// watch returns the context for a loader, and a function that ends it and reports whether an earlier end can have changed the result.
func watch(ctx context.Context, limit time.Duration) (_ context.Context, end func() bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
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
		socketMayHaveTimedOut := w.toldOfDeadline.Load() && !time.Now().Before(deadline)
		hadEnded := ctx.Err() != nil
		close(returned)
		cancel()
		return (<-received && hadEnded) || socketMayHaveTimedOut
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
	err := w.Context.Err()
	if err != nil {
		<-w.done
	}
	return err
}
