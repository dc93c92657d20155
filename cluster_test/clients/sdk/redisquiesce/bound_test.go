package redisquiesce_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

const (
	shortBound = 300 * time.Millisecond
	distrusts  = "stops trusting its hits"
	trusts     = "trusts its hits again"
)

var errDown = errors.New("MySQL is down")

// bounded is an instance with a Redis of its own. Its cluster removes no key, so a changed row shows whether a read has loaded.
type bounded struct {
	instance
	server *services.RedisServer
	cache  *redisquiesce.Cache
	log    string

	row, loads     atomic.Int64
	fails, hanging atomic.Bool
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newBounded(t *testing.T, options ...redisquiesce.CacheOption) *bounded {
	b := &bounded{server: services.OwnRedis(t), log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(b.log)
	must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	b.instance = newInstance(t, client.Logger(slog.New(slog.NewTextHandler(log, nil))))
	b.cache = b.cacheOn(redis.NewClient(&redis.Options{Addr: b.server.Addr}), options...)
	return b
}

func (b *bounded) cacheOn(rdb redis.UniversalClient, options ...redisquiesce.CacheOption) *redisquiesce.Cache {
	b.Cleanup(func() { _ = rdb.Close() })
	must(b.T, redisquiesce.Attach(b.app, rdb))
	return newCache(b.T, rdb, options...)
}

func (b *bounded) publish(templates ...string) *bounded {
	must(b.T, b.cluster.Adopt("numbers", templates...))
	quiescetest.PublishWatermarks(b.T, b.cluster, services.GoRedis(b.server))
	time.Sleep(20 * time.Millisecond) // so that all loads begin after the first watermark
	return b
}

func (b *bounded) load(ctx context.Context, _ int) (int64, error) {
	b.loads.Add(1)
	switch {
	case b.hanging.Load():
		<-ctx.Done()
		return 0, ctx.Err()
	case b.fails.Load():
		return 0, errDown
	case b.row.Load() < 0:
		return 0, redisquiesce.ErrNotFound
	}
	return b.row.Load(), nil
}

func (b *bounded) numbers(options ...redisquiesce.TypedOption) *redisquiesce.Typed[int, int64] {
	options = append([]redisquiesce.TypedOption{redisquiesce.CheckShare(0), redisquiesce.MaxStale(shortBound)}, options...)
	numbers, err := redisquiesce.NewTyped(b.cache, "n:{id}", time.Hour, b.load, options...)
	must(b.T, err)
	return numbers
}

// reader reads the number 1.
type reader func(context.Context) (int64, error)

func (b *bounded) getter(options ...redisquiesce.TypedOption) reader {
	numbers := b.numbers(options...)
	return func(ctx context.Context) (int64, error) { return numbers.Get(ctx, 1) }
}

// eachReader runs a test with each way to read.
func eachReader(t *testing.T, options []redisquiesce.TypedOption, test func(*bounded, reader)) {
	for name, open := range map[string]func(*bounded) reader{
		"Get": func(b *bounded) reader { return b.publish("n:{id}").getter(options...) },
		"GetMany with a dependency": func(b *bounded) reader {
			numbers := b.publish("any:n").numbers(append(options, redisquiesce.DependsOn("any:n"))...)
			return func(ctx context.Context) (int64, error) {
				values, err := numbers.GetMany(ctx, []int{1}, nil)
				return values[1], err
			}
		},
		"Fetch": func(b *bounded) reader {
			view, err := b.publish("n:{id}").cache.Bounded("n:{id}", append([]redisquiesce.TypedOption{redisquiesce.MaxStale(shortBound)}, options...)...)
			must(b.T, err)
			return func(ctx context.Context) (int64, error) {
				text, err := view.Fetch(ctx, "n:1", time.Hour, func(ctx context.Context) ([]byte, error) {
					n, err := b.load(ctx, 1)
					return fmt.Append(nil, n), err
				})
				n, _ := strconv.ParseInt(string(text), 10, 64)
				return n, err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBounded(t)
			test(b, open(b))
		})
	}
}

func (b *bounded) want(read reader, want int64, when string) {
	b.Helper()
	if got, err := read(b.Context()); got != want || err != nil {
		b.Fatalf("%s, the reader gets %d, want %d: %v", when, got, want, err)
	}
}

// awaitHit waits until a value is still a hit at some age. On a busy machine, a watermark may be late.
func (b *bounded) awaitHit(read reader, age time.Duration) {
	b.Helper()
	harness.Until(b.T, "a hit", func() bool {
		_, _ = read(b.Context())
		loads := b.loads.Load()
		time.Sleep(age)
		_, err := read(b.Context())
		return err == nil && b.loads.Load() == loads
	})
}

func (b *bounded) said(text string) int {
	log, err := os.ReadFile(b.log)
	must(b.T, err)
	return strings.Count(string(log), text)
}

func (b *bounded) awaitLog(text string) {
	b.Helper()
	harness.Until(b.T, "the log to say: "+text, func() bool { return b.said(text) > 0 })
}

// change changes the row, and lets the bound pass.
func (b *bounded) change(to int64) {
	b.row.Store(to)
	time.Sleep(shortBound + 50*time.Millisecond)
}

func TestBound_LoadsOnceInItsTimeWhileTheWatermarkIsOld(t *testing.T) {
	t.Parallel()
	eachReader(t, nil, func(b *bounded, read reader) {
		b.awaitHit(read, 2*shortBound)
		b.cluster.LoseLeader()
		b.change(1)
		b.want(read, 1, "without a leader")
		b.awaitHit(read, 0)
		b.awaitLog("see quiesce cache status numbers")

		b.fails.Store(true)
		b.change(2)
		b.want(read, 1, "without a leader and MySQL")
		b.wantMetrics(`cache_stale_reads_total{template="n:{id}"} 1`)
		if warnings := b.said(distrusts) - b.said(trusts); warnings != 1 {
			b.Errorf("the log has %d warnings for one outage", warnings)
		}

		b.fails.Store(false)
		b.cluster.ElectLeader()
		b.awaitLog(trusts)
		b.awaitHit(read, 2*shortBound)
	})
}

func TestStrict_ReturnsTheErrorInsteadOfAnOldValue(t *testing.T) {
	t.Parallel()
	eachReader(t, []redisquiesce.TypedOption{redisquiesce.Strict()}, func(b *bounded, read reader) {
		b.awaitHit(read, 0)
		b.cluster.LoseLeader()
		b.change(1)
		b.want(read, 1, "without a leader")
		b.row.Store(2)
		b.want(read, 2, "at once after the next change")
		b.fails.Store(true)
		if _, err := read(b.Context()); !errors.Is(err, errDown) {
			b.Errorf("the error is %v", err)
		}
	})
}

func TestStrict_SeesAWriteWhoseBarrierHasFailedAlsoInAFullRedis(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("n:{id}")
	read := b.getter(redisquiesce.Strict(), redisquiesce.MaxStale(time.Hour))
	b.awaitHit(read, 0)
	b.cluster.LoseLeader()
	b.server.Do("CONFIG", "SET", "maxmemory", 1)
	write := b.app.ReadYourWrites(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { b.row.Store(1) }))
	write.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	b.want(read, 1, "after the answer")
	b.awaitLog("answered without a barrier")

	b.server.Do("CONFIG", "SET", "maxmemory", 0)
	b.cluster.ElectLeader()
	b.awaitHit(read, 0)
}

func TestStrict_HeedsOnlyTheNotesThatMayConcernItsCache(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		paused        string
		earlierWriter bool
		want          int64
	}{
		"another cache is paused":                {paused: "others", want: 0},
		"its own cache is paused":                {paused: "numbers", want: 1},
		"an earlier SDK has left a note, before": {paused: "others", earlierWriter: true, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBounded(t, redisquiesce.AnswerWithin(time.Minute))
			must(t, b.cluster.Adopt("others", "other:{id}"))
			read := b.publish("n:{id}").getter(redisquiesce.Strict(), redisquiesce.MaxStale(time.Hour))
			b.awaitHit(read, 0)
			must(t, b.cluster.Call(http.MethodPost, "/v1/outbox/pause", map[string]string{"mapping": c.paused}, nil))
			if c.earlierWriter {
				b.server.Do("HSET", api.WatermarksKey, api.UnconfirmedField, time.Now().Add(time.Minute).UnixMilli())
			}
			b.server.Do("CONFIG", "SET", "maxmemory", 1)

			write := b.app.ReadYourWrites(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { b.row.Store(1) }))
			for range 2 {
				write.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
				b.want(read, c.want, "after the response")
			}
		})
	}
}

