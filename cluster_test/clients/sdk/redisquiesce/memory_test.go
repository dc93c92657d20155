package redisquiesce_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// remembering is a process with InMemory, and one cache of the keys n:{id}.
type remembering struct {
	*testing.T
	row
	cache   *redisquiesce.Cache
	numbers *counters
}

func newRemembering(t *testing.T, rdb redis.UniversalClient, options ...redisquiesce.CacheOption) *remembering {
	t.Cleanup(func() { _ = rdb.Close() })
	m := &remembering{T: t, cache: newCache(t, rdb, append(options, redisquiesce.InMemory(1<<20))...)}
	m.numbers = newCounters(t, m.cache, "n:{id}", m.load)
	m.awaitMemory()
	return m
}

// awaitMemory reads until a hit comes from memory.
func (m *remembering) awaitMemory() {
	m.Helper()
	hits := m.cache.Stats().MemoryHits
	harness.Until(m.T, "a hit from memory", func() bool {
		for range 3 {
			wantCounter(m.T, m.numbers, m.value.Load(), "without a change")
		}
		return m.cache.Stats().MemoryHits > hits
	})
}

// change changes the row, invalidates its key on a server, and checks the next read.
func (m *remembering) change(on *services.RedisServer, when string) {
	m.Helper()
	want := m.value.Add(1)
	on.Do("DEL", "n:1")
	wantCounter(m.T, m.numbers, want, when)
}

func TestInMemory_ReadAfterAnInvalidationIsNeverStale(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: harness.Distant(t, server.Addr, 4*time.Millisecond)}))
	writer := newCache(t, services.GoRedis(server))

	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 4 {
		readers.Go(func() {
			for ctx.Err() == nil {
				_, _ = m.numbers.Get(ctx, 1)
			}
		})
	}
	for range 30 {
		want := m.value.Add(1)
		must(t, writer.Invalidate(ctx, "n:1"))
		wantCounter(t, m.numbers, want, "after the invalidation")
		m.awaitMemory()
	}
}

func TestInMemory_KeepsNoValueThatRedisHasRefused(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr}))

	server.Do("CONFIG", "SET", "maxmemory", 1)
	for range 3 {
		m.change(server, "in a full Redis")
	}
}

func TestInMemory_ForgetsWhatRedisHasLost(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*services.RedisServer){
		"FLUSHALL":           func(s *services.RedisServer) { s.Do("FLUSHALL") },
		"killed connections": func(s *services.RedisServer) { s.Do("CLIENT", "KILL", "USER", "default") },
		"a restart": func(s *services.RedisServer) {
			s.Kill()
			s.Start()
		},
		"eviction": func(s *services.RedisServer) {
			s.Do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
			s.Do("PING")
			s.Do("CONFIG", "SET", "maxmemory", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := services.OwnRedis(t)
			m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr}))

			lose(server)
			m.change(server, "after "+name)
			m.awaitMemory()
		})
	}
}

func TestInMemory_CopyExpiresWithItsKey(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t, "--enable-debug-command", "local")
	server.Do("DEBUG", "SET-ACTIVE-EXPIRE", 0)
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr}))

	server.Do("PEXPIRE", "n:1", 500)
	loads := m.loads.Load()
	harness.Eventually(t, 30*time.Second, "another load", func() error {
		wantCounter(t, m.numbers, 0, "while the key expires")
		if m.loads.Load() == loads {
			return errors.New("the copy is still used")
		}
		return nil
	})
}

func TestInMemory_CountsItsHitsAndAsksNothingOfRedisButReads(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.InMemory(1<<20)).publish("n:{id}")
	m := &remembering{T: t, cache: b.cache, numbers: b.numbers(redisquiesce.MaxStale(time.Hour))}
	m.awaitMemory()

	b.wantMetrics(fmt.Sprint("cache_memory_hits_total ", b.cache.Stats().MemoryHits), "cache_memory_resets_total 0")
	for _, field := range []string{"tracking_clients", "pubsub_channels", "tracking_total_items"} {
		if n := b.server.Info("all", field); n != "0" {
			t.Errorf("Redis has %s %s, want 0", field, n)
		}
	}
}

// With I/O threads, Redis acknowledges a write before it tells other connections about it.
func TestInMemory_IsNeverStaleWithIOThreads(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := services.OwnRedis(t, "--io-threads", "4")
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr}))
	writer := newCache(t, services.GoRedis(server))
	keys := []string{"n:1"}
	for i := range 99 {
		keys = append(keys, fmt.Sprint("n:other:", i))
	}
	defer server.KeepBusy()()

	for range 100 {
		want := m.value.Add(1)
		must(t, writer.Invalidate(t.Context(), keys...))
		wantCounter(t, m.numbers, want, "after the invalidation")
		wantCounter(t, m.numbers, want, "after the fill")
	}
}

