package redisquiesce_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

type (
	counters = redisquiesce.Typed[int, int64]
	loader   = func(context.Context, int) (int64, error)
)

func newCounters(t *testing.T, cache *redisquiesce.Cache, template string, load loader, options ...redisquiesce.TypedOption) *counters {
	t.Helper()
	c, err := redisquiesce.NewTyped(cache, template, time.Hour, load, append(options, redisquiesce.CheckShare(0))...)
	must(t, err)
	return c
}

// row is a source whose keys all have the same value.
type row struct{ value, loads atomic.Int64 }

func (r *row) load(context.Context, int) (int64, error) {
	r.loads.Add(1)
	return r.value.Load(), nil
}

func wantCounter(t *testing.T, c *counters, want int64, when string) {
	t.Helper()
	if got, err := c.Get(t.Context(), 1); got != want || err != nil {
		t.Fatalf("%s, the value is %d, want %d: %v", when, got, want, err)
	}
}

func TestNested_ValueIsInvalidatedWithEverythingThatItsLoaderHasRead(t *testing.T) {
	t.Parallel()
	for _, memory := range []int64{0, 1 << 20} {
		s := newStore(t)
		cache := s.process(redisquiesce.InMemory(memory))
		var source row
		users := newCounters(t, cache, s.prefix+"user:{id}", source.load, redisquiesce.DependsOn(s.prefix+"any:roles"))
		posts := newCounters(t, cache, s.prefix+"post:{id}", users.Get)
		pages := newCounters(t, cache, s.prefix+"page:{id}", func(ctx context.Context, _ int) (int64, error) {
			all, err := posts.GetMany(ctx, []int{1, 2}, func(ctx context.Context, ids []int) (map[int]int64, error) {
				return users.GetMany(ctx, ids, nil)
			})
			return all[1], err
		})

		for _, readFirst := range []*counters{pages, posts, users, pages} {
			for _, key := range []string{"user:1", "any:roles"} {
				want := source.value.Add(1)
				s.do("DEL", s.prefix+key)
				wantCounter(t, readFirst, want, "without "+key)
				wantCounter(t, pages, want, "without "+key)

				loads := cache.Stats().Loads
				wantCounter(t, pages, want, "at the next read")
				if more := cache.Stats().Loads - loads; more != 0 {
					t.Errorf("a read without a change has made %d loads, want none", more)
				}
			}
		}
	}
}

func TestNested_ReadDoesNotWaitAgainForAHangingRedis(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := services.OwnRedis(t)
	cache := newCache(t, connect(t, server.Addr).client)
	var source row
	source.value.Store(7)
	users := newCounters(t, cache, "user:{id}", source.load, redisquiesce.DependsOn("any:roles"))
	pages := newCounters(t, cache, "page:{id}", newCounters(t, cache, "post:{id}", users.Get).Get)
	wantCounter(t, pages, 7, "at first")

	server.Freeze()
	defer server.Thaw()
	source.value.Store(8)
	ctx, cancel := context.WithTimeout(t.Context(), 700*time.Millisecond) // a third of it and one timeout of Redis are more
	defer cancel()
	if got, err := pages.Get(ctx, 1); got != 8 || err != nil {
		t.Errorf("got %d and the error %v, want 8", got, err)
	}
}

func TestNested_InheritsFromFetchAndIsNotStoredAfterAnUncachedRead(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	cache := s.process()
	text := "a"
	lengths := newCounters(t, cache, s.prefix+"length:{id}", func(ctx context.Context, _ int) (int64, error) {
		value, _ := cache.Fetch(ctx, s.prefix+"text", time.Hour, func(context.Context) ([]byte, error) {
			if text == "" {
				return nil, redisquiesce.ErrNotFound
			}
			return []byte(text), nil
		})
		return int64(len(value)), nil
	})

	for _, text = range []string{"a", "abc", "", "ab"} {
		s.do("DEL", s.prefix+"text")
		wantCounter(t, lengths, int64(len(text)), "after a change")
	}
}

func TestNested_ReaderAfterAnInnerInvalidationDoesNotTakeTheRunningLoad(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	cache := s.process()
	var source row
	users := newCounters(t, cache, s.prefix+"user:{id}", source.load)
	read, goOn := make(chan struct{}, 2), make(chan struct{})
	posts := newCounters(t, cache, s.prefix+"post:{id}", func(ctx context.Context, id int) (int64, error) {
		n, err := users.Get(ctx, id)
		read <- struct{}{}
		<-goOn
		return n, err
	})

	var readers sync.WaitGroup
	defer readers.Wait()
	readers.Go(func() { _, _ = posts.Get(t.Context(), 1) })
	s.wait("the first load", read)
	source.value.Store(1)
	s.do("DEL", s.prefix+"user:1")
	readers.Go(func() {
		defer close(goOn)
		s.joined(cache, 2)
	})
	wantCounter(t, posts, 1, "for the later reader")
}