func TestBound_LimitsItsLoadsAndReturnsWhatRedisHasWhileMySQLHangs(t *testing.T) {
	t.Parallel()
	keys := 2_000
	if tier.IsLong() {
		keys = 1_000_000
	}
	b := newBounded(t, redisquiesce.LoadFor(time.Hour)).publish("n:{id}")
	numbers := b.numbers()
	b.row.Store(7)
	b.want(b.getter(), 7, "at first")
	for from := 0; from < keys; from += 1_000 {
		b.server.Do("EVAL", "for i = ARGV[1], ARGV[1] + 999 do redis.call('SET', 'n:' .. i, redis.call('GET', 'n:1')) end return 1", 0, from)
	}
	b.cluster.LoseLeader()
	b.hanging.Store(true)
	b.change(8)
	for id := range keys {
		b.want(func(ctx context.Context) (int64, error) { return numbers.Get(ctx, id) }, 7, "while MySQL hangs")
	}
	if values, err := numbers.GetMany(t.Context(), []int{1, 100}, nil); err != nil || values[100] != 7 {
		t.Errorf("GetMany returns %v, %v", values, err)
	}
	b.wantMetrics(`cache_watermark_loads_total{template="n:{id}"} 8`, fmt.Sprint(`cache_stale_reads_total{template="n:{id}"} `, keys+2))
}

