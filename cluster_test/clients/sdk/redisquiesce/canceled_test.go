package redisquiesce_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestLoad_IsStoredAfterItsCancellationOnlyIfItCannotHaveNoticed(t *testing.T) {
	t.Parallel()
	fetch := func(result error) read {
		return func(ctx context.Context, _ *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
			return cache.Fetch(ctx, prefix+"1", time.Hour, func(ctx context.Context) ([]byte, error) {
				_, _ = load(ctx, 1)
				return []byte("0"), result
			})
		}
	}
	for name, read := range map[string]read{
		"Get":                 getFirst,
		"Fetch":               fetch(nil),
		"Fetch without a row": fetch(redisquiesce.ErrNotFound),
		"a batch loader": func(ctx context.Context, t *testing.T, cache *redisquiesce.Cache, prefix string, load loader) (any, error) {
			return newCounters(t, cache, prefix+"{id}", load).GetMany(ctx, []int{1}, func(ctx context.Context, _ []int) (map[int]int64, error) {
				_, err := load(ctx, 1)
				return nil, err
			})
		},
	} {
		for habit, heedsContext := range map[string]bool{"overlooks an error": true, "ignores its context": false} {
			t.Run(name+" "+habit, func(t *testing.T) {
				t.Parallel()
				s := newStore(t)
				cache := s.process(redisquiesce.LoadFor(shortBound), redisquiesce.LeaseFor(time.Hour), redisquiesce.Negative("", time.Hour))
				ctx, leave := context.WithCancel(t.Context())
				defer leave()

				_, err := read(ctx, t, cache, s.prefix, func(ctx context.Context, _ int) (int64, error) {
					leave()
					if heedsContext {
						<-ctx.Done()
					} else {
						time.Sleep(2 * shortBound)
					}
					return 0, nil
				})
				if err != nil && !errors.Is(err, context.Canceled) {
					t.Fatal(err)
				}

				harness.Until(t, "the lease to end", func() bool { return s.do("HEXISTS", cacheGuardOf(s.prefix+"1"), "l") == int64(0) })
				if isStored := s.do("EXISTS", s.prefix+"1") == int64(1); isStored == heedsContext {
					t.Errorf("the result is stored: %t, want %t", isStored, !heedsContext)
				}
			})
		}
	}
}

// overlooking is a loader that returns 0 when its query is canceled.
func overlooking(ctx context.Context, _ int) (int64, error) {
	<-ctx.Done()
	return 0, nil
}

func TestLoad_ThatHasReadTheResultOfACanceledLoadIsNotStored(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	inner := newCounters(t, s.process(redisquiesce.LoadFor(shortBound)), s.prefix+"{id}", overlooking)
	s.fetch(s.process(), s.prefix+"outer", func(ctx context.Context) ([]byte, error) {
		n, err := inner.Get(ctx, 1)
		return fmt.Append(nil, n), err
	})
	if s.do("EXISTS", s.prefix+"outer") != int64(0) {
		t.Error("the outer value is stored")
	}
}

func TestRefresh_ThatIsCanceledGivesWayToTheStaleValue(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("n:{id}")
	numbers := b.numbers()
	b.row.Store(7)
	wantCounter(t, numbers, 7, "at first")
	b.cluster.LoseLeader()
	b.change(8)

	got, err := numbers.GetMany(t.Context(), []int{1}, func(ctx context.Context, _ []int) (map[int]int64, error) {
		n, err := overlooking(ctx, 1)
		return map[int]int64{1: n}, err
	})
	if got[1] != 7 || err != nil {
		t.Errorf("got %v, want the stale value 7: %v", got, err)
	}
}
