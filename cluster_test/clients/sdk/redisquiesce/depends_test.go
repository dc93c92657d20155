package redisquiesce_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

type pageKey struct{ CategoryID, Page int }

func (s store) pages(load func(context.Context, pageKey) (int64, error)) *redisquiesce.Typed[pageKey, int64] {
	pages, err := redisquiesce.NewTyped(s.process(redisquiesce.WaitFor(time.Hour), redisquiesce.LeaseFor(time.Minute)), s.prefix+"page:{category_id}:{page}",
		2*time.Hour, load, redisquiesce.DependsOn(s.prefix+"any:users", s.prefix+"category:{category_id}:any"), redisquiesce.CheckShare(0))
	must(s.T, err)
	return pages
}

func TestDependsOn_OneRemovalEndsExactlyTheValuesThatRestOnIt(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	var version int64
	pages := s.pages(func(ctx context.Context, _ pageKey) (int64, error) {
		if !redisquiesce.FromPrimary(ctx) {
			t.Error("the load may use a replica, although no guard tells of a change")
		}
		return version, nil
	})
	keys := []pageKey{{1, 1}, {1, 2}, {2, 1}}
	for _, step := range []struct {
		removed string
		want    []int64
	}{{"", []int64{1, 1, 1}}, {"category:3:any", []int64{1, 1, 1}}, {"category:1:any", []int64{3, 3, 1}}, {"any:users", []int64{4, 4, 4}}} {
		version++
		s.do("DEL", s.prefix+step.removed)
		first, errOne := pages.Get(t.Context(), keys[0])
		all, errMany := pages.GetMany(t.Context(), keys, nil)
		must(t, errors.Join(errOne, errMany))
		if got := []int64{first, all[keys[1]], all[keys[2]]}; !slices.Equal(got, step.want) {
			t.Errorf("without %q, the pages are %v, want %v", step.removed, got, step.want)
		}
	}
	harness.Until(t, "the token to last as long as its values", func() bool {
		return s.client.PTTL(t.Context(), s.prefix+"any:users").Val() > 100*time.Minute
	})

	s.do("SET", s.prefix+"any:users", "another program's")
	for range 2 {
		version++
		if got, err := pages.Get(t.Context(), keys[0]); got != version || s.do("GET", s.prefix+"any:users") != "another program's" {
			t.Errorf("a foreign value served as a token, or was replaced: %d, %v", got, err)
		}
	}
}

func TestDependsOn_NobodyWaitsForALoadFromBeforeARemoval(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	var loads atomic.Int64
	read, goOn, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	pages := s.pages(func(context.Context, pageKey) (int64, error) {
		n := loads.Add(1)
		if n == 1 {
			close(read)
			<-goOn
		}
		return n, nil
	})
	go func() {
		defer close(ended)
		_, _ = pages.Get(t.Context(), pageKey{})
	}()
	s.wait("the first load", read)
	s.do("DEL", s.prefix+"any:users")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	during, _ := pages.Get(ctx, pageKey{})
	close(goOn)
	s.wait("the first reader", ended)
	if after, err := pages.Get(ctx, pageKey{}); during != 2 || after != 2 {
		t.Errorf("the readers got the loads %d and %d, want the second: %v", during, after, err)
	}
}

func TestCodec_StoresATypeThatIsOtherwiseRefused(t *testing.T) {
	t.Parallel()
	type opaque struct{ text string }
	s := newStore(t)
	cache := s.process()
	own := redisquiesce.Codec(func(v opaque) ([]byte, error) { return []byte(v.text), nil }, func(b []byte) (opaque, error) { return opaque{string(b)}, nil })
	values, err := redisquiesce.NewTyped(cache, s.prefix+"{id}", time.Hour, func(_ context.Context, n int) (opaque, error) {
		return opaque{strings.Repeat("x", n)}, nil
	}, own)
	must(t, err)
	for _, n := range []int{0, 0, 3, 3} {
		if got, err := values.Get(t.Context(), n); err != nil || len(got.text) != n {
			t.Errorf("got %q, %v; want a text of %d bytes", got, err, n)
		}
	}
	if stats := cache.Stats(); stats.Hits != 2 {
		t.Errorf("got %+v, want 2 hits", stats)
	}
	if err := refusalOf[int, *opaque](cache, "x:{id}", own); err == nil || !strings.Contains(err.Error(), "the load's type") {
		t.Errorf("a codec of another type: %v", err)
	}
}