func TestBound_LeavesARequestWithManyReadsItsTime(t *testing.T) {
	t.Parallel()
	eachReader(t, nil, func(b *bounded, read reader) {
		b.want(read, 0, "at first")
		b.cluster.LoseLeader()
		b.hanging.Store(true)
		b.change(1)
		ctx, cancel := context.WithTimeout(b.Context(), 8*time.Second)
		defer cancel()
		for i := range 50 {
			if _, err := read(ctx); err != nil {
				b.Fatalf("read %d: %v", i, err)
			}
		}
	})
}

func TestBound_DoesNotBringADeletedRowBack(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("other:{id}")
	read := b.getter(redisquiesce.AbsentFor(0))
	b.want(read, 0, "at first")
	b.change(-1)
	for _, want := range []error{redisquiesce.ErrNotFound, errDown} {
		if _, err := read(t.Context()); !errors.Is(err, want) {
			t.Errorf("the error is %v, want %v", err, want)
		}
		b.fails.Store(true)
	}
}

func TestBound_DistrustsValuesFromBeforeAForgottenApply(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("n:{slug}")
	read := b.getter()
	b.want(read, 0, "at first")
	b.awaitLog("this Redis has no watermark for n:{id}")
	b.wantMetrics(`cache_watermark_age_seconds{template="n:{id}"} +Inf`)
	b.change(1)
	must(t, b.cluster.Adopt("numbers", "n:{id}"))
	b.awaitLog(trusts)
	b.want(read, 1, "after the adoption")
}

func TestBound_RestsOnEveryCacheOfItsOwnClusterThatRemovesItsKeys(t *testing.T) {
	t.Parallel()
	b := newBounded(t)
	must(t, b.cluster.Adopt("links", "n:{number_id}"))
	b.server.Do("HSET", api.WatermarksKey, "gone/cache", `{"caches":{"numbers":{"as_of_ms":1,"keys":["n:{id}"]}}}`)
	read := b.publish("n:{id}").getter()
	b.awaitHit(read, 2*shortBound)
	must(t, b.cluster.Call(http.MethodPost, "/v1/outbox/pause", api.OutboxScope{Mapping: "links"}, nil))
	b.change(1)
	b.want(read, 1, "while one of its caches is paused")
}

func TestBound_TakesNoWatermarkOfAnotherCluster(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("other:{id}")
	b.server.Do("HSET", api.WatermarksKey, "second/cache", fmt.Sprintf(`{"caches":{"numbers":{"as_of_ms":%d,"keys":["n:{id}"]}}}`, time.Now().UnixMilli()))
	b.getter(redisquiesce.MaxStale(time.Hour))
	b.awaitLog("this Redis has no watermark for n:{id}")
}

func TestBound_IsOffWithoutWatermarksAndByItsOption(t *testing.T) {
	t.Parallel()
	unpublished, off := newBounded(t), newBounded(t).publish("other:{id}")
	unpublished.awaitHit(unpublished.getter(), 2*shortBound)
	unpublished.awaitLog("the cluster publishes no watermarks")
	off.awaitHit(off.getter(redisquiesce.MaxStale(0)), 2*shortBound)
	if off.said(distrusts) > 0 {
		t.Error("a cache without a bound looks at the watermarks")
	}
}

func TestBound_HoldsForClientsThatMissTheRemovals(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for why, connect := range map[string]func(*bounded) redis.UniversalClient{
		"a Ring spreads keys": func(b *bounded) redis.UniversalClient {
			return redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": b.server.Addr, "b": services.OwnRedis(t).Addr}})
		},
		"this Redis has no watermark": func(b *bounded) redis.UniversalClient {
			return redis.NewClient(&redis.Options{Addr: b.server.Addr, DB: 1})
		},
		"reads from a replica": func(b *bounded) redis.UniversalClient {
			return redis.NewClient(&redis.Options{Addr: services.OwnReplica(t, b.server).Addr})
		},
		"NOPERM": func(b *bounded) redis.UniversalClient {
			b.server.Do("ACL", "SETUSER", "app", "on", ">secret", "+@all", "~n:*", "~qg:{n:*")
			return redis.NewClient(&redis.Options{Addr: b.server.Addr, Username: "app", Password: "secret"})
		},
	} {
		b := newBounded(t).publish("n:{id}")
		b.want(b.getter(), 0, "with the right client")
		b.cache = b.cacheOn(connect(b))
		read := b.getter()
		b.want(read, 0, "at first")
		b.change(1)
		b.want(read, 1, "where "+why)
		b.awaitLog(why)
	}
}

func TestBound_ReaderDoesNotGoBackWhenRedisThaws(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	b := newBounded(t, redisquiesce.AnswerWithin(time.Second)).publish("n:{id}")
	read := b.getter(redisquiesce.MaxStale(time.Hour))
	b.awaitHit(read, 0)
	b.cluster.LoseLeader()
	b.server.Freeze()
	b.row.Store(1)
	b.want(read, 1, "while Redis hangs")
	b.server.Thaw()
	hits := b.cache.Stats().Hits
	harness.Until(t, "a hit", func() bool {
		b.want(read, 1, "after Redis is back")
		return b.cache.Stats().Hits > hits
	})
}
