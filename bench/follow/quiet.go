package main

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
)

const (
	followMax  = 5 * time.Minute // until a cache has followed a load
	quietMax   = 30 * time.Second
	quietCheck = 500 * time.Millisecond
	quietCores = 0.1
)

// awaitQuiet waits until MySQL has purged and flushed what the load before has left, which would slow the next one.
func (b *bench) awaitQuiet(ctx context.Context) error {
	pid, _ := b.servers.PIDs()
	for began := time.Now(); time.Since(began) < quietMax; {
		watch := startWatch(pid)
		if err := load.Wait(ctx, quietCheck); err != nil {
			return err
		}
		used, err := watch.used()
		if err != nil || used.Seconds() <= quietCores*quietCheck.Seconds() {
			return err
		}
	}
	b.Say("  MySQL is still busy after %s; measuring anyway", quietMax)
	return nil
}
