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

// writeReport stands for your own job.
func writeReport(_ context.Context, due time.Time) error {
	log.Printf("writing the report for %s", due.Format(time.RFC3339))
	return nil
}

// job gets the time for which its run was scheduled.
type job func(ctx context.Context, due time.Time) error

// schedule runs a job at the times of a crontab line, until the instance stops.
func schedule(app *client.App, name, spec string, work job) error {
	times, err := cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor).Parse(spec)
	if err != nil {
		return err
	}
	if _, isInterval := times.(cron.ConstantDelaySchedule); isInterval {
		return fmt.Errorf("the schedule %q counts from the start of each instance, so each would run the job; use fixed times", spec)
	}

	var lastSuccess atomic.Int64
	app.Gauge("job_last_success_timestamp_seconds", "When a job last succeeded on this instance, or 0.",
		func() float64 { return float64(lastSuccess.Load()) }, "name", name)

	return app.Go(name, func(ctx context.Context) error {
		scheduler := cron.New(cron.WithChain(cron.Recover(cron.DefaultLogger)))
		scheduler.Schedule(times, cron.FuncJob(func() {
			due := scheduler.Entries()[0].Prev.UTC()
			switch ran, err := runOnce(ctx, app, name, due, work); {
			case err != nil:
				app.Logger().Error("a scheduled run has failed", "job", name, "due", due, "error", err)
			case ran:
				lastSuccess.Store(time.Now().Unix())
			}
		}))

		scheduler.Start()
		<-ctx.Done()
		<-scheduler.Stop().Done() // the drain waits for a run that has begun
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