func TestInMemory_FollowsAFailoverBySentinels(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	set := services.OwnSentinels(t)
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: set.Name, SentinelAddrs: set.Addrs})
	m := newRemembering(t, rdb)

	set.Failover()
	harness.Until(t, "the client to follow", func() bool {
		return strings.Contains(fmt.Sprint(rdb.Do(t.Context(), "CLIENT", "INFO").Val()), "laddr="+set.Primary.Addr)
	})
	m.change(set.Primary, "after the failover")
	m.awaitMemory()
	m.change(set.Primary, "on the new primary")
}

func TestInMemory_FollowsMovedSlotsAndAFailoverInACluster(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cluster := services.OwnCluster(t)
	m := newRemembering(t, redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs}))
	owner := (cluster.Owner("n:1") + 1) % len(cluster.Primaries)

	cluster.Migrate("n:1", owner)
	m.change(cluster.Primaries[owner], "after the slot has moved")
	m.awaitMemory()

	cluster.Failover(owner)
	m.change(cluster.Primaries[owner], "after the failover")
	m.awaitMemory()
	if got, err := m.numbers.GetMany(t.Context(), []int{1, 2, 3, 4, 5, 6}, nil); err != nil || got[6] != 2 {
		t.Errorf("keys of several primaries are %v, want 2 each: %v", got, err)
	}
}

func TestInMemory_HangingPrimaryHoldsUpNoReadOfAnother(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cluster := services.OwnCluster(t)
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs, ReadTimeout: time.Hour})
	m := newRemembering(t, rdb, redisquiesce.AnswerWithin(time.Hour))
	id := 2
	for cluster.Owner(fmt.Sprint("n:", id)) == cluster.Owner("n:1") {
		id++
	}
	hanging := cluster.Primaries[cluster.Owner(fmt.Sprint("n:", id))]

	var readers sync.WaitGroup
	defer readers.Wait()
	hanging.Freeze()
	defer hanging.Thaw()
	for turn := range 20 {
		var results []<-chan fetched
		for other := range 3 {
			readers.Go(func() {
				_, _ = m.cache.Fetch(t.Context(), fmt.Sprintf("{n:%d}%d:%d", id, turn, other), time.Hour, newTruth("row").load)
			})
			results = append(results, store{T: t}.beginGet(m.numbers))
		}
		for _, result := range results {
			store{T: t}.wantResult(result, "0", "a reader of a healthy primary")
		}
	}
}

func TestAllowStale_LoadsABusyValueOnceForAllInstancesAndNeedsNoRedis(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.InMemory(1<<20)).publish("any:n", "post:{id}")
	options := []redisquiesce.TypedOption{redisquiesce.DependsOn("any:n"), redisquiesce.MaxStale(time.Hour), redisquiesce.AllowStale(time.Hour)}
	first := b.numbers(options...)
	posts := newCounters(t, b.cache, "post:{id}", first.Get, redisquiesce.MaxStale(time.Hour))
	b.cache = b.cacheOn(redis.NewClient(&redis.Options{Addr: b.server.Addr}), redisquiesce.InMemory(1<<20))
	second := b.numbers(options...)

	wantCounter(t, first, 0, "at first")
	b.row.Store(1)
	b.server.Do("DEL", "any:n")
	wantCounter(t, second, 0, "on another instance")
	wantCounter(t, posts, 1, "for the loader of another cache")

	b.server.Freeze()
	defer b.server.Thaw()
	wantCounter(t, first, 0, "while Redis hangs")
	if got, err := second.GetMany(t.Context(), []int{1}, nil); err != nil || got[1] != 0 || b.loads.Load() != 2 {
		t.Errorf("GetMany returns %v after %d loads, want 0 after 2: %v", got, b.loads.Load(), err)
	}
}

func TestAllowStale_ReturnsNothingOlderThanItsAge(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.InMemory(1<<20)).publish("any:n", "n:{id}")
	numbers := b.numbers(redisquiesce.DependsOn("any:n"), redisquiesce.MaxStale(time.Hour), redisquiesce.AllowStale(shortBound))
	for _, key := range []string{"n:1", "any:n", "n:1", "any:n"} {
		want := b.row.Add(1)
		b.server.Do("DEL", key)
		for changed := time.Now(); time.Since(changed) < 3*shortBound; time.Sleep(5 * time.Millisecond) {
			age := time.Since(changed)
			if got, err := numbers.Get(t.Context(), 1); err != nil || got != want && age > shortBound {
				t.Fatalf("%s after %s was deleted, the value is %d, want %d: %v", age, key, got, want, err)
			}
		}
	}

	for text, err := range map[string]error{
		"InMemory(64<<20)": refusalOf[int, int](newCache(t, services.GoRedis(b.server)), "n:{id}", redisquiesce.AllowStale(time.Second)),
		"Strict forbids":   refusalOf[int, int](b.cache, "n:{id}", redisquiesce.AllowStale(time.Second), redisquiesce.Strict()),
	} {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("the error is %v, want one with %q", err, text)
		}
	}
}
