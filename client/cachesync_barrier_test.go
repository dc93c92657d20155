package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// laggingCluster answers a barrier when its caches have caught up with the moment of the request. The cache "paused" never does.
type laggingCluster struct {
	lag                time.Duration
	requests, canceled atomic.Int64
}

func (l *laggingCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	l.requests.Add(1)
	var asked api.Barrier
	if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
		return nil, err
	}
	wait := time.Duration(asked.WaitMs) * time.Millisecond
	result := api.BarrierResult{Current: l.lag <= wait, Cache: "orders", Reason: api.CacheChangesUnread}
	if slices.Contains(asked.Caches, "paused") {
		wait = 0
		result = api.BarrierResult{Cache: "paused", Reason: api.CachePaused}
	}
	if err := pause(r.Context(), min(wait, l.lag)); err != nil {
		l.canceled.Add(1)
		return nil, err
	}
	body, err := json.Marshal(result)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func (l *laggingCluster) client(t *testing.T) *Client {
	c, err := New(Config{Addrs: []string{"127.0.0.1:1"}, HTTPClient: &http.Client{Transport: l}})
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

func timedBarrier(c *Client, limit time.Duration, caches ...string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	began := time.Now()
	err := c.Barrier(ctx, caches...)
	return time.Since(began), err
}

// G10: a true barrier that returns sooner than the lag has relied on a request from before its call.
func TestBarrier_CallersShareOnlyRequestsThatAreSentLater(t *testing.T) {
	t.Parallel()
	for lag, requestsMax := range map[time.Duration]int64{20 * time.Millisecond: 102, 300 * time.Millisecond: 30, time.Hour: 30} {
		synctest.Test(t, func(t *testing.T) {
			cluster := &laggingCluster{lag: lag}
			c := cluster.client(t)
			var callers sync.WaitGroup
			var wrong sync.Once
			for range 2000 {
				callers.Go(func() {
					took, err := timedBarrier(c, 500*time.Millisecond)
					right := err == nil && took >= lag
					if lag == time.Hour {
						right = errors.As(err, new(*CacheBehindError)) && took >= 449*time.Millisecond
					}
					if !right {
						wrong.Do(func() { t.Errorf("with a lag of %v, a barrier returns %v after %v", lag, err, took) })
					}
				})
				time.Sleep(time.Millisecond)
			}
			callers.Wait()
			if cluster.requests.Load() > requestsMax || cluster.canceled.Load() > 0 {
				t.Errorf("with a lag of %v: %d requests, of which %d were canceled", lag, cluster.requests.Load(), cluster.canceled.Load())
			}
		})
	}
}

func TestBarrier_CallerKeepsItsOwnCachesAndDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := &laggingCluster{lag: 2 * time.Second}
		c := cluster.client(t)
		var callers sync.WaitGroup
		expect := func(want time.Duration, reason string, limit time.Duration, caches ...string) {
			callers.Go(func() {
				took, err := timedBarrier(c, limit, caches...)
				behind := &CacheBehindError{}
				if err != nil && !errors.As(err, &behind) || behind.Reason != reason || took != want {
					t.Errorf("%v for %v: %v after %v", limit, caches, err, took)
				}
			})
			synctest.Wait()
		}
		expect(2*time.Second, "", 10*time.Second)
		expect(90*time.Millisecond, api.CacheChangesUnread, 100*time.Millisecond)
		expect(0, api.CachePaused, 10*time.Second, "paused")
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if err := c.Barrier(ctx); !errors.Is(err, context.Canceled) || !errors.Is(err, ErrCacheBehind) {
			t.Errorf("a canceled barrier returns %v", err)
		}
		callers.Wait()
		if synctest.Wait(); cluster.canceled.Load() > 0 || len(c.barriers.queues) > 0 {
			t.Errorf("%d requests were canceled, and %d queues are left", cluster.canceled.Load(), len(c.barriers.queues))
		}
	})
}
