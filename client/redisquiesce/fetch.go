package redisquiesce

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	mathrand "math/rand/v2"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
)

const (
	// quietFor is how long a Redis server that did not answer is not used. A client of a Redis Cluster is used again at
	// once, because other masters may work.
	quietFor = time.Second

	pollMin     = 5 * time.Millisecond
	pollMax     = 100 * time.Millisecond
	releaseFor  = time.Second
	errorsEvery = time.Second
)

var (
	// ErrNotFound is returned by a Load if there is no value. Fetch then returns it, too.
	ErrNotFound = errors.New("not found")
	// ErrForeign means that a key or its guard has a type that a Cache does not use.
	ErrForeign = errors.New("the key or its guard is of a foreign type")
	// ErrCacheClosed means that the Cache was closed.
	ErrCacheClosed = errors.New("the cache is closed")

	errPanic  = errors.New("load panicked")
	errAnswer = errors.New("an answer that no script of this package gives")
)

// Load reads a value from its source, such as MySQL. It returns ErrNotFound if there is none. Fetch may return the
// result of another caller's Load instead.
type Load func(ctx context.Context) ([]byte, error)

// Cache reads through Redis: it returns the cached value, or calls a Load and caches the result. It is for mappings of
// mode invalidate: the cluster removes changed keys, and readers fill missing ones.
//
// A load runs under a lease on the key. Every change of the key ends the lease, so a value that was read before a
// change is never stored after it. One process loads, and the others wait for its result.
type Cache struct {
	client redis.UniversalClient
	o      cacheOptions
	direct chan struct{} // limits loads without a lease
	began  time.Time
	app    *client.App // to which the client is attached, or nil
	quiet  quiet
	told   atomic.Int64 // when an error was last logged; time since began
	counts counts

	fetchUsage      usage       // of the keys that have no template
	withoutGetRange fallback    // see noteRefusedGetRange
	sawRenamedKey   atomic.Bool // see usesMemory

	warnOfCanceled sync.Once

	lastTook          atomic.Int64 // the time.Duration of the last answer
	answeredTripBegan atomic.Int64 // the latest beginning of a trip that has got an answer; time since began
	probing           atomic.Bool

	hasAnswered atomic.Bool // a command has succeeded, so a cluster client knows its slots
	lane        lane        // of a single server
	lanes       sync.Map    // of a Redis Cluster, by address

	disabled    bool     // every read calls its loader
	memory      *memory  // nil without InMemory
	innerBounds sync.Map // see boundFor
	templates   sync.Map // of its typed caches and their dependencies, each with the prefix of its keys

	cachesLocally bool // see mayCacheLocally
	watcher       watcher
	extra         extraLoads
	asked         askedKeys
	listing       sync.Mutex  // held while the cluster is asked for its caches
	listingIsLate atomic.Bool // NewTyped has waited for the cluster in vain, and does not wait again until it responds

	life   context.Context
	end    context.CancelCauseFunc
	joined sync.WaitGroup

	mu     sync.Mutex
	closed bool
	tasks  map[string]*task // that callers may join, by key
}

// CacheStats has counters since the Cache was created, and Waiting.
type CacheStats struct {
	Waiting int    // calls that wait for a load now
	Hits    uint64 // values found in Redis
	Loads   uint64 // loads with a lease
	Direct  uint64 // loads without a lease of their own
	Fills   uint64
	Refused uint64 // loaded values that were not cached, because the key had changed, another load was first, or the lease had expired
	Errors  uint64 // of Redis
	Stale   uint64 // values that were returned although they may be older than MaxStale

	MemoryHits  uint64 // the part of Hits that came from the memory of the process
	MemoryBytes uint64 // in use now
}

type counts struct{ hits, loads, direct, fills, refused, errors, stale, memoryHits atomic.Uint64 }

func (n *counts) addTo(app *client.App) {
	app.Total("cache_hits", "Values that were found in Redis.", n.hits.Load)
	app.Total("cache_loads", "Loads, with and without a lease.", func() uint64 { return n.loads.Load() + n.direct.Load() })
	app.Total("cache_direct_loads", "Loads without a lease, because Redis or the load of another instance was too slow.", n.direct.Load)
	app.Total("cache_errors", "Commands that Redis has refused, or not answered in time.", n.errors.Load)
}

// NewCache returns a Cache that uses any kind of client, except one that reads from replicas: they may still have
// invalidated values. If the client is attached to an instance, the Cache's counters are in its metrics. The client-side cache of
// go-redis is bypassed. With a Ring or a Sentinel client of replicas, a [Typed] logs that it cannot trust its hits.
//
// Without a client, and in an instance that is [client.App.Standalone], the Cache works like [NoCache].
func NewCache(client redis.UniversalClient, options ...CacheOption) (*Cache, error) {
	if v := reflect.ValueOf(client); v.Kind() == reflect.Pointer && v.IsNil() {
		client = nil
	}
	o := defaultCacheOptions()
	app := appOf(client)
	if app != nil {
		o.log = app.Logger()
	}
	for _, change := range options {
		change(&o)
	}
	if err := o.check(client); err != nil {
		return nil, fmt.Errorf("cache: %w", err)
	}

	switch {
	case client == nil:
		slog.Warn("NewCache has got no Redis client, so every read calls its loader; if that is intended, use redisquiesce.NoCache")
	case app != nil && app.Standalone():
		o.log.Warn("no cluster runs, so every read calls its loader; to use the cache, start quiesce-node -dev first")
	}
	return newCache(client, app, o), nil
}

