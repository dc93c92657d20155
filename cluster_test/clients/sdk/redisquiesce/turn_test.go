package redisquiesce_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	waitingInstances = 12
	waitersTime      = 10 * time.Second
	waitersPatience  = waitersTime / 10
)

var readsOfAColdKey = map[string]read{"Get": getUnbounded, "Fetch": fetchFirst, "a batch loader": getWithBatchLoader, "an inner read": getOwnOuter}

var errLoadRefused = errors.New("the database refuses")

// crowd has many instances that wait for the same key.
type crowd struct {
	began time.Time
	loads atomic.Int64
	calls sync.WaitGroup

	mu      sync.Mutex
	results map[string]int // how many instances have got each value or error
}

func (s store) startCrowd(read read, load loader) *crowd {
	c := &crowd{began: time.Now(), results: map[string]int{}}
	for range waitingInstances {
		cache := s.patientCache()
		c.calls.Go(func() {
			ctx, cancel := context.WithTimeout(s.Context(), waitersTime)
			defer cancel()
			result, err := read(ctx, s.T, cache, s.prefix, func(ctx context.Context, id int) (int64, error) {
				c.loads.Add(1)
				return load(ctx, id)
			})
			if errors.Is(err, errLoadRefused) {
				result = errLoadRefused
			} else if err != nil {
				result = err
			}

			c.mu.Lock()
			defer c.mu.Unlock()
			c.results[fmt.Sprint(result)]++
		})
	}
	return c
}

func (c *crowd) count(result string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.results[result]
}

// wantOneLoadForEachPatience allows one more load, because the first turn comes up to a poll early.
func (c *crowd) wantOneLoadForEachPatience(t *testing.T) {
	t.Helper()
	loads, took := c.loads.Load(), time.Since(c.began)
	if limit := 1 + int64(took/waitersPatience); loads > limit {
		t.Errorf("got %d further loads within %v, want at most %d", loads, took, limit)
	}
}

func TestTurn_SlowLoadGetsOneMoreLoaderAtATime(t *testing.T) {
	t.Parallel()
	for name, read := range readsOfAColdKey {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t)
			finishFirstLoad := s.holdLease(read)
			busy, endLoads := context.WithCancel(t.Context())
			c := s.startCrowd(read, func(context.Context, int) (int64, error) {
				<-busy.Done()
				return 8, nil
			})
			defer c.calls.Wait()
			defer endLoads()

			// The waiters must go on polling after the third of their time that readers give to a silent Redis.
			harness.Until(t, "a further load, and four tenths of the time", func() bool {
				return c.loads.Load() > 0 && time.Since(c.began) > 4*waitersPatience
			})
			finishFirstLoad()
			harness.Until(t, "each instance has the first value, or loads", func() bool {
				return c.count("7")+int(c.loads.Load()) == waitingInstances
			})
			c.wantOneLoadForEachPatience(t)
		})
	}
}

func TestTurn_LoadThatHangsIsReplacedForAllWaiters(t *testing.T) {
	t.Parallel()
	for name, read := range readsOfAColdKey {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t)
			s.holdLease(read)

			c := s.startCrowd(read, func(context.Context, int) (int64, error) { return 8, nil })
			c.calls.Wait()
			c.wantOneLoadForEachPatience(t)
			if c.count("8") != waitingInstances {
				t.Errorf("got the results %v, want 8 for all", c.results)
			}

			got, err := read(t.Context(), t, s.patientCache(), s.prefix, func(context.Context, int) (int64, error) { return 9, nil })
			if err != nil || fmt.Sprint(got) != "8" {
				t.Errorf("a later reader got %v and the error %v, want the stored 8", got, err)
			}
		})
	}
}

// With a patience between each two loads, the last instances would run out of time.
func TestTurn_PassesOnAtOnceAfterAFailedLoad(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	s.holdLease(fetchFirst)

	c := s.startCrowd(fetchFirst, func(context.Context, int) (int64, error) { return 0, errLoadRefused })
	c.calls.Wait()
	if c.count(errLoadRefused.Error()) != waitingInstances {
		t.Errorf("got the results %v, want the error of its own load for each instance", c.results)
	}
}

func TestTurn_StoresNothingThatWasReadBeforeAChange(t *testing.T) {
	t.Parallel()
	for name, isLeasedAgain := range map[string]bool{"the lease is gone": false, "a repeated request has got the same lease again": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t)
			key := s.prefix + "1"
			guard := "qg:{" + key + "}"
			s.holdLease(fetchFirst)
			lease := s.do("HGET", guard, "l")

			waiter := s.process(redisquiesce.WaitFor(10 * time.Millisecond))
			hasRead, goOn := make(chan struct{}), make(chan struct{})
			loading := begin(t.Context(), waiter, key, newTruth("old").slowly(hasRead, goOn))
			s.wait("the waiter's load", hasRead)

			must(t, s.process().Invalidate(t.Context(), key))
			if isLeasedAgain {
				s.do("HSET", guard, "l", lease, "x", time.Now().Add(2*time.Hour).UnixMilli())
			}
			close(goOn)
			s.await(loading)
			if stats := waiter.Stats(); stats.Refused != 1 || s.do("EXISTS", key) != int64(0) {
				t.Errorf("got %+v and %v keys, want a refused value", stats, s.do("EXISTS", key))
			}
		})
	}
}
