package redisquiesce_test

import (
	"context"
	"fmt"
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

// pausable is a hook that counts pipelines of scripts and refused leases. It holds those pipelines back while it is locked.
type pausable struct {
	sync.Mutex
	pipelines, refusals atomic.Int64
}

func (*pausable) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*pausable) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (p *pausable) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		script, isScript := commands[0].(*redis.Cmd)
		if !isScript {
			return next(ctx, commands)
		}

		p.Lock()
		defer p.Unlock()
		p.pipelines.Add(1)
		err := next(ctx, commands)
		if fmt.Sprint(script.Val()) == "[wait]" {
			p.refusals.Add(1)
		}
		return err
	}
}

func (p *pausable) awaitPolls(t *testing.T) {
	before := p.refusals.Load()
	harness.Until(t, "two more polls", func() bool { return p.refusals.Load() >= before+2 })
}

// contest has a waiter for the key n:1, and decides who holds its lease. A load of the waiter itself returns -1.
type contest struct {
	store
	polls   pausable
	cache   *redisquiesce.Cache
	numbers *counters
}

func newContest(t *testing.T, connect func() redis.UniversalClient, options ...redisquiesce.TypedOption) *contest {
	c := &contest{store: store{T: t, client: connect()}}
	rdb := connect()
	t.Cleanup(func() { _, _ = rdb.Close(), c.client.Close() })
	rdb.AddHook(&c.polls)
	c.cache = newCache(t, rdb, redisquiesce.WaitFor(time.Hour), redisquiesce.LoadFor(time.Hour), redisquiesce.InMemory(1<<20))
	c.numbers = newCounters(t, c.cache, "n:{id}", func(context.Context, int) (int64, error) { return -1, nil }, options...)
	c.giveLeaseTo("a stranger")
	return c
}

func oneServer(t *testing.T) func() redis.UniversalClient {
	addr := services.OwnRedis(t).Addr
	return func() redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: addr}) }
}

func (c *contest) giveLeaseTo(holder string) {
	c.do("HSET", cacheGuardOf("n:1"), "l", holder, "x", "99999999999999")
}

// beginLoad lets another process take the lease. The returned function takes the lease away, and then lets its load return a value.
func (c *contest) beginLoad(value int64, options ...redisquiesce.TypedOption) (finish func()) {
	c.polls.Lock()
	defer c.polls.Unlock()
	for _, queue := range c.client.Keys(c.Context(), cacheGuardOf("n:1")+":w*").Val() {
		c.do("PERSIST", queue) // however long the waiter is held back
	}
	c.do("DEL", cacheGuardOf("n:1"))

	loading, goOn := make(chan struct{}), make(chan struct{})
	holder := newCounters(c.T, newCache(c.T, c.client), "n:{id}", func(ctx context.Context, _ int) (int64, error) {
		close(loading)
		select {
		case <-goOn:
		case <-ctx.Done():
		}
		return value, nil
	}, options...)
	result := c.beginGet(holder)
	c.wait("the load", loading)

	return func() {
		c.polls.awaitPolls(c.T)
		c.giveLeaseTo("a stranger")
		close(goOn)
		c.await(result)
	}
}

func (s store) beginGet(numbers *counters) <-chan fetched {
	out := make(chan fetched, 1)
	go func() {
		value, err := numbers.Get(s.Context(), 1)
		out <- fetched{fmt.Sprint(value), err}
	}()
	return out
}

func (s store) wantResult(result <-chan fetched, want, who string) {
	s.Helper()
	if got := s.await(result); got != want {
		s.Errorf("%s has got %s, want %s", who, got, want)
	}
}

func TestHandover_ServesOnlyTheCallsFromBeforeItsLoad(t *testing.T) {
	t.Parallel()
	checkHandover(newContest(t, oneServer(t)))
}

func TestHandover_WorksOnARedisCluster(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	addrs := services.OwnCluster(t).Addrs
	checkHandover(newContest(t, func() redis.UniversalClient { return redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}) }))
}

func checkHandover(c *contest) {
	early := c.beginGet(c.numbers)
	c.polls.awaitPolls(c.T)
	finish := c.beginLoad(1)
	late := c.beginGet(c.numbers)
	c.joined(c.cache, 2)
	finish()
	c.wantResult(early, "1", "the call from before the load")

	c.polls.awaitPolls(c.T)
	c.beginLoad(2)()
	c.wantResult(late, "2", "the call from during the first load")
	harness.Until(c.T, "the queue to expire", func() bool { return len(c.client.Keys(c.Context(), "*:w*").Val()) == 0 })
}

func TestHandover_ValueIsNeitherKeptNorBuiltUpon(t *testing.T) {
	t.Parallel()
	c := newContest(t, oneServer(t), redisquiesce.AllowStale(time.Hour))
	posts := newCounters(t, c.cache, "post:{id}", c.numbers.Get)
	for value, reader := range []*counters{c.numbers, c.numbers, posts} {
		result := c.beginGet(reader)
		c.polls.awaitPolls(t)
		c.beginLoad(int64(value))()
		c.wantResult(result, fmt.Sprint(value), "the waiter")
	}
	if n := c.do("EXISTS", "n:1", "post:1"); n != int64(0) {
		t.Errorf("%d values are cached, want none", n)
	}
}

func TestHandover_WaiterLoadsByItselfIfTheHoldersHaveNothingForIt(t *testing.T) {
	t.Parallel()
	c := newContest(t, oneServer(t))
	result := c.beginGet(c.numbers)
	c.polls.awaitPolls(t)
	c.beginLoad(1, redisquiesce.Version("2"))()
	c.polls.awaitPolls(t)
	c.giveLeaseTo("an earlier SDK")
	c.wantResult(result, "-1", "the waiter")
}

func TestHandover_LeavesNothingInRedisWithoutAWaiterAndNeedsNoMoreKeys(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	server.Do("ACL", "SETUSER", "app", "on", ">secret", "+@all", "~n:*", "~qg:{n:*}")
	for _, login := range []*redis.Options{{Addr: server.Addr}, {Addr: server.Addr, Username: "app", Password: "secret"}} {
		server.Do("FLUSHALL")
		rdb := redis.NewClient(login)
		defer rdb.Close()
		cache := newCache(t, rdb)
		wantCounter(t, newCounters(t, cache, "n:{id}", new(row).load), 0, "at first")
		if keys := fmt.Sprint(server.Do("KEYS", "*")); keys != "[n:1]" || cache.Stats().Errors > 0 {
			t.Errorf("Redis has %s, want only the value, and no errors: %+v", keys, cache.Stats())
		}
	}
}
