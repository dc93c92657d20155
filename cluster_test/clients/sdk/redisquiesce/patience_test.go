package redisquiesce_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// patientCache waits for other instances for as long as its callers let it.
func (s store) patientCache() *redisquiesce.Cache {
	return s.process(redisquiesce.WaitFor(time.Hour), redisquiesce.LoadFor(time.Hour), redisquiesce.LeaseFor(time.Hour))
}

// holdLease lets another instance begin a load, which returns 7 when finish is called.
func (s store) holdLease(read read) (finish func()) {
	holds, mayEnd := make(chan struct{}), make(chan struct{})
	cache := s.patientCache()
	go func() {
		_, _ = read(s.Context(), s.T, cache, s.prefix, func(context.Context, int) (int64, error) {
			close(holds)
			select {
			case <-mayEnd:
			case <-s.Context().Done():
			}
			return 7, nil
		})
	}()
	s.wait("the other instance's load", holds)
	return func() { close(mayEnd) }
}

// getSharedOuter reads an outer value that all instances need, whose loader reads an inner one.
func getSharedOuter(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	inner := newCounters(t, cache, prefix+"{id}", load, redisquiesce.MaxStale(0))
	return getUnbounded(ctx, t, cache, prefix+"outer:", inner.Get)
}

// getOwnOuter is getSharedOuter for an outer value that no other instance needs.
func getOwnOuter(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	inner := newCounters(t, cache, prefix+"{id}", load, redisquiesce.MaxStale(0))
	return getUnbounded(ctx, t, cache, fmt.Sprintf("%souter:%p:", prefix, cache), inner.Get)
}

// getBehindPatientCaller joins the wait of a caller without a deadline.
func getBehindPatientCaller(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
	numbers := newCounters(t, cache, prefix+"{id}", load, redisquiesce.MaxStale(0))
	if _, limited := ctx.Deadline(); limited {
		store{T: t}.beginGet(numbers)
		harness.Until(t, "the first caller to wait", func() bool { return cache.Stats().Waiting > 0 })
	}
	return numbers.Get(ctx, 1)
}

var contendedReads = map[string]read{"Get": getUnbounded, "Fetch": fetchFirst, "a batch loader": getWithBatchLoader,
	"an inner read": getOwnOuter, "an outer and an inner read": getSharedOuter, "a caller that joins a wait": getBehindPatientCaller}

func TestPatience_LoaderBeginsWithNineTenthsOfItsCallersTime(t *testing.T) {
	t.Parallel()
	for name, read := range contendedReads {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const budget = 10 * time.Second
			s := newStore(t)
			s.holdLease(read)

			cache, lateness := s.patientCache(), harness.Lateness(t)
			ctx, cancel := context.WithTimeout(t.Context(), budget)
			defer cancel()
			began := time.Now()
			value, err := read(ctx, t, cache, s.prefix, func(context.Context, int) (int64, error) { return 8, nil })

			// The allowance is for the last poll.
			if took, limit := time.Since(began), budget/10+100*time.Millisecond+lateness(); err != nil || fmt.Sprint(value) != "8" || took > limit {
				t.Errorf("got %v and the error %v after %v, want its own load's 8 within %v", value, err, took, limit)
			}
		})
	}
}

func TestPatience_FastLoadIsSharedByAllInstances(t *testing.T) {
	t.Parallel()
	for name, read := range contendedReads {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t)
			time.AfterFunc(shortBound, s.holdLease(read))

			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			value, err := read(ctx, t, s.patientCache(), s.prefix, func(context.Context, int) (int64, error) { return 8, nil })
			if err != nil || fmt.Sprint(value) != "7" {
				t.Errorf("got %v and the error %v, want the other instance's 7", value, err)
			}
		})
	}
}

func TestPatience_InnerReadOfACallerWithoutADeadlineWaitsBeyondATenthOfLoadFor(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	time.AfterFunc(1500*time.Millisecond, s.holdLease(getOwnOuter))

	value, err := getOwnOuter(t.Context(), t, s.process(), s.prefix, func(context.Context, int) (int64, error) { return 8, nil })
	if err != nil || value != int64(7) {
		t.Errorf("got %v and the error %v, want the other instance's 7", value, err)
	}
}

func TestPatience_IsSharedByAllReadsOfALoader(t *testing.T) {
	t.Parallel()
	const budget = 10 * time.Second
	s := newStore(t)
	cache := s.patientCache()
	var parts []*counters
	for _, name := range []string{"a:", "b:", "c:"} {
		other := s
		other.prefix += name
		other.holdLease(getUnbounded)
		parts = append(parts, newCounters(t, cache, other.prefix+"{id}", func(context.Context, int) (int64, error) { return 8, nil }, redisquiesce.MaxStale(0)))
	}

	ctx, cancel := context.WithTimeout(t.Context(), budget)
	defer cancel()
	began, lateness := time.Now(), harness.Lateness(t)
	value, err := getUnbounded(ctx, t, cache, s.prefix, func(ctx context.Context, id int) (sum int64, err error) {
		for _, part := range parts {
			n, err := part.Get(ctx, id)
			if err != nil {
				return 0, err
			}
			sum += n
		}
		return sum, nil
	})

	// The allowance is for the round trips of four reads.
	if took, limit := time.Since(began), budget/10+300*time.Millisecond+lateness(); err != nil || value != int64(24) || took > limit {
		t.Errorf("got %v and the error %v after %v, want 24 within %v", value, err, took, limit)
	}
}

func TestPatience_ReaderThatWaitsForASlotTakesTheOtherInstancesValue(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	cache := s.process(redisquiesce.DirectLoads(1), redisquiesce.WaitFor(10*time.Millisecond), redisquiesce.LoadFor(time.Hour))
	busy := s
	busy.prefix += "busy:"
	busy.holdLease(getUnbounded)
	own := newOwnLoad()
	s.beginGet(newCounters(t, cache, busy.prefix+"{id}", own.load, redisquiesce.MaxStale(0)))
	s.wait("the load that takes the only slot", own.began)

	time.AfterFunc(shortBound, s.holdLease(getUnbounded))
	numbers := newCounters(t, cache, s.prefix+"{id}", func(context.Context, int) (int64, error) { return 8, nil }, redisquiesce.MaxStale(0))
	s.wantResult(s.beginGet(numbers), "7", "the reader without a slot")
}

func TestPatience_ReaderThatWaitsForASlotKeepsItsPlaceInTheQueue(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	cache := s.process(redisquiesce.DirectLoads(1), redisquiesce.WaitFor(10*time.Millisecond))

	// A text that ends in a space is never cached, so these readers keep the queue longer than the pause between two polls.
	slow, err := redisquiesce.NewTyped(cache, s.prefix+"slow:{name}", time.Hour, func(context.Context, string) (int, error) {
		time.Sleep(100 * time.Millisecond)
		return 0, nil
	})
	must(t, err)
	for range 5 {
		go func() {
			for t.Context().Err() == nil {
				_, _ = slow.Get(t.Context(), "a ")
			}
		}()
	}

	s.holdLease(getUnbounded)
	numbers := newCounters(t, cache, s.prefix+"{id}", func(context.Context, int) (int64, error) { return 8, nil }, redisquiesce.MaxStale(0))
	s.wantResult(s.beginGet(numbers), "8", "the reader in the queue")
}
