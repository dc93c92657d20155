package client

import (
	"context"
	"math/rand/v2"
	"time"
)

const (
	backoffBase = 20 * time.Millisecond
	backoffMax  = time.Second
)

// backoff returns the wait before attempt n (from 1), with full jitter: a random time up to a bound that grows
// exponentially. It ignores a server's Retry-After, because the clients of a stopped node must spread out, and another
// node may be able to answer.
func backoff(n int) time.Duration {
	return rand.N(min(backoffMax, backoffBase<<min(n, 6)))
}

// pause waits, or returns early with the context's cause.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}

// jitterParts determines the largest part of a period by which it may be shortened.
const jitterParts = 5

// early returns a random factor a little below 1, by which a period is shortened. So processes of one deployment that
// started together do not all send requests together. A period is never made longer, because leases must be renewed in
// time.
func early() float64 { return 1 - rand.Float64()/jitterParts }

func jittered(d time.Duration) time.Duration { return time.Duration(float64(d) * early()) }
