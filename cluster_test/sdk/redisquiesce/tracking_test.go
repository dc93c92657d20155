package redisquiesce_test

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

func TestInMemory_LeavesNothingInRedisForAKeyOrAnEndedInstance(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr}))
	m.cache.Close()

	harness.Until(t, "Redis to forget the prefixes", func() bool { return server.Info("stats", "tracking_total_prefixes") == "0" })
	if n := server.Info("stats", "tracking_total_items"); n != "0" {
		t.Errorf("Redis remembers %s keys, want none", n)
	}
}

func TestInMemory_TracksKeysWithOverlappingAndCountlessPrefixes(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr}))
	keys := []string{"users:1", "user7", "n", "42", "{tag}:ü"}
	for i := range 140 {
		keys = append(keys, strings.Repeat("x", i)+":")
	}

	for _, key := range keys {
		hits := m.cache.Stats().MemoryHits
		for _, want := range []string{"old", "new"} {
			server.Do("SET", key, want)
			for range 2 {
				if got := (store{T: t}).fetch(m.cache, key, nil); got != want {
					t.Fatalf("%s is %s, want %s", key, got, want)
				}
			}
		}
		if stats := m.cache.Stats(); stats.MemoryHits != hits+2 || stats.MemoryResets > 0 {
			t.Fatalf("after %s, want two more hits from memory than %d, and no reset: %+v", key, hits, stats)
		}
	}
	m.change(server, "after all prefixes were merged")
	if n := server.Info("stats", "tracking_total_prefixes"); n != "1" {
		t.Errorf("Redis has %s prefixes, want 1", n)
	}
}

// deafness stops the tracking connections of a client from receiving while it is locked, and counts their PINGs.
type deafness struct {
	sync.RWMutex
	pings atomic.Int64
}

type deafConn struct {
	net.Conn
	*deafness
	tracks atomic.Bool
}

func (d *deafness) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	return &deafConn{Conn: conn, deafness: d}, err
}

func (c *deafConn) Write(b []byte) (int, error) {
	c.tracks.CompareAndSwap(false, strings.Contains(string(b), "TRACKING"))
	c.pings.Add(int64(strings.Count(string(b), "PING")))
	return c.Conn.Write(b)
}

func (c *deafConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.tracks.Load() {
		c.RLock()
		defer c.RUnlock()
	}
	return n, err
}

func TestInMemory_RedisDisconnectsAFrozenInstance(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	server := services.OwnRedis(t)
	var deaf deafness
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr, Dialer: deaf.dial}), redisquiesce.AnswerWithin(time.Hour))

	deaf.Lock()
	for range 64 {
		server.Do("SET", "n:"+strings.Repeat("x", 1<<20), 1)
	}
	clients := server.Info("clients", "tracking_clients")
	deaf.Unlock()
	if clients != "0" {
		t.Errorf("after 64 MB of invalidations, Redis still has %s tracking clients", clients)
	}
	m.change(server, "after the thaw")
	m.awaitMemory()
}

func TestInMemory_ReaderDoesNotWaitForTheRoundTripOfAnother(t *testing.T) {
	t.Parallel()
	var deaf deafness
	addr := harness.Distant(t, services.OwnRedis(t).Addr, 2*time.Millisecond)
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: addr, Dialer: deaf.dial}), redisquiesce.AnswerWithin(time.Hour))

	deaf.Lock()
	hear := sync.OnceFunc(deaf.Unlock)
	defer hear()
	var results []<-chan fetched
	for range 3 {
		pings := deaf.pings.Load()
		results = append(results, store{T: t}.beginGet(m.numbers))
		harness.Until(t, "another PING", func() bool { return deaf.pings.Load() > pings })
	}
	hear()
	for _, result := range results {
		store{T: t}.wantResult(result, "0", "a reader")
	}
}

func TestInMemory_WorksAndWarnsIfTheAccountMayNotSubscribe(t *testing.T) {
	t.Parallel()
	b := newBounded(t)
	b.server.Do("ACL", "SETUSER", "app", "on", ">secret", "~n:*", "~qg:*", "+@read", "+@write", "+@scripting", "+@connection", "+time")
	for _, wantPrefixes := range []string{"0", "2"} {
		rdb := redis.NewClient(&redis.Options{Addr: b.server.Addr, Username: "app", Password: "secret"})
		b.server.Do("DEL", "n:1")
		newRemembering(t, rdb, redisquiesce.CacheLog(b.app.Logger())).change(b.server, "after an invalidation")

		warnings, prefixes := b.said("ACL SETUSER NAME &qg:tracking +subscribe"), b.server.Info("stats", "tracking_total_prefixes")
		if warnings != 1 || prefixes != wantPrefixes {
			t.Errorf("got %d warnings and %s prefixes, want 1 and %s", warnings, prefixes, wantPrefixes)
		}
		b.server.Do("ACL", "SETUSER", "app", "&qg:tracking", "+subscribe")
	}
}

type streamedLogin struct{}

func (streamedLogin) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return auth.NewBasicCredentials("app", "secret"), func() error { return nil }, nil
}

func TestInMemory_LogsInWithStreamedCredentials(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	server.Do("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all")
	m := newRemembering(t, redis.NewClient(&redis.Options{Addr: server.Addr, StreamingCredentialsProvider: streamedLogin{}}))
	m.change(server, "after an invalidation")

	for line := range strings.Lines(fmt.Sprint(server.Do("CLIENT", "LIST"))) {
		if strings.Contains(line, "name=quiesce-tracking") && strings.Contains(line, "user=app") {
			return
		}
	}
	t.Error("no tracking connection belongs to the account")
}

func TestNested_HitReadsOnlyTheHeadersOfInnerValues(t *testing.T) {
	t.Parallel()
	const valueBytes = 100_000
	server := services.OwnRedis(t)
	sent := func() int {
		n, err := strconv.Atoi(server.Info("stats", "total_net_output_bytes"))
		must(t, err)
		return n
	}

	for _, c := range []struct {
		memory int64
		rule   string
	}{{0, "+getrange"}, {valueBytes, "+getrange"}, {0, "-getrange"}, {valueBytes, "-getrange"}} {
		server.Do("FLUSHALL")
		server.Do("ACL", "SETUSER", "default", c.rule)
		cache := newCache(t, server.Client, redisquiesce.InMemory(c.memory))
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
			before := sent()
			wantCounter(t, posts, int64(i+1), "without a change")
			if n := sent() - before; c.rule == "+getrange" && n > valueBytes/10 || cache.Stats().Errors > 0 {
				t.Errorf("%v: a hit takes %d bytes, want far less than an inner value, and no errors: %+v", c, n, cache.Stats())
			}
		}
	}
}
