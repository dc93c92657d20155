package redisquiesce_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// hangingOnce returns a loader whose first call ignores its context, and hangs until the test ends. Later calls return 7.
func hangingOnce(t *testing.T) (load loader, hangs <-chan struct{}) {
	var called atomic.Bool
	began := make(chan struct{})
	return func(context.Context, int) (int64, error) {
		if called.Swap(true) {
			return 7, nil
		}
		close(began)
		<-t.Context().Done()
		return -1, nil
	}, began
}

func TestLoadFor_LoaderThatIgnoresItHoldsUpOnlyItsOwnCaller(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.LoadFor(shortBound), redisquiesce.LeaseFor(shortBound))
	s := store{T: t}
	load, hangs := hangingOnce(t)
	numbers := newCounters(t, b.cache, "n:{id}", load, redisquiesce.MaxStale(0))
	s.beginGet(numbers)
	s.wait("the first load", hangs)

	s.wantResult(s.beginGet(numbers), "7", "a caller that has joined the load")
	b.awaitLog("still running after LoadFor")
	b.server.Do("DEL", "n:1")
	s.wantResult(s.beginGet(numbers), "7", "a later caller")
}

func TestLoadFor_LoaderThatIgnoresItLosesItsDirectSlot(t *testing.T) {
	t.Parallel()
	s := connect(t, harness.FreeAddr(t))
	load, hangs := hangingOnce(t)
	numbers := newCounters(t, s.process(redisquiesce.LoadFor(shortBound), redisquiesce.DirectLoads(1)), "n:{id}", load)
	s.beginGet(numbers)
	s.wait("the first load", hangs)

	s.wantResult(s.beginGet(numbers), "7", "the next caller without Redis")
}

func TestLoadFor_LoaderThatIgnoresItLosesItsExtraSlot(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.LoadFor(shortBound), redisquiesce.LeaseFor(shortBound), redisquiesce.ExtraLoads(1)).publish("other:{id}")
	b.want(b.getter(), 0, "at first")
	load, _ := hangingOnce(t)
	numbers := newCounters(t, b.cache, "n:{id}", load, redisquiesce.MaxStale(shortBound))

	harness.Until(t, "a refresh after the one that hangs", func() bool {
		got, err := numbers.Get(t.Context(), 1)
		must(t, err)
		return got == 7
	})
}

// ownLoad is the loader of a waiter. It returns only when it is canceled.
type ownLoad struct{ began, canceled chan struct{} }

func newOwnLoad() ownLoad { return ownLoad{make(chan struct{}), make(chan struct{})} }

func (o ownLoad) load(ctx context.Context, _ int) (int64, error) {
	close(o.began)
	<-ctx.Done()
	close(o.canceled)
	return -1, ctx.Err()
}

func TestWaiter_TakesTheStoredValueIfThatComesBeforeItsOwn(t *testing.T) {
	t.Parallel()
	type read = func(t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error)
	for name, read := range map[string]read{
		"Get": func(t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
			return newCounters(t, cache, prefix+"{id}", load).Get(t.Context(), 1)
		},
		"a batch loader": func(t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
			values, err := newCounters(t, cache, prefix+"{id}", load).GetMany(t.Context(), []int{1, 2}, func(ctx context.Context, _ []int) (map[int]int64, error) {
				n, err := load(ctx, 1)
				return map[int]int64{1: n, 2: n}, err
			})
			return values[2], err
		},
		"Fetch": func(t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
			text, err := cache.Fetch(t.Context(), prefix+"1", time.Hour, func(ctx context.Context) ([]byte, error) {
				n, err := load(ctx, 1)
				return fmt.Append(nil, n), err
			})
			return string(text), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, own := newStore(t), newOwnLoad()
			begin := func(load loader) <-chan fetched {
				cache := s.process(redisquiesce.WaitFor(10*time.Millisecond), redisquiesce.LoadFor(time.Hour), redisquiesce.LeaseFor(time.Hour))
				result := make(chan fetched, 1)
				go func() {
					value, err := read(t, cache, s.prefix, load)
					result <- fetched{fmt.Sprint(value), err}
				}()
				return result
			}

			holds := make(chan struct{})
			holder := begin(func(context.Context, int) (int64, error) {
				close(holds)
				<-own.began
				return 7, nil
			})
			s.wait("the holder's load", holds)

			s.wantResult(begin(own.load), "7", "the waiter")
			s.wantResult(holder, "7", "the holder")
			s.wait("the end of the waiter's load", own.canceled)
		})
	}
}

// newImpatientContest has a waiter that has begun its own load.
func newImpatientContest(t *testing.T, load loader, began <-chan struct{}) (c *contest, result <-chan fetched) {
	connect := oneServer(t)
	c = &contest{store: store{T: t, client: connect()}}
	rdb := connect()
	t.Cleanup(func() { _, _ = rdb.Close(), c.client.Close() })
	rdb.AddHook(&c.polls)
	c.cache = newCache(t, rdb, redisquiesce.WaitFor(10*time.Millisecond), redisquiesce.LoadFor(time.Hour), redisquiesce.LeaseFor(time.Hour))
	c.giveLeaseTo("a stranger")

	result = c.beginGet(newCounters(t, c.cache, "n:{id}", load))
	c.wait("the waiter's own load", began)
	return c, result
}

func TestWaiter_TakesAHandoverIfThatComesBeforeItsOwnResult(t *testing.T) {
	t.Parallel()
	own := newOwnLoad()
	c, result := newImpatientContest(t, own.load, own.began)
	c.beginLoad(7)()
	c.wantResult(result, "7", "the waiter")
}

func TestWaiter_KeepsNoLeaseDuringItsOwnLoad(t *testing.T) {
	t.Parallel()
	own := newOwnLoad()
	c, _ := newImpatientContest(t, own.load, own.began)

	c.do("HSET", cacheGuardOf("n:1"), "x", 0)
	harness.Until(t, "the expired lease to be taken and released", func() bool { return c.do("HEXISTS", cacheGuardOf("n:1"), "l") == int64(0) })
}
