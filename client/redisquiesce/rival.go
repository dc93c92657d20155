package redisquiesce

import (
	"context"
	"slices"
	"time"
)

// A job that has waited long enough for another process loads by itself, but the other load began earlier and will often end first.
// So a second job, its rival, goes on polling with copies of the tasks. The rival never loads. slowloader.go says which callers may
// take its results.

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

// overtake offers the results of the rival to the callers.
func (j *job) overtake() {
	j.cache.mu.Lock()
	defer j.cache.mu.Unlock()
	j.unshareLocked(j.tasks)
	j.markOvertaken()
	if j.tasks[0].asked.mayOutliveCaller() && j.private.Err() == nil { // the loader runs on after its callers have left
		j.keptUntil = time.Now().Add(j.cache.o.load)
	}
}
