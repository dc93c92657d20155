// Package pause lets a goroutine wait for some time, unless its context ends first, and calculates the delays of retries.
package pause

import (
	"context"
	"time"
)

// For waits for a duration, and returns nil. If ctx ends first, it returns the cause of that. It does not wait, and returns
// nil, if the duration is not positive.
func For(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Doubled returns the first delay after it has been doubled a number of times, but at most the limit.
func Doubled(first, limit time.Duration, times int) time.Duration {
	times = max(times, 0)
	if first > limit>>times {
		return limit
	}
	return first << times
}
