package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// The lock of a run stays taken for longer than any instance waits for it, so only one gets it. The others wait, so that one of them steps
// in if the first begins to stop, or if the cluster is unreachable for a while.
const (
	runLockWait = 10 * time.Minute
	runLockHold = time.Hour
)

// Job is work that every instance of a service schedules for the same times, and of which each run happens on one of them. It is for
// adapters of schedulers; an application uses package cronquiesce.
type Job struct {
	app         *App
	name        string
	lastSuccess atomic.Int64 // on this instance, in seconds since 1970
}

// NewJob declares a job. Its name begins the names of its locks, so it should begin with that of the service.
//
// ErrConfig means that the name is empty, too long or taken, or that there are 256 jobs already.
func (a *App) NewJob(name string) (*Job, error) {
	if err := a.jobs.declare(name); err != nil {
		return nil, fmt.Errorf("%w: job %q: %w", ErrConfig, name, err)
	}

	j := &Job{app: a, name: name}
	a.gate.jobPanics.begin(name)(false) // so that a rollout can compare the job, wherever it has run
	a.Gauge("job_last_success_timestamp_seconds", "When a job last succeeded on this instance, or 0.",
		func() float64 { return float64(j.lastSuccess.Load()) }, "name", name)
	return j, nil
}

// RunOnce does the run that is due at some time, unless another instance does, or this one is stopping. next is the time of the run after it,
// or zero if there is none. The context of work is [App.Cutoff], and a drain without a deadline begins only when work has returned.
//
// It returns and logs the error of work, of its panic, or of the lock. The cluster learns only that the run has failed.
func (j *Job) RunOnce(due, next time.Time, work func(context.Context) error) error {
	a := j.app
	due = due.UTC()
	attempt := a.jobs.begin(j.name)
	defer a.jobs.end(attempt)
	note := func(result string) {
		a.jobs.learn(api.Job{Name: j.name, Due: due.Unix(), Result: result, Where: a.options.name})
	}

	stopping, ctx := a.Stopping(), a.Cutoff()
	if stopping.Err() != nil {
		return nil
	}
	lock, err := a.Lock(stopping, j.name+"/"+due.Format(time.RFC3339), WaitAtMost(runLockWait), HoldAtLeast(runLockHold))
	if err != nil && (errors.Is(err, ErrLockBusy) || stopping.Err() != nil) {
		return nil
	}

	if err == nil {
		defer lock.Unlock(ctx) //nolint:errcheck // the lock ends by itself, and nobody waits for that
		a.jobs.start(attempt)
		if !next.IsZero() {
			defer time.AfterFunc(time.Until(next), func() { note(api.JobOverdue) }).Stop()
		}
		err = j.protected(ctx, work)
	}

	if err == nil {
		j.lastSuccess.Store(time.Now().Unix())
		note(api.JobSucceeded)
	} else {
		a.log.Error("a scheduled run has failed", "job", j.name, "due", due, "error", err)
		note(api.JobFailed)
	}

	if stopping.Err() != nil { // the instance may be gone before its next keepalive
		a.member.nudge()
	}
	return err
}

// protected calls work, logs a panic with its stack, and returns it as an error.
func (j *Job) protected(ctx context.Context, work func(context.Context) error) (err error) {
	end := j.app.gate.jobPanics.begin(j.name)
	defer func() {
		p := recover()
		end(p != nil)
		if p != nil {
			err = fmt.Errorf("panic: %v", p)
			logPanic(j.app.log, fmt.Sprintf("job %q", j.name), p)
		}
	}()
	return work(ctx)
}

// awaitRuns keeps the instance in service until the runs of its jobs have ended, or the drain gets a deadline. No further run begins,
// because App.Stopping has ended.
func (d *drain) awaitRuns() {
	var told []string
	for {
		running, isIdle, changed := d.app.jobs.running()
		if killAt, _ := d.pace.killed(); isIdle || !killAt.IsZero() {
			return
		}

		if !slices.Equal(running, told) {
			told = running
			d.enter(PhaseAnnounce)
			d.app.leftovers.setRunning(running)
			d.reports.repeat()
			d.app.log.Info("serving until the scheduled runs have ended", "running", running)
		}

		select {
		case <-changed:
		case <-d.pace.hurried:
		case <-d.ctx.Done():
			return
		}
	}
}
