package redisquiesce_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// loadsOfACrowd lets ten instances read one key 1,000 times in ten seconds, with loads of 200 ms, and returns their number.
func loadsOfACrowd(s store, name string, versions int, writes bool, options ...redisquiesce.TypedOption) int64 {
	var loads atomic.Int64
	load := func(context.Context, int) (int64, error) {
		time.Sleep(200 * time.Millisecond)
		return loads.Add(1), nil
	}
	var instances []*counters
	for i := range 10 {
		version := redisquiesce.Version(fmt.Sprint(i % versions))
		instances = append(instances, newCounters(s.T, s.process(), s.prefix+name+":{id}", load, append(options, version)...))
	}

	invalidated, writer := s.prefix+name+":1", s.process()
	if len(options) > 0 {
		invalidated = s.prefix + "any"
	}
	var readers sync.WaitGroup
	for i := range 1_000 {
		if writes && i%50 == 0 {
			must(s.T, writer.Invalidate(s.Context(), invalidated))
		}
		readers.Go(func() {
			if _, err := instances[i%10].Get(s.Context(), 1); err != nil {
				s.Error(err)
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	readers.Wait()
	return loads.Load()
}

func TestDependsOn_CausesNoStampede(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, versions := range map[string]int{"two versions": 2, "two writes a second": 1} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			plain := make(chan int64, 1)
			go func() {
				defer close(plain)
				plain <- loadsOfACrowd(s, "plain", versions, versions == 1)
			}()
			with := loadsOfACrowd(s, "dependent", versions, versions == 1, redisquiesce.DependsOn(s.prefix+"any"))
			without := <-plain

			t.Logf("%d loads with DependsOn, and %d without", with, without)
			if 2*with > 3*without {
				t.Error("want at most 1.5 times as many")
			}
		})
	}
}

func TestDependsOn_EachVersionOfTheTokensHasOneLoad(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	var loads atomic.Int64
	goOn := make(chan struct{})
	var readers sync.WaitGroup
	for version := range int64(3) {
		s.do("DEL", s.prefix+"any:users")
		for range 3 {
			pages := s.pages(func(context.Context, pageKey) (int64, error) {
				loads.Add(1)
				<-goOn
				return 0, nil
			})
			readers.Go(func() { _, _ = pages.Get(t.Context(), pageKey{}) })
		}
		harness.Until(t, "a load with the new token", func() bool { return loads.Load() > version })
		time.Sleep(300 * time.Millisecond) // all waiters poll several times
	}

	close(goOn)
	readers.Wait()
	if n := loads.Load(); n != 3 {
		t.Errorf("three versions had %d loads, want 3", n)
	}
}

func TestTyped_TwoVersionsKeepTheirValuesAndAreInvalidatedTogether(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("n:{id}", "any:n")
	for key, dependsOn := range map[string][]string{"n:1": nil, "any:n": {"any:n"}} {
		b.server.Do("DEL", "n:1")
		former := b.numbers(redisquiesce.MaxStale(time.Hour), redisquiesce.DependsOn(dependsOn...))
		canary := b.numbers(redisquiesce.MaxStale(time.Hour), redisquiesce.DependsOn(dependsOn...), redisquiesce.Version("2"))
		for range 3 {
			want := b.row.Add(1)
			b.server.Do("DEL", key)
			b.loads.Store(0)
			for range 5 {
				wantCounter(t, former, want, "in the former version")
				wantCounter(t, canary, want, "in the canary")
			}
			if n := b.loads.Load(); n != 2 {
				t.Errorf("without %s, two versions made %d loads, want 2", key, n)
			}
		}
	}
}

func TestBound_ReadersWaitForAFreeExtraLoad(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.ExtraLoads(2)).publish("other:{id}")
	users := newCounters(t, b.cache, "user:{id}", b.load, redisquiesce.MaxStale(shortBound))
	posts := newCounters(t, b.cache, "post:{id}", func(ctx context.Context, id int) (int64, error) {
		time.Sleep(5 * time.Millisecond)
		return users.Get(ctx, id)
	}, redisquiesce.MaxStale(shortBound))

	for want := range int64(2) {
		b.change(want)
		var readers sync.WaitGroup
		for id := range 5 {
			readers.Go(func() {
				if got, err := posts.Get(t.Context(), id); got != want || err != nil {
					t.Errorf("key %d has %d, want %d: %v", id, got, want, err)
				}
			})
		}
		readers.Wait()
	}
}