func TestNested_ValueWithTooManyKeysIsNotStored(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("user:{id}", "sum:{id}")
	users := newCounters(t, b.cache, "user:{id}", b.load, redisquiesce.MaxStale(time.Hour))
	sums := newCounters(t, b.cache, "sum:{id}", func(ctx context.Context, n int) (int64, error) {
		_, err := users.GetMany(ctx, idsBelow(n), nil)
		return 0, err
	}, redisquiesce.MaxStale(time.Minute))

	for n, want := range map[int]int64{256: 1, 257: 0} {
		_, err := sums.Get(t.Context(), n)
		must(t, err)
		if got := b.server.Do("EXISTS", fmt.Sprint("sum:", n)); got != want {
			t.Errorf("%d values from %d keys are stored, want %d", got, n, want)
		}
	}
	b.awaitLog("reads too many cached keys")

	_, err := newCounters(t, b.cache, "outer:{id}", sums.Get).Get(t.Context(), 257)
	must(t, err)
	if b.server.Do("EXISTS", "outer:257") != int64(0) {
		t.Error("a value is stored on top of one with too many keys")
	}
}

func TestNested_TellsTwoFillsWithTheSameHeaderApart(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	p := newLargePages(t, redis.NewClient(&redis.Options{Addr: server.Addr}), new(atomic.Int64))
	var loads atomic.Int64
	versions := newCounters(t, p.cache, "version:{id}", func(ctx context.Context, id int) (int64, error) {
		loads.Add(1)
		page, err := p.pages.Get(ctx, id)
		return page.Version, err
	})

	for version := range int64(2) {
		p.version.Store(version)
		server.Do("DEL", "page:1")
		p.wantCurrent(version, "at its load")

		// Both loads begin in the same millisecond, and draw the same random bits. The byte of the type differs from that of the fill.
		typeTag := ^services.GoRedis(server).GetRange(t.Context(), "page:1", headerBytes+1, headerBytes+1).Val()[0]
		server.Do("SETRANGE", "page:1", headerBytes-8, binary.BigEndian.AppendUint64(nil, 1<<24|uint64(typeTag)<<14))

		wantCounter(t, versions, version, "after a fill with the same header")
		wantCounter(t, versions, version, "at the next read")
	}
	if n := loads.Load(); n != 2 {
		t.Errorf("the outer value was loaded %d times, want once for each fill", n)
	}
}

func TestNested_OuterBoundHoldsWhileOnlyTheInnerCacheIsPaused(t *testing.T) {
	t.Parallel()
	for _, strictness := range [][]redisquiesce.TypedOption{nil, {redisquiesce.Strict()}} {
		b := newBounded(t)
		must(t, b.cluster.Adopt("posts", "post:{id}"))
		users := b.publish("n:{id}").numbers(redisquiesce.MaxStale(time.Hour))
		posts := newCounters(t, b.cache, "post:{id}", users.Get, append(strictness, redisquiesce.MaxStale(shortBound))...)
		b.awaitHit(func(ctx context.Context) (int64, error) { return posts.Get(ctx, 1) }, 2*shortBound)

		must(t, b.cluster.Call(http.MethodPost, "/v1/outbox/pause", api.OutboxScope{Mapping: "numbers"}, nil))
		b.change(1)
		wantCounter(t, posts, 1, "after the bound")
	}
}

func TestNested_CycleIsAnErrorAndATreeIsNot(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for _, cache := range []*redisquiesce.Cache{s.process(redisquiesce.WaitFor(time.Hour)), redisquiesce.NoCache()} {
		parents := map[int]int{1: 2, 2: 3, 7: 8, 8: 7}
		var depths *counters
		depths = newCounters(t, cache, s.prefix+"{id}", func(ctx context.Context, id int) (int64, error) {
			if parents[id] == 0 {
				return 0, nil
			}
			depth, err := depths.Get(ctx, parents[id])
			return depth + 1, err
		})

		if got, err := depths.GetMany(t.Context(), []int{1, 2, 3}, nil); err != nil || got[1] != 2 || got[2] != 1 {
			t.Errorf("the depths are %v, want 2, 1 and 0: %v", got, err)
		}
		_, errOne := depths.Get(t.Context(), 7)
		_, errMany := depths.GetMany(t.Context(), []int{7, 8}, nil)
		for _, err := range []error{errOne, errMany} {
			if !errors.Is(err, redisquiesce.ErrCycle) || !strings.Contains(err.Error(), "8 needs") {
				t.Errorf("the error is %v, want a cycle with its keys", err)
			}
		}
	}
}

