// Package cronquiesce runs a scheduled job on one of the instances of a service. Every instance computes its times with
// [github.com/robfig/cron/v3], and takes a lock for each run, so the cluster needs no scheduler. docs/jobs.md says what can go wrong.
package cronquiesce

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/quiescehq/quiesce/client"
)

// Schedule runs a job at the times of a crontab line, each time on one instance, until this instance stops. The line has six fields, of
// which the first has the seconds, and may begin with a zone: "CRON_TZ=UTC 0 30 2 * * *". The name should begin with that of the service, as
// "shop/report" does, so that its access token may take the locks.
//
// work gets the time for which its run was scheduled. Its context ends only when the deadline of a drain requires that. A drain without
// one begins when the run has ended. A run that returns an error or panics is logged, is named by quiesce why, and is not repeated.
//
// The error wraps [client.ErrConfig] if the name or the line is invalid.
func Schedule(app *client.App, name, line string, work func(ctx context.Context, due time.Time) error) error {
	times, err := parseSchedule(line)
	if err != nil {
		return fmt.Errorf("%w: job %q: %w", client.ErrConfig, name, err)
	}
	job, err := app.NewJob(name)
	if err != nil {
		return err
	}

	s := &scheduler{app: app, name: name, job: job, times: times, work: work}
	return app.Go("schedule of "+name, s.run, client.Essential())
}

// scheduler begins the runs of one job.
type scheduler struct {
	app   *client.App
	name  string
	job   *client.Job
	times cron.Schedule
	work  func(context.Context, time.Time) error
	due   time.Time // of the next run; zero if there is none

	mu       sync.Mutex
	running  int
	failedIn context.Context // App.Context after a run has failed in a drain; one that is undone gets another
}

const (
	// lookEvery limits a sleep, because a timer does not notice that the clock was set.
	lookEvery = time.Minute

	stoppingLookEvery = 50 * time.Millisecond
)

// run is called again after a drain was undone. When ctx ends, it waits for the runs that have begun. It goes on scheduling meanwhile,
// because that drain may be undone too.
func (s *scheduler) run(ctx context.Context) error {
	s.due = s.times.Next(time.Now())
	for stopping := ctx.Done(); ; {
		wait := lookEvery
		if ctx.Err() != nil {
			if isOver, err := s.finish(); isOver {
				return err
			}
			stopping, wait = nil, stoppingLookEvery
		}

		if !s.due.IsZero() {
			wait = min(wait, time.Until(s.due))
		}
		select {
		case <-time.After(wait):
			s.beginIfDue()
		case <-stopping:
		}
	}
}

// lateMax is how late a run may begin, as after a suspend. Later, the lock of an instance that has done it may have ended.
const lateMax = 30 * time.Minute

// beginIfDue begins at most one run, however many times have passed.
func (s *scheduler) beginIfDue() {
	now, due := time.Now(), s.due
	if due.IsZero() || now.Before(due) {
		return
	}
	next := s.times.Next(now)
	s.due = next
	if now.Sub(due) > lateMax {
		s.app.Logger().Warn("a scheduled run is left to other instances, because this one has slept through its time", "job", s.name, "due", due)
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.running++
	go func() { // run waits for it
		err := s.job.RunOnce(due, next, func(ctx context.Context) error { return s.work(ctx, due.UTC()) })

		s.mu.Lock()
		defer s.mu.Unlock()
		s.running--
		if drain := s.app.Context(); err != nil && drain.Err() != nil {
			s.failedIn = drain
		}
	}()
}

// finish reports whether all runs have ended, and returns an error if the present drain has lost one.
func (s *scheduler) finish() (isOver bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failedIn == s.app.Context() {
		err = errors.New("its last run was not finished")
	}
	return s.running == 0, err
}
