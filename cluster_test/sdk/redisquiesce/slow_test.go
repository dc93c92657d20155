package redisquiesce_test

import (
	"context"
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
