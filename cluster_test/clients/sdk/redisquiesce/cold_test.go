package redisquiesce_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func idsBelow(n int) []int {
	ids := make([]int, n)
	for i := range ids {
		ids[i] = i
	}
	return ids
}

func TestGetMany_KeepsWhatItHasLoadedBeforeAnError(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	loads := 0
	numbers := newCounters(t, s.process(), s.prefix+"{id}", func(_ context.Context, id int) (int64, error) {
		if loads++; loads == 60 {
			return 0, context.DeadlineExceeded
		}
		return int64(id), nil
	})

	if _, err := numbers.GetMany(t.Context(), idsBelow(100), nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the error is %v, want that of the loader", err)
	}
	if got, err := numbers.GetMany(t.Context(), idsBelow(100), nil); err != nil || len(got) != 100 || got[77] != 77 || loads != 101 {
		t.Errorf("got %d values after %d loads, want 100 after 101: %v", len(got), loads, err)
	}
}

func TestTyped_GetsWarmAlthoughEveryCallerCancelsItsLoad(t *testing.T) {
	t.Parallel()
	type cancelKey struct{}
	slowly := func(ctx context.Context, _ int) (int64, error) {
		ctx.Value(cancelKey{}).(context.CancelFunc)()
		time.Sleep(20 * time.Millisecond)
		return 7, ctx.Err()
	}
	slowBatch := func(ctx context.Context, _ []int) (map[int]int64, error) {
		_, err := slowly(ctx, 0)
		return nil, err
	}

	for name, read := range map[string]func(context.Context, *counters) (any, error){
		"Get":            func(ctx context.Context, c *counters) (any, error) { return c.Get(ctx, 1) },
		"GetMany":        func(ctx context.Context, c *counters) (any, error) { return c.GetMany(ctx, idsBelow(10), nil) },
		"a batch loader": func(ctx context.Context, c *counters) (any, error) { return c.GetMany(ctx, idsBelow(10), slowBatch) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t)
			numbers := newCounters(t, s.process(), s.prefix+"{id}", slowly)
			harness.Eventually(t, patience, "a call without a load", func() error {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				_, err := read(context.WithValue(ctx, cancelKey{}, cancel), numbers)
				return errors.Join(err, ctx.Err())
			})
		})
	}
}

func TestAllowStale_SharesLoadsWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	rdb := redis.NewClient(&redis.Options{Addr: harness.FreeAddr(t), MaxRetries: -1})
	defer rdb.Close()
	cache := newCache(t, rdb, redisquiesce.InMemory(1<<20), redisquiesce.LoadFor(time.Hour))
	var loads atomic.Int64
	goOn := make(chan struct{})
	load := func(context.Context, int) (int64, error) {
		loads.Add(1)
		<-goOn
		return 7, nil
	}
	numbers := newCounters(t, cache, "n:{id}", load, redisquiesce.AllowStale(time.Hour))
	batch := func(ctx context.Context, _ []int) (map[int]int64, error) {
		value, err := load(ctx, 1)
		return map[int]int64{1: value}, err
	}

	var readers sync.WaitGroup
	for i, read := range []func() (any, error){
		func() (any, error) { return numbers.GetMany(t.Context(), []int{1, 2}, batch) },
		func() (any, error) { return numbers.GetMany(t.Context(), []int{1}, batch) },
		func() (any, error) { return numbers.GetMany(t.Context(), []int{1, 2}, nil) },
		func() (any, error) { return numbers.Get(t.Context(), 1) },
	} {
		readers.Go(func() {
			if got, err := read(); err != nil || got != int64(7) && fmt.Sprint(got) != "map[1:7]" {
				t.Errorf("reader %d has got %v, want 7: %v", i, got, err)
			}
		})
		harness.Until(t, "the reader to wait or load", func() bool { return max(cache.Stats().Waiting, int(loads.Load())) > i })
	}
	close(goOn)
	readers.Wait()
	if n := loads.Load(); n != 1 {
		t.Errorf("four readers have made %d loads, want 1", n)
	}
}

func TestGetMany_CatchesUpWithAnotherInstanceInAFewRoundTrips(t *testing.T) {
	t.Parallel()
	c := newContest(t, oneServer(t))
	ids := idsBelow(300)[1:]
	result := make(chan fetched, 1)
	go func() {
		values, err := c.numbers.GetMany(t.Context(), ids, nil)
		result <- fetched{fmt.Sprint(len(values), values[299]), err}
	}()
	c.polls.awaitPolls(t)

	c.polls.Lock()
	c.do("DEL", cacheGuardOf("n:1"))
	_, err := newCounters(t, newCache(t, c.client), "n:{id}", new(row).load).GetMany(t.Context(), ids, nil)
	c.polls.pipelines.Store(0)
	c.polls.Unlock()
	must(t, err)

	c.wantResult(result, "299 0", "the waiter")
	if n := c.polls.pipelines.Load(); n > 20 {
		t.Errorf("the waiter has asked for leases in %d round trips, want about ten", n)
	}
}
