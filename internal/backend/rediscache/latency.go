package rediscache

import (
	"context"
	"slices"
	"time"
)

// latencyTrips is the number of round trips that Latency measures per server.
const latencyTrips = 5

func (t *redisTarget) Latency(ctx context.Context) (time.Duration, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return 0, t.fail(ctx, "latency", err)
	}
	medians := make([]time.Duration, len(l.nodes))
	err = atOnce(len(l.nodes), func(i int) error {
		conn := l.nodes[i].client.Conn()
		defer func() { _ = conn.Close() }()          // only returns it to the pool
		if err := conn.Time(ctx).Err(); err != nil { // the first request on a new connection takes longer
			return err
		}
		took := make([]time.Duration, latencyTrips)
		for j := range took {
			began := time.Now()
			if err := conn.Time(ctx).Err(); err != nil {
				return err
			}
			took[j] = time.Since(began)
		}
		slices.Sort(took)
		medians[i] = took[latencyTrips/2]
		return nil
	})
	if err != nil {
		t.fleet.recheck(l)
		return 0, t.fail(ctx, "latency", err)
	}
	return slices.Max(medians), nil
}
