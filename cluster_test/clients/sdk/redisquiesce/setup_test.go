package redisquiesce_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

func TestNoCache_AlwaysLoadsAndNeedsNoRedis(t *testing.T) {
	t.Parallel()
	for _, cache := range []*redisquiesce.Cache{redisquiesce.NoCache(), newCache(t, nil), newCache(t, (*redis.Client)(nil))} {
		var source row
		numbers := newCounters(t, cache, "n:{id}", source.load, redisquiesce.DependsOn("any"), redisquiesce.AllowStale(time.Hour))
		for want := range int64(3) {
			source.value.Store(want)
			wantCounter(t, numbers, want, "after a write")
			if got, err := numbers.GetMany(t.Context(), []int{1, 2}, nil); err != nil || got[2] != want {
				t.Errorf("GetMany returns %v, want %d: %v", got, want, err)
			}
		}
		must(t, cache.Invalidate(t.Context(), "n:1"))
	}
}

func TestStrict_IsWarnedByTheFailedBarrierOfAWorker(t *testing.T) {
	t.Parallel()
	for _, memory := range []int64{0, 1 << 20} {
		b := newBounded(t, redisquiesce.InMemory(memory)).publish("n:{id}")
		numbers := b.numbers(redisquiesce.Strict(), redisquiesce.MaxStale(time.Hour))
		harness.Until(t, "a hit", func() bool {
			wantCounter(t, numbers, 0, "at first")
			return b.cache.Stats().Hits > 0 && (memory == 0 || b.cache.Stats().MemoryHits > 0)
		})

		must(t, b.cluster.Call("POST", "/v1/outbox/pause", api.OutboxScope{Mapping: "numbers"}, nil))
		b.row.Store(1)
		if b.app.Barrier(t.Context()) == nil {
			t.Fatal("the barrier of a paused cache is true")
		}
		wantCounter(t, numbers, 1, "after the failed barrier")
	}
}

func TestStrict_RefusedNoteIsSentAgain(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("n:{id}")
	b.awaitHit(b.getter(), 0)
	b.cluster.LoseLeader()
	time.Sleep(shortBound) // the last watermark is written
	before := b.server.Do("HGET", api.WatermarksKey, api.UnconfirmedField)

	b.server.Do("ACL", "SETUSER", "default", "-@scripting")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_ = b.app.Barrier(ctx)
	b.awaitLog("Redis refuses the note")
	log, err := os.ReadFile(b.log)
	must(t, err)
	deployment{servers: []*services.RedisServer{b.server}}.do(strings.Replace(printedAdvice.FindString(string(log)), "NAME", "default", 1))
	harness.Until(t, "the note", func() bool { return b.server.Do("HGET", api.WatermarksKey, api.UnconfirmedField) != before })
}

// prefixing is a hook that puts a prefix before the keys of scripts.
type prefixing struct{ between }

func (prefixing) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		if args := command.Args(); strings.HasPrefix(command.Name(), "eval") {
			args[3] = fmt.Sprint("app:", args[3])
		}
		return next(ctx, command)
	}
}

func TestTyped_NamesAHookThatRenamesKeys(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("app:n:{id}")
	rdb := redis.NewClient(&redis.Options{Addr: b.server.Addr})
	rdb.AddHook(prefixing{})
	b.cache = b.cacheOn(rdb)
	b.numbers()

	harness.Until(t, "both warnings to name the hook", func() bool { return b.said("a hook of the client") == 2 })
	if n := b.said("quiesce apply"); n > 0 {
		t.Errorf("%d warnings blame the adoption, want none", n)
	}
}

func TestTyped_CountsByTemplateAndNamesAKeyThatIsNeverCached(t *testing.T) {
	t.Parallel()
	type listKey struct {
		Order string
		Page  int
	}
	b := newBounded(t)
	load := func(context.Context, listKey) (int, error) { return 0, nil }
	lists, err := redisquiesce.NewTyped(b.cache, "list:{order}:{page}", time.Hour, load, redisquiesce.MaxStale(0))
	must(t, err)
	for range 3 {
		_, err := lists.GetMany(t.Context(), []listKey{{"price", 1}, {"price:asc", 1}}, nil)
		must(t, err)
	}

	b.wantMetrics(`cache_template_hits_total{template="list:{order}:{page}"} 2`, `cache_template_loads_total{template="list:{order}:{page}"} 4`)
	if n := b.said("a key is never cached"); n != 1 {
		t.Errorf("the log has %d warnings, want 1", n)
	}
}
