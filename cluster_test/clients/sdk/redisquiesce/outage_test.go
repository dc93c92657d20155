package redisquiesce_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/breaker"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// fetchWithin is fetch with a deadline that is shorter than the timeouts of go-redis.
func (s store) fetchWithin(c *redisquiesce.Cache, key string, load redisquiesce.Load) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 2900*time.Millisecond)
	defer cancel()
	if value, err := c.Fetch(ctx, key, time.Minute, load); err != nil || string(value) != "row" {
		s.Errorf(`got %q, %v; want "row"`, value, err)
	}
}

func TestFetch_IsServedWhereverRedisBeginsToHang(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	s, row := connect(t, server.Addr), newTruth("row")
	cache := newCache(t, s.client)
	defer server.Thaw()
	s.fetchWithin(cache, "before the fill", func(ctx context.Context) ([]byte, error) {
		server.Freeze()
		return row.load(ctx)
	})
	s.fetchWithin(cache, "before the first command", row.load)
}

func TestFetch_DoesNotSpendItsTimeOnAnotherReadersLease(t *testing.T) {
	t.Parallel()
	s, row := newStore(t), newTruth("row")
	read := make(chan struct{})
	begin(t.Context(), s.process(), s.prefix+"a", row.slowly(read, nil))
	<-read
	s.fetchWithin(s.process(), s.prefix+"a", row.load)
}

func TestFetch_CallersWithoutTimeDoNotTurnTheCacheOff(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	s, row := connect(t, server.Addr), newTruth("row")
	cache := newCache(t, s.client)
	s.fetch(cache, "a", row.load)
	server.Freeze()
	hurried, stop := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer stop()
	canceled, cancel := context.WithCancel(t.Context())
	time.AfterFunc(30*time.Millisecond, cancel)
	<-begin(hurried, cache, "a", row.load)
	<-begin(canceled, cache, "a", row.load)
	server.Thaw()
	s.fetch(cache, "a", row.load)
	if stats := cache.Stats(); stats.Hits == 0 || stats.Errors != 0 {
		t.Errorf("got %+v, want hits and no errors", stats)
	}
}

func TestFetch_ALoadedValueThatEqualsTheMarkerIsAValue(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for marker, loads := range map[string]int64{"null": 1, "": 3} {
		cache, row, key := s.process(redisquiesce.Negative(marker, time.Minute)), newTruth(marker), s.prefix+"a"+marker
		first, second := s.fetch(cache, key, row.load), s.fetch(cache, key, row.load)
		many, err := cache.FetchMany(t.Context(), []string{key}, time.Minute, func(ctx context.Context, _ []string) (map[string][]byte, error) {
			value, err := row.load(ctx)
			return map[string][]byte{key: value}, err
		})
		if first != marker || second != marker || len(many) != 1 || string(many[key]) != marker || row.loads.Load() != loads {
			t.Errorf("%q, %q and %q with %d loads: %v", first, second, many, row.loads.Load(), err)
		}
	}
}

func (i instance) wantMetrics(lines ...string) {
	i.Helper()
	harness.Eventually(i.T, patience, strings.Join(lines, ", "), func() error {
		w := httptest.NewRecorder()
		i.app.Metrics().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		for _, line := range lines {
			if !strings.Contains(w.Body.String(), "\nquiesce_app_"+line+"\n") {
				return errors.New(w.Body.String())
			}
		}
		return nil
	})
}

func TestMetrics_HaveTheCachesAndTheCircuitBreakers(t *testing.T) {
	t.Parallel()
	i, row := newInstance(t), newTruth("row")
	for range 3 {
		store{T: t}.fetch(newCache(t, i.rdb), i.prefix+"a", row.load)
	}
	class := i.app.Class("pay", time.Minute, client.WithBreaker(breaker.New("pay", breaker.Requests(1), breaker.Open(time.Hour))))
	i.wantMetrics("cache_hits_total 2", "cache_loads_total 1", "cache_errors_total 0", `circuit_open{class="pay"} 0`)
	for range 3 {
		_ = class.Do(t.Context(), func(context.Context) error { return redis.ErrClosed })
	}
	i.wantMetrics(`circuit_open{class="pay"} 1`, `class_refused_total{class="pay",reason="circuit_open"} 2`)
}

func TestFetch_WithoutRedisALoadMayFetchOtherKeys(t *testing.T) {
	t.Parallel()
	s, row := connect(t, harness.FreeAddr(t)), newTruth("row")
	cache := newCache(t, s.client, redisquiesce.DirectLoads(1))
	s.fetch(cache, "article", func(ctx context.Context) ([]byte, error) {
		begin(t.Context(), cache, "author", row.load) // it waits for the slot of this load
		harness.Until(t, "the other caller waits", func() bool { return cache.Stats().Waiting > 0 })
		return cache.Fetch(ctx, "author", time.Minute, row.load)
	})
}

func TestFetch_DoesNotWaitForARedisThatIsKnownToBeTooSlow(t *testing.T) {
	t.Parallel()
	distant := services.NewAddress(t, services.OwnRedis(t).Addr)
	s, row := connect(t, distant.Addr), newTruth("row")
	cache := newCache(t, s.client)
	s.fetch(cache, "a", row.load)
	distant.Delay(time.Second)
	s.fetch(cache, "a", row.load)
	fetchOften := func() {
		ctx, cancel := context.WithTimeout(t.Context(), 2900*time.Millisecond)
		defer cancel()
		for range 30 {
			if _, err := cache.Fetch(ctx, "a", time.Minute, row.load); err != nil {
				t.Fatal(err)
			}
		}
	}
	fetchOften()
	if n := s.client.PoolStats().TotalConns; n > 1 {
		t.Errorf("reads for which nobody waits have taken %d connections", n)
	}
	distant.Delay(0)
	harness.Until(t, "hits again", func() bool {
		fetchOften()
		return cache.Stats().Hits > 1
	})
}
