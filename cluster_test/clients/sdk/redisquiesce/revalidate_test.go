package redisquiesce_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	pageBytes   = 50_000
	headerBytes = 18

	compareWholeFor = 1100 * time.Millisecond // a little more than the copy of a value without a fill id needs until its header is enough
)

type largePage struct {
	Text    string
	Version int64
}

// largePages is a process with InMemory, and one cache of large values under the keys page:{id}.
type largePages struct {
	*testing.T
	version *atomic.Int64
	cache   *redisquiesce.Cache
	pages   *redisquiesce.Typed[int, largePage]
}

func newLargePages(t *testing.T, rdb redis.UniversalClient, version *atomic.Int64) largePages {
	t.Cleanup(func() { _ = rdb.Close() })
	p := largePages{T: t, version: version, cache: newCache(t, rdb, redisquiesce.InMemory(1<<20))}
	p.open()
	return p
}

func (p *largePages) open(options ...redisquiesce.TypedOption) {
	var err error
	p.pages, err = redisquiesce.NewTyped(p.cache, "page:{id}", time.Hour, func(context.Context, int) (largePage, error) {
		return largePage{strings.Repeat("x", pageBytes), p.version.Load()}, nil
	}, append(options, redisquiesce.CheckShare(0))...)
	must(p.T, err)
}

// wantCurrent may be called while the version rises.
func (p largePages) wantCurrent(oldest int64, when string) {
	p.Helper()
	if got, err := p.pages.Get(p.Context(), 1); got.Version < oldest || len(got.Text) != pageBytes || err != nil {
		p.Errorf("%s, the page has version %d and %d bytes, want version %d: %v", when, got.Version, len(got.Text), oldest, err)
	}
}

// settle reads the page until its header is enough.
func (p largePages) settle() {
	p.Helper()
	for range 3 {
		p.wantCurrent(p.version.Load(), "without a change")
	}
}

func bytesSentBy(t *testing.T, server *services.RedisServer) int {
	n, err := strconv.Atoi(server.Info("stats", "total_net_output_bytes"))
	must(t, err)
	return n
}

func TestInMemory_ChecksALargeValueByItsHeaderAndSeesEachChange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rule      string
		isRing    bool
		isRefill  bool
		wantWhole bool
	}{
		"a deleted key":               {rule: "+getrange"},
		"a fill of another instance":  {rule: "+getrange", isRefill: true},
		"a Ring":                      {rule: "+getrange", isRefill: true, isRing: true},
		"an account without GETRANGE": {rule: "-getrange", isRefill: true, wantWhole: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := services.OwnRedis(t)
			server.Do("ACL", "SETUSER", "default", c.rule)
			var rdb redis.UniversalClient = redis.NewClient(&redis.Options{Addr: server.Addr})
			other := newLargePages(t, rdb, new(atomic.Int64))
			if c.isRing {
				rdb = redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"only": server.Addr}})
			}
			p := newLargePages(t, rdb, other.version)
			p.settle()

			before := bytesSentBy(t, server)
			p.wantCurrent(0, "with a settled copy")
			if n := bytesSentBy(t, server) - before; (n > pageBytes) != c.wantWhole {
				t.Errorf("a hit takes %d bytes, want the whole value: %t", n, c.wantWhole)
			}

			p.version.Store(1)
			server.Do("DEL", "page:1")
			if c.isRefill {
				other.wantCurrent(1, "on the other instance")
			}
			p.wantCurrent(1, "after the change")
			if stats := p.cache.Stats(); stats.Errors > 0 || (stats.Loads == 1) != c.isRefill {
				t.Errorf("got %+v, want no errors, and a second load only if nobody else has filled the key", stats)
			}
		})
	}
}

func TestInMemory_TellsTwoFillsWithTheSameHeaderApart(t *testing.T) {
	t.Parallel()
	for name, hasFillID := range map[string]bool{"this SDK": true, "an earlier SDK": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := services.OwnRedis(t)
			p := newLargePages(t, redis.NewClient(&redis.Options{Addr: server.Addr}), new(atomic.Int64))
			other := newLargePages(t, redis.NewClient(&redis.Options{Addr: server.Addr}), p.version)

			// Both loads begin in the same millisecond, and draw the same random bits. An earlier SDK puts the id of the type into
			// the envelope, and its first byte into the header.
			number := "\x00\x00\x00\x00\x01\x00\x00\x07"
			if !hasFillID {
				number += "\x02\x00type id"
			}
			for version := range int64(2) {
				p.version.Store(version)
				server.Do("DEL", "page:1")
				other.wantCurrent(version, "on the instance that loads")
				server.Do("SETRANGE", "page:1", headerBytes-8, number)

				time.Sleep(time.Duration(version) * compareWholeFor) // age alone must not make the header enough
				p.wantCurrent(version, "after a fill with the same header")
			}
		})
	}
}

func TestInMemory_FetchesEachFillOfALargeValueOnce(t *testing.T) {
	t.Parallel()
	const fills = 3
	server := services.OwnRedis(t)
	p := newLargePages(t, redis.NewClient(&redis.Options{Addr: server.Addr}), new(atomic.Int64))

	before := bytesSentBy(t, server)
	for range fills {
		version := p.version.Add(1)
		server.Do("DEL", "page:1")
		for range 20 {
			p.wantCurrent(version, "after a change")
		}
	}
	if n := (bytesSentBy(t, server) - before) / pageBytes; n != fills {
		t.Errorf("Redis has sent the page %d times, want %d", n, fills)
	}
}