func TestFetch_BypassesTheClientSideCache(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr, ClientSideCacheConfig: &redis.ClientSideCacheConfig{}})
	defer rdb.Close()
	s, cache := store{T: t}, newCache(t, rdb)
	server.Do("SET", "key", "value")
	for range 5 {
		s.fetch(cache, "key", nil)
	}
	if stats := server.Info("commandstats", "cmdstat_get"); !strings.HasPrefix(stats, "calls=5,") {
		t.Errorf("five reads have sent these GETs: %s", stats)
	}
}

// expiring is a context whose deadline passes when the test cancels it.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if e.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestTyped_LoadOutlastsItsCallerForAWhileButThatOfFetchDoesNot(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	cache := s.process(redisquiesce.LoadFor(time.Hour))
	var expire func()
	var then func(context.Context)
	left, ended := make(chan struct{}), make(chan error, 1)
	load := func(ctx context.Context) ([]byte, error) {
		time.Sleep(500 * time.Millisecond)
		expire()
		<-left
		then(ctx)
		ended <- ctx.Err()
		return []byte("slow"), ctx.Err()
	}
	values, err := redisquiesce.NewTyped(cache, s.prefix+"{id}", time.Hour, func(ctx context.Context, _ int) ([]byte, error) { return load(ctx) })
	must(t, err)
	outlast := func(call func(context.Context), rest func(context.Context)) error {
		var ctx context.Context
		ctx, expire = context.WithCancel(t.Context())
		then = rest
		call(expiring{ctx})
		left <- struct{}{}
		return <-ended
	}
	finish := func(context.Context) {}
	hang := func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case <-time.After(patience):
		}
	}

	must(t, outlast(func(ctx context.Context) { _, _ = values.Get(ctx, 1) }, finish))
	harness.Until(t, "the fill", func() bool { return s.do("GET", s.prefix+"1") != nil })
	if outlast(func(ctx context.Context) { _, _ = values.Get(ctx, 2) }, hang) == nil {
		t.Error("a load on a dead connection is never given up")
	}
	if outlast(func(ctx context.Context) { _, _ = cache.Fetch(ctx, s.prefix, time.Hour, load) }, finish) == nil {
		t.Error("the closure of a request goes on without any caller")
	}
}

func TestFetch_PanicOfALoadHasItsStack(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	_, err := s.process().Fetch(t.Context(), s.prefix, time.Hour, func(context.Context) ([]byte, error) { panic("boom") })
	if err == nil || !strings.Contains(err.Error(), "depends_test.go") {
		t.Errorf("got %v, want an error that names depends_test.go", err)
	}
}

func TestFetch_SharedLoadNeverGetsTheValuesOfAnotherRequest(t *testing.T) {
	t.Parallel()
	type regionKey struct{}
	s := newStore(t)
	cache := s.process()
	request := func() (*gin.Context, context.Context) {
		c := &gin.Context{Request: httptest.NewRequest(http.MethodGet, "/", nil)}
		c.Set("tenant", "ours")
		return c, context.WithValue(c, regionKey{}, " in the north")
	}
	// The first load asks for keys that the cache does not know yet, and must be made again.
	for _, round := range []struct {
		key   string
		loads int64
	}{{"first", 2}, {"second", 1}} {
		var loads atomic.Int64
		reading, goOn := make(chan struct{}, 2), make(chan struct{})
		load := func(ctx context.Context) ([]byte, error) {
			loads.Add(1)
			reading <- struct{}{}
			<-goOn
			tenant, _ := ctx.Value("tenant").(string)
			region, _ := ctx.Value(regionKey{}).(string)
			return []byte(tenant + region), nil
		}
		reused, wrapped := request()
		ctx, giveUp := context.WithCancel(wrapped)
		first := begin(ctx, cache, s.prefix+round.key, load)
		s.wait("the load", reading)
		_, ctx = request()
		second := begin(ctx, cache, s.prefix+round.key, load)
		s.joined(cache, 2)
		giveUp()
		<-first
		reused.Set("tenant", "theirs")
		close(goOn)
		const want = "ours in the north"
		if got, stored := s.await(second), s.do("GET", s.prefix+round.key); got != want || stored != want || loads.Load() != round.loads {
			t.Errorf("%s key: the reader got %q and Redis %q, after %d loads", round.key, got, stored, loads.Load())
		}
	}
}
