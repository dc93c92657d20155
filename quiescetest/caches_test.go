package quiescetest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestCaches_BarrierAndWaitEndWhenEarlierEventsAreDelivered(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]func(context.Context, *client.Client) error{
		"Barrier":   func(ctx context.Context, c *client.Client) error { return c.Barrier(ctx) },
		"WaitCache": func(ctx context.Context, c *client.Client) error { return c.WaitCache(ctx, "orders") },
	} {
		synctest.Test(t, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatalf("%s: got %v, want no error", name, err)
				}
			}
			cluster := quiescetest.New()
			c, err := client.New(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: cluster.HTTPClient()})
			check(err)
			defer c.Close()
			check(cluster.PutMapping("orders"))
			check(wait(t.Context(), c))

			_, err = c.Enqueue(t.Context(), "orders", 1)
			check(err)
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			err = wait(ctx, c)
			if !errors.Is(err, client.ErrCacheBehind) || !strings.Contains(err.Error(), "Deliver") || time.Since(began) > 5*time.Second {
				t.Errorf("%s returns %v after %v with a pending event", name, err, time.Since(began))
			}

			ended := make(chan error)
			go func() { ended <- wait(t.Context(), c) }()
			synctest.Wait()
			_, err = c.Enqueue(t.Context(), "orders", 2)
			check(err)
			check(cluster.Deliver("orders", "1"))
			check(<-ended)
		})
	}
}