func TestInMemory_ReadsHeadersAgainWhenRedisAcceptsGetRangeAgain(t *testing.T) {
	t.Parallel()
	b := newBounded(t, redisquiesce.InMemory(1<<20))
	p := largePages{T: t, version: new(atomic.Int64), cache: b.cache}
	p.open(redisquiesce.MaxStale(0))
	p.settle()

	b.server.Do("ACL", "SETUSER", "default", "-getrange")
	for range 5 {
		p.settle()
	}
	b.server.Do("ACL", "SETUSER", "default", "+getrange")
	harness.Until(t, "a hit that fetches only the header", func() bool {
		before := bytesSentBy(t, b.server)
		p.wantCurrent(0, "after the refusals")
		return bytesSentBy(t, b.server)-before < pageBytes && b.said("accepts GETRANGE again") > 0
	})

	if refusals, recoveries := b.said("refuses GETRANGE"), b.said("accepts GETRANGE again"); refusals != 1 || recoveries != 1 {
		t.Errorf("the log has %d refusals and %d recoveries, want one of each", refusals, recoveries)
	}
}

func TestInMemory_ComparesTheBytesOfAFetchWholeEvenIfTheyLookLikeAHeader(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	p := newLargePages(t, redis.NewClient(&redis.Options{Addr: server.Addr}), new(atomic.Int64))
	p.settle()

	server.Do("APPEND", "page:1", "the end")
	if got := (store{T: t}).fetch(p.cache, "page:1", nil); !strings.HasSuffix(got, "the end") {
		t.Errorf("the value ends in %q, want the appended text", got[len(got)-7:])
	}
}

func TestInMemory_IsNeverStaleWhileASlotMovesOrAPrimaryFailsOver(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cluster := services.OwnCluster(t)
	connect := func() redis.UniversalClient {
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs})
	}
	p := newLargePages(t, connect(), new(atomic.Int64))
	writer := connect()
	defer writer.Close()

	var confirmed atomic.Int64
	var readers sync.WaitGroup
	defer readers.Wait()
	var stopped atomic.Bool
	defer stopped.Store(true)
	for range 4 {
		readers.Go(func() {
			for ; !stopped.Load() && !t.Failed(); time.Sleep(2 * time.Millisecond) {
				p.wantCurrent(confirmed.Load(), "during the changes")
			}
		})
	}

	from := cluster.Owner("page:1")
	to := (from + 1) % len(cluster.Primaries)
	moveHalfBack := func() {
		cluster.BeginMigration("page:1", from)
		_, port, _ := strings.Cut(cluster.Primaries[from].Addr, ":")
		cluster.Primaries[to].Do("MIGRATE", "127.0.0.1", port, "page:1", 0, 5000)
	}
	for _, step := range []struct {
		name string
		take func()
	}{
		{"after the slot has moved", func() { cluster.Migrate("page:1", to) }},
		{"after the failover", func() { cluster.Failover(to) }},
		{"while the slot moves", moveHalfBack},
	} {
		p.settle()
		step.take()
		p.wantCurrent(confirmed.Load(), step.name)

		// Redis refuses the script of Invalidate while the key and its guard are on different primaries.
		version := p.version.Add(1)
		harness.Eventually(t, patience, "a deletion "+step.name, func() error { return writer.Del(t.Context(), "page:1").Err() })
		confirmed.Store(version)
		p.wantCurrent(version, step.name)
	}
}

func TestNested_HitReadsOnlyTheHeadersOfInnerValues(t *testing.T) {
	t.Parallel()
	const valueBytes = 100_000
	server := services.OwnRedis(t)

	for _, c := range []struct {
		memory int64
		rule   string
	}{{0, "+getrange"}, {valueBytes, "+getrange"}, {0, "-getrange"}, {valueBytes, "-getrange"}} {
		server.Do("FLUSHALL")
		server.Do("ACL", "SETUSER", "default", c.rule)
		cache := newCache(t, services.GoRedis(server), redisquiesce.InMemory(c.memory))
		users, err := redisquiesce.NewTyped(cache, "user:{id}", time.Hour, func(context.Context, int) ([]byte, error) { return make([]byte, valueBytes), nil })
		must(t, err)
		var loads atomic.Int64
		posts := newCounters(t, cache, "post:{id}", func(ctx context.Context, _ int) (int64, error) {
			_, _ = cache.Fetch(ctx, "text", time.Hour, newTruth("a text that is longer than a header").load)
			_, err := users.GetMany(ctx, idsBelow(3), nil)
			return loads.Add(1), err
		})

		for i, change := range [][]any{{"PING"}, {"DEL", "user:2"}, {"APPEND", "text", "!"}} {
			server.Do(change...)
			wantCounter(t, posts, int64(i+1), fmt.Sprint("after ", change))
			before := bytesSentBy(t, server)
			wantCounter(t, posts, int64(i+1), "without a change")
			if n := bytesSentBy(t, server) - before; c.rule == "+getrange" && n > valueBytes/10 || cache.Stats().Errors > 0 {
				t.Errorf("%v: a hit takes %d bytes, want far less than an inner value, and no errors: %+v", c, n, cache.Stats())
			}
		}
	}
}
