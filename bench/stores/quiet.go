package stores

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/system"
)

const (
	quietMax   = 30 * time.Second
	quietCheck = 500 * time.Millisecond
	quietCores = 0.1
)

// AwaitQuiet waits until MySQL has purged and flushed what the load before has left, which would slow the next one. If that takes too
// long, it says so and returns nil.
func (p *Pair) AwaitQuiet(ctx context.Context, say func(format string, a ...any)) error {
	pid, _ := p.PIDs()
	for began := time.Now(); time.Since(began) < quietMax; {
		watch := system.StartWatch(pid)
		if err := load.Wait(ctx, quietCheck); err != nil {
			return err
		}
		used, err := watch.Used()
		if err != nil || used.Seconds() <= quietCores*quietCheck.Seconds() {
			return err
		}
	}
	say("  MySQL is still busy after %s; measuring anyway", quietMax)
	return nil
}