func TestNested_CycleIsFoundFromBothEndsAtOnce(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	var loads atomic.Int64
	bothRun := make(chan struct{})
	var pair *counters
	pair = newCounters(t, s.process(redisquiesce.WaitFor(50*time.Millisecond)), s.prefix+"{id}", func(ctx context.Context, id int) (int64, error) {
		if loads.Add(1) == 2 {
			close(bothRun)
		}
		<-bothRun
		return pair.Get(ctx, 1-id)
	})

	var readers sync.WaitGroup
	for id := range 2 {
		readers.Go(func() {
			if _, err := pair.Get(t.Context(), id); !errors.Is(err, redisquiesce.ErrCycle) {
				t.Errorf("the error is %v, want a cycle", err)
			}
		})
	}
	readers.Wait()
}

func TestNested_LargeBatchIsNeverStaleAndIsCachedInParts(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	cache := s.process()
	var source row
	users := newCounters(t, cache, s.prefix+"user:{id}", source.load)
	posts := newCounters(t, cache, s.prefix+"post:{id}", users.Get)
	ids := make([]int, 300)
	for i := range ids {
		ids[i] = i
	}

	for want := range int64(3) {
		source.value.Store(want)
		s.do("DEL", s.prefix+"user:99") // the last one in the order of the keys
		got, err := posts.GetMany(t.Context(), ids, func(ctx context.Context, ids []int) (map[int]int64, error) { return users.GetMany(ctx, ids, nil) })
		if err != nil || got[99] != want {
			t.Errorf("the post has %d, want %d: %v", got[99], want, err)
		}
	}
	if ttl := s.client.PTTL(t.Context(), s.prefix+"post:99").Val(); ttl < time.Minute {
		t.Errorf("the post is cached for %s, want about an hour", ttl)
	}
}

func TestNested_BatchesGrowAgainAfterOneHasInheritedTooManyKeys(t *testing.T) {
	t.Parallel()
	b := newBounded(t)
	users := b.numbers(redisquiesce.MaxStale(0))
	teams := newCounters(t, b.cache, "team:{id}", users.Get, redisquiesce.MaxStale(0))

	// The teams below 2 have 129 members each, and all others have one.
	var batches []int
	loadTeams := func(ctx context.Context, ids []int) (map[int]int64, error) {
		batches = append(batches, len(ids))
		sizes := map[int]int64{}
		for _, id := range ids {
			members := []int{0}
			if id < 2 {
				members = idsBelow(129 * (id + 1))[129*id:]
			}
			found, err := users.GetMany(ctx, members, nil)
			if err != nil {
				return nil, err
			}
			sizes[id] = int64(len(found))
		}
		return sizes, nil
	}

	for _, c := range []struct {
		name        string
		ids         []int
		wantBatches []int
	}{
		{"two large teams", idsBelow(2), []int{2}},
		{"the same again", idsBelow(2), []int{1, 1}},
		{"and again", idsBelow(2), nil},
		{"a page of small teams", idsBelow(102)[2:], []int{1, 99}},
		{"the next page", idsBelow(202)[102:], []int{100}},
		{"the large teams after a change", idsBelow(2), []int{2}},
		{"two small teams in between", idsBelow(204)[202:], []int{1, 1}},
		{"the large teams again", idsBelow(2), []int{1, 1}},
	} {
		if strings.HasSuffix(c.name, "after a change") {
			b.server.Do("DEL", "team:0", "team:1")
		}
		batches = nil
		got, err := teams.GetMany(t.Context(), c.ids, loadTeams)
		if err != nil || len(got) != len(c.ids) || !slices.Equal(batches, c.wantBatches) {
			t.Errorf("%s: got %d values from the batches %v, want %d from %v: %v", c.name, len(got), batches, len(c.ids), c.wantBatches, err)
		}
	}
	if n := b.said("uses smaller batches"); n != 1 {
		t.Errorf("the log has %d warnings, want 1", n)
	}
}

func TestNested_InnerCacheStaysStrictAndAnotherClientIsNotTrusted(t *testing.T) {
	t.Parallel()
	b := newBounded(t)
	must(t, b.cluster.Adopt("posts", "post:{id}", "far:{id}"))
	users := b.publish("n:{id}").numbers(redisquiesce.Strict(), redisquiesce.MaxStale(time.Hour))
	posts := newCounters(t, b.cache, "post:{id}", users.Get, redisquiesce.MaxStale(0))
	far := newCounters(t, b.cacheOn(redis.NewClient(&redis.Options{Addr: b.server.Addr})), "far:{id}", users.Get)
	b.awaitHit(func(ctx context.Context) (int64, error) { return posts.Get(ctx, 1) }, 0)
	wantCounter(t, far, 0, "at first")
	b.awaitLog("give both caches the same client")

	must(t, b.cluster.Call(http.MethodPost, "/v1/outbox/pause", api.OutboxScope{Mapping: "numbers"}, nil))
	b.row.Store(1)
	_ = b.app.Barrier(t.Context())
	wantCounter(t, posts, 1, "after a failed barrier")
	wantCounter(t, far, 1, "through another client")
}
