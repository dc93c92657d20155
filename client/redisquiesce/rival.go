package redisquiesce

import (
	"context"
	"slices"
	"time"
)

// A job that has waited long enough for another process loads by itself, but the other load began earlier and will often end first.
// So a second job, its rival, goes on polling with copies of the tasks. The rival never loads. If it gets all results first, the callers
// that have joined the job take those.
//
// A running loader is not canceled, because it may use its owner's connection, and canceling a query closes that. Nor can the owner use
// the connection meanwhile. So the owner waits until its loader returns or its time runs out.

// reservePart is the part of its time that an owner keeps for using the rival's results.
const reservePart = 20 // time / reservePart

// startRival returns a function that ends the rival and waits for it.
func (j *job) startRival(ctx context.Context, tasks []*task) (stop func()) {
	if slices.ContainsFunc(tasks, func(t *task) bool { return !t.hasWaited }) {
		return func() {}
	}

	rival := j.cache.newJob()
	rival.began = j.began
	for _, t := range j.tasks {
		twin := *t
		twin.job = rival
		if slices.Contains(tasks, t) {
			twin.next = stepLease
		}
		t.rival = &twin
		rival.tasks = append(rival.tasks, &twin)
	}

	polling, cancel := context.WithCancel(ctx)
	go func() {
		defer rival.markDone()
		if rival.awaitOthers(polling) {
			j.overtake()
		}
	}()
	return func() {
		cancel()
		<-rival.done.Done()
	}
}

// awaitOthers polls until other loads have served all tasks, and reports whether they have. It gives up if Redis fails, or if it gets a
// lease, which shows that nobody else is loading that key.
func (j *job) awaitOthers(ctx context.Context) bool {
	for len(j.at(stepLease)) > 0 && len(j.at(stepLoad, stepLoadDirectly)) == 0 && j.pauseBeforePoll(ctx) == nil {
		if j.tasks[0].isTyped() {
			j.lookAgain(ctx)
		}
		j.lease(ctx, false)
	}

	var releases []scriptCall
	for _, t := range j.at(stepLoad) {
		releases = append(releases, j.releaseCall(&t.request))
	}
	j.cache.runMany(ended, releases)
	return len(j.at(stepDone)) == len(j.tasks)
}

// overtake lets the callers take the results of the rival, unless the load reads in its owner's transaction.
func (j *job) overtake() {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	if j.private.Err() != nil {
		return
	}

	j.unshareLocked(j.tasks)
	j.markOvertaken()
	if j.tasks[0].asked.mayOutliveCaller() { // an owner that leaves with a value must not find its connection closed
		j.keptUntil = time.Now().Add(j.cache.o.load)
	}
}

// nearlyOutOfTime returns a channel that signals when only the reserve of a caller is left. A loader also has the deadlines of its callers.
func (l *lookup) nearlyOutOfTime(ctx context.Context) <-chan time.Time {
	deadline, limited := ctx.Deadline()
	if !limited {
		return nil
	}

	for outer := l.caller; outer != nil; outer = outer.parent {
		if j := outer.requests[0].job; j != nil {
			j.cache.mu.Lock()
			if j.callers > 0 && !j.deadline.IsZero() && j.deadline.Before(deadline) {
				deadline = j.deadline
			}
			j.cache.mu.Unlock()
		}
	}
	return time.After(time.Until(deadline) - deadline.Sub(l.calledAt)/reservePart)
}

// awaitEitherResult is for an owner whose time is nearly up. It returns as soon as the job or its rival can serve that owner.
func (j *job) awaitEitherResult(ctx context.Context) {
	select {
	case <-j.overtaken.Done():
		if j.private.Err() == nil {
			return
		}
	case <-j.done.Done():
	case <-ctx.Done():
	}

	select {
	case <-j.done.Done():
	case <-ctx.Done():
	}
}

// winner returns the task or its rival, whichever has the result for a caller that has stopped waiting. It returns nil if neither has.
func (t *task) winner(ctx context.Context, isOwner bool) *task {
	// The job is looked at first, because it may end without a result as soon as it is overtaken.
	j := t.job
	isDone := j.done.Err() != nil
	rivalServes := j.overtaken.Err() != nil

	if rivalServes && isOwner {
		hasOwnResult := isDone && t.next == stepDone && t.result.isVerdict() && (t.result.err == nil || ctx.Err() == nil)

		// The rival's result is the one in Redis, on which an outer value can depend. But the owner expects that of a loader that it has passed in.
		isOwnersLoader := j.loadBatch != nil || !t.asked.isTyped()
		rivalServes = j.private.Err() == nil && (!isOwnersLoader || !hasOwnResult)
	}

	switch {
	case rivalServes:
		return t.rival
	case isDone:
		return t
	}
	return nil
}
