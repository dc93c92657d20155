// Cron is a service with a nightly job. However many instances run, each night's run happens on one of them, and never on one that is
// stopping. docs/jobs.md explains it.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/quiescehq/quiesce/client"
)

func main() {
	app, err := client.Join("shop", client.FromEnv()) // QUIESCE_ADDRS, QUIESCE_GRACE and others
	if err != nil {
		log.Fatal(err)
	}
	nightly := cmp.Or(os.Getenv("SCHEDULE"), "CRON_TZ=UTC 0 30 2 * * *") // the first field has the seconds
	if err := schedule(app, "shop/report", nightly, writeReport); err != nil {
		log.Fatal(err)
	}

	mux := http.NewServeMux()
	mux.Handle("GET /readyz", app.Readiness())
	mux.Handle("GET /metrics", app.Metrics())
	os.Exit(app.Run(&http.Server{Addr: cmp.Or(os.Getenv("ADDR"), ":8080"), Handler: app.Handler(mux)}))
}

// writeReport stands for your own job. It takes as long as REPORT_TAKES says.
func writeReport(ctx context.Context, due time.Time) error {
	takes, err := time.ParseDuration(cmp.Or(os.Getenv("REPORT_TAKES"), "0s"))
	if err != nil {
		return err
	}

	log.Printf("writing the report for %s", due.Format(time.RFC3339))
	select {
	case <-time.After(takes):
		log.Printf("finished the report for %s", due.Format(time.RFC3339))
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// job gets the time for which its run was scheduled.
type job func(ctx context.Context, due time.Time) error

// schedule runs a job at the times of a crontab line, until the instance stops.
func schedule(app *client.App, name, spec string, work job) error {
	times, err := parseSchedule(spec)
	if err != nil {
		return err
	}

	var lastSuccess atomic.Int64
	app.Gauge("job_last_success_timestamp_seconds", "When a job last succeeded on this instance, or 0.",
		func() float64 { return float64(lastSuccess.Load()) }, "name", name)

	return app.Go(name, func(ctx context.Context) error {
		var running atomic.Int64
		var failedInDrain atomic.Value // the context of that drain; one that is undone gets another
		scheduler := cron.New(cron.WithChain(cron.Recover(cron.DefaultLogger)))
		scheduler.Schedule(times, cron.FuncJob(func() {
			running.Add(1)
			defer running.Add(-1)
			due := scheduler.Entries()[0].Prev.UTC()
			switch ran, err := runOnce(app.Cutoff(), app, name, due, work); { // only a deadline interrupts a run
			case err != nil:
				app.Logger().Error("a scheduled run has failed", "job", name, "due", due, "error", err)
				if drain := app.Context(); drain.Err() != nil {
					failedInDrain.Store(drain)
				}
			case ran:
				lastSuccess.Store(time.Now().Unix())
			}
		}))

		scheduler.Start()
		<-ctx.Done()
		for running.Load() > 0 { // the drain waits for a run that has begun; the scheduler goes on, because the drain may be undone
			time.Sleep(50 * time.Millisecond)
		}
		<-scheduler.Stop().Done()
		if failedInDrain.Load() == app.Context() {
			return errors.New("its last run was not finished")
		}
		return nil
	}, client.Essential())
}

// runOnce does one run of a job, unless another instance does. It reports whether it has.
func runOnce(ctx context.Context, app *client.App, name string, due time.Time, work job) (bool, error) {
	// The lock stays taken for longer than any instance waits for it, so only one gets it. The others wait, so that one of them steps in if
	// the first begins to stop, or if the cluster is unreachable for a while.
	stopping := app.Stopping()
	lock, err := app.Lock(stopping, name+"/"+due.Format(time.RFC3339), client.WaitAtMost(10*time.Minute), client.HoldAtLeast(time.Hour))
	switch {
	case err == nil:
	case errors.Is(err, client.ErrLockBusy), stopping.Err() != nil:
		return false, nil
	default:
		return false, err
	}

	defer lock.Unlock(ctx)
	return true, work(ctx, due)
}

// parseSchedule reads a crontab line whose first field has the seconds.
func parseSchedule(spec string) (cron.Schedule, error) {
	parsed, err := cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor).Parse(spec)
	if err != nil {
		return nil, err
	}
	times, isFixed := parsed.(*cron.SpecSchedule)
	if !isFixed {
		return nil, fmt.Errorf("the schedule %q counts from the start of each instance, so each would run the job; use fixed times", spec)
	}

	const everyHour = 1<<24 - 1
	if times.Hour&everyHour == everyHour { // it keeps its intervals when clocks change
		return times, nil
	}
	zone := times.Location
	times.Location = time.UTC
	return wallClock{times, zone}, nil
}

// wallClock is due when the clocks of a zone first reach or pass one of its times. The library alone would run a job twice when clocks go
// back, and leave it out when they go forward.
type wallClock struct {
	times cron.Schedule // what the clocks show, as if that were UTC
	zone  *time.Location
}

func (c wallClock) Next(after time.Time) time.Time {
	offset := func(t time.Time) time.Duration {
		_, seconds := t.In(c.zone).Zone()
		return time.Duration(seconds) * time.Second
	}

	for shown := c.times.Next(after.Add(offset(after))); !shown.IsZero(); shown = c.times.Next(shown) {
		// Try the offset of the day before. If the clocks have changed by then, take the new one, but no time before that change.
		guess := shown.Add(-offset(shown.Add(-24 * time.Hour)))
		due := shown.Add(-offset(guess))
		if changed, _ := guess.In(c.zone).ZoneBounds(); due.Before(changed) {
			due = changed
		}
		if due.After(after) {
			return due
		}
	}
	return time.Time{}
}