func newCache(client redis.UniversalClient, app *client.App, o cacheOptions) *Cache {
	c := &Cache{client: client, app: app, o: o, direct: make(chan struct{}, o.loads), began: time.Now(), tasks: map[string]*task{}}
	c.cachesLocally = mayCacheLocally(client)
	c.watcher.cache = c
	c.extra.slots = make(chan struct{}, o.extraLoads)
	c.disabled = client == nil || app != nil && app.Standalone()
	c.told.Store(math.MinInt64 / 2)
	c.life, c.end = context.WithCancelCause(context.Background())
	if app != nil {
		c.counts.addTo(app)
	}
	if o.memoryBytes > 0 && !c.disabled {
		c.openMemory()
	}
	return c
}

// Close ends the running loads and waits for them. It does not close the client.
func (c *Cache) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.end(ErrCacheClosed)
	c.joined.Wait()
}

// Stats returns the counts.
func (c *Cache) Stats() CacheStats {
	n, waiting := &c.counts, 0
	c.mu.Lock()
	for _, t := range c.tasks {
		if t == t.job.tasks[0] {
			waiting += t.job.callers
		}
	}
	c.mu.Unlock()
	return CacheStats{Waiting: waiting, Hits: n.hits.Load(), Loads: n.loads.Load(), Direct: n.direct.Load(), Fills: n.fills.Load(), Refused: n.refused.Load(),
		Errors: n.errors.Load(), Stale: n.stale.Load(), MemoryHits: n.memoryHits.Load(), MemoryBytes: c.memory.bytes()}
}

// Fetch returns the value of a key from Redis. If there is none, it calls load and caches the result for ttl.
// Concurrent callers share one load, also between processes. After WaitFor, or a tenth of the callers' time, one more process loads.
// The value is never older than an Invalidate that returned before the call, in any process. Redis gets a third of the time that ctx
// has left, and at most AnswerWithin for an answer. After that, and while Redis is down, Fetch loads, at most DirectLoads at a time.
//
// If load reads in a transaction that began before the call, its result is neither stored nor shared. Only the pools of
// [client.App.OpenDB] can notice that; with any other pool, pass [Bypass].
//
// load gets a context with the values of the first caller's context, and must pass it to each query. It ends when all callers have
// stopped waiting. So load may outlive its own caller, and must not use a *gin.Context other than through that context.
//
// While the cluster is away, nothing removes old values. [Cache.Bounded] limits their age.
func (c *Cache) Fetch(ctx context.Context, key string, ttl time.Duration, load Load) ([]byte, error) {
	return c.FetchAfter(ctx, 0, key, ttl, load)
}

// FetchAfter is Fetch for a value that is at least as new as an event, which is given by its token and may come from
// another process. It waits until the cluster has delivered the event, or a later one of the key. If that takes longer
// than WaitFor, it calls load.
func (c *Cache) FetchAfter(ctx context.Context, token uint64, key string, ttl time.Duration, load Load) ([]byte, error) {
	return c.fetchBytes(ctx, request{key: key, after: token, usage: &c.fetchUsage}, ttl, load)
}

func (c *Cache) fetchBytes(ctx context.Context, req request, ttl time.Duration, load Load) ([]byte, error) {
	key := req.key
	_, err := guardOf(c.o.guardPrefix, key)
	if err == nil && ttl < time.Millisecond {
		err = fmt.Errorf("%w: a ttl of %s", ErrValue, ttl)
	}
	if err != nil {
		return nil, fmt.Errorf("fetch %q: %w", key, err)
	}
	req.load = func(ctx context.Context) (entry, error) {
		value, err := load(ctx)
		if errors.Is(err, ErrNotFound) && c.o.negativeTTL > 0 {
			return entry{}, nil
		}
		return entry{value: value, found: true, ttl: ttl}, err
	}
	e, err := c.fetchOne(ctx, req)
	if err == nil && !e.found {
		err = ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("fetch %q: %w", key, err)
	}
	return e.value, nil
}

// Invalidate removes keys from the cache, and prevents loads that began before from storing their results. Call it
// after the commit and before the event is enqueued. Then every reader that follows, in any process, gets the committed
// value. It is always safe to call. After an error, some of the keys may still be cached: enqueue the event anyway,
// which invalidates them again. Invalidate waits for Redis no longer than Fetch does.
func (c *Cache) Invalidate(ctx context.Context, keys ...string) error {
	if c.client == nil {
		return nil
	}
	for _, key := range keys {
		c.forget(key) // later callers must not join a load that began before
	}
	calls, err := c.calls(invalidate, keys, guardLife.Milliseconds())
	if err != nil {
		return fmt.Errorf("invalidate: %w", err)
	}
	budget, cancel := redisBudget(ctx)
	defer cancel()
	var failed []error
	for i, a := range c.runMany(budget, calls) {
		c.forget(keys[i]) // a load that began meanwhile
		if a.err == nil && a.word != wordInvalidated {
			a.err = ErrForeign
		}
		if a.err != nil {
			failed = append(failed, fmt.Errorf("invalidate %q: %w", keys[i], a.err))
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d keys: %w", len(failed), len(keys), failed[0])
	}
	return nil
}

// fault counts and logs an error of Redis.
func (c *Cache) fault(key string, err error) {
	c.counts.errors.Add(1)
	now, last := int64(time.Since(c.began)), c.told.Load()
	if now-last >= int64(errorsEvery) && c.told.CompareAndSwap(last, now) {
		c.o.log.Warn("cannot use Redis; values are loaded without the cache", "key", key, "error", c.withACLAdvice(err, key))
	}
}

func newLeaseID() string { return rand.Text() }

// pollAfter returns the wait before the next attempt. It grows, with jitter.
func pollAfter(attempt int) time.Duration {
	return pollMin + mathrand.N(min(pollMax, pollMin<<min(attempt, 5)))
}
