package load

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const pacedCallers = 32

// Paced calls do n times at a rate per second. It uses many goroutines, so that a slow call does not delay the next one.
func Paced(ctx context.Context, n, rate int, do func(ctx context.Context, k int) error) error {
	var next atomic.Int64
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	for range pacedCallers {
		group.Go(func() error {
			timer := time.NewTimer(time.Hour)
			defer timer.Stop()
			for {
				k := int(next.Add(1)) - 1
				if k >= n {
					return nil
				}
				timer.Reset(time.Until(began.Add(time.Duration(k) * time.Second / time.Duration(rate))))
				select {
				case <-timer.C:
				case <-ctx.Done():
					return context.Cause(ctx)
				}
				if err := do(ctx, k); err != nil {
					return fmt.Errorf("write %d: %w", k, err)
				}
			}
		})
	}
	return group.Wait()
}
