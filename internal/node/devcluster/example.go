package devcluster

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// Names in the example.
const (
	ExampleService = "shop"
	ExampleLock    = "billing"
)

// The example is slow enough to be watched.
const (
	startTime = time.Second
	flushTime = 2 * time.Second
	jobTime   = 15 * time.Second
)

// Example runs three instances of a service until ctx ends, and starts each anew when it has stopped, as a platform
// would. They take turns at a job that only one may do at a time.
func (c *Cluster) Example(ctx context.Context, log *slog.Logger) {
	var all sync.WaitGroup
	for i := range size {
		all.Go(func() {
			for ok := true; ok; ok = pause.For(ctx, startTime) == nil {
				if err := c.instance(ctx, fmt.Sprint("web-", i+1), log); err != nil {
					log.Error("the example cannot start an instance", "error", err)
				}
			}
		})
	}
	all.Wait()
}

func (c *Cluster) instance(ctx context.Context, name string, log *slog.Logger) error {
	app, err := client.Join(ExampleService, client.Addrs(c.Addrs...), client.Name(name), client.Signals(nil), client.LameDuck(time.Second), client.Logger(log))
	if err != nil {
		return err
	}
	defer app.Close()
	defer context.AfterFunc(ctx, app.Close)()

	app.Flush("carts", func(ctx context.Context) (int, error) {
		_ = pause.For(ctx, flushTime)
		return 0, nil
	})
	if err := app.Go(ExampleLock, func(ctx context.Context) error { return job(ctx, app) }); err != nil {
		return err
	}

	app.Run()
	return nil
}

// job works for a while under the lock, again and again. It gives the lock back early when it is asked to.
func job(ctx context.Context, app *client.App) error {
	for ok := true; ok; ok = pause.For(ctx, startTime) == nil {
		lock, err := app.Lock(ctx, ExampleLock)
		if err != nil {
			continue // the wait was cancelled, or there is no leader
		}

		select {
		case <-time.After(jobTime):
		case <-lock.Revoked():
		case <-lock.Done():
		case <-ctx.Done():
		}
		_ = lock.Unlock(context.WithoutCancel(ctx)) // otherwise it ends with the lease
	}
	return nil
}
