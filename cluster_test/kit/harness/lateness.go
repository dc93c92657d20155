package harness

import (
	"sync/atomic"
	"time"
)

// beat is how long Lateness sleeps between two measurements.
const beat = 10 * time.Millisecond

// Lateness measures how much longer programs wait on this machine than they asked for, from now until the test ends. It
// sleeps for a beat again and again. The returned function returns the sum of the time by which these sleeps were too
// long. That is almost nothing on an idle machine, and most of the elapsed time on a machine that is overloaded or was
// suspended.
//
// A test with a limit in real time adds this sum to the limit, so that it does not fail because of the machine:
//
//	late := harness.Lateness(t)
//	began := time.Now()
//	...
//	if took := time.Since(began); took > limit+late() {
func Lateness(t T) func() time.Duration {
	var late atomic.Int64 // nanoseconds
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for began := time.Now(); ; {
			select {
			case <-time.After(beat):
			case <-stop:
				return
			}
			now := time.Now()
			late.Add(int64(now.Sub(began) - beat))
			began = now
		}
	}()
	t.Cleanup(func() { close(stop); <-stopped })
	return func() time.Duration { return time.Duration(late.Load()) }
}
