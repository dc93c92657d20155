package redisquiesce

import (
	"context"
	"slices"
)

// A job that has waited long enough for another process loads by itself, but the other load began earlier and will often end first.
// So a second job, its rival, goes on polling with copies of the tasks. The rival never loads. If it gets all results first, the callers
// take those, and the job's own load is canceled.
//
// A loader that the owner has passed in is an exception. It may use the owner's variables, connection or transaction, and canceling a
// query closes its connection. So it goes on, and the owner takes the rival's results only if that load fails or its time is up.

// startRival returns the context for the direct load of some tasks, and a function that ends the rival and waits for it.
func (j *job) startRival(ctx context.Context, tasks []*task) (loading context.Context, stop func()) {
	if slices.ContainsFunc(tasks, func(t *task) bool { return !t.hasWaited }) {
		return ctx, func() {}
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

	loading, cancel := context.WithCancel(ctx)
	go func() {
		defer rival.markDone()
		if rival.awaitOthers(loading) {
			j.overtake(cancel)
		}
	}()
	return loading, func() {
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
func (j *job) overtake(cancelLoad func()) {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	if j.private.Err() != nil {
		return
	}

	j.unshareLocked(j.tasks)
	j.markOvertaken()
	if !j.hasOwnersLoader() {
		j.freeExtraSlot(nil)
		cancelLoad()
	}
}

func (j *job) hasOwnersLoader() bool { return j.loadBatch != nil || !j.tasks[0].asked.isTyped() }

// winner returns the task or its rival, whichever has the result for a caller that has stopped waiting. It returns nil if neither has.
func (t *task) winner(ctx context.Context, isOwner bool) *task {
	// The job is looked at first, because its load fails as soon as it is overtaken.
	j := t.job
	isDone := j.done.Err() != nil
	rivalServes := j.overtaken.Err() != nil

	if rivalServes && isOwner && j.hasOwnersLoader() {
		hasOwnResult := isDone && t.next == stepDone && !t.result.outage && (t.result.err == nil || ctx.Err() == nil)
		rivalServes = !hasOwnResult && j.private.Err() == nil
	}

	switch {
	case rivalServes:
		return t.rival
	case isDone:
		return t
	}
	return nil
}
