package redisquiesce

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// Defaults of a Cache.
const (
	guardPrefixDefault = "qg:"
	leaseDefault       = 10 * time.Second
	waitDefault        = 3 * time.Second
	loadDefault        = 10 * time.Second
	loadsDefault       = 32
	extraLoadsDefault  = 8
	answerDefault      = 500 * time.Millisecond

	// guardLife is how long an invalidation is remembered, as in the cluster.
	guardLife = time.Minute

	guardPrefixBytesMax = 16
)

// CacheOption configures a Cache.
type CacheOption func(*cacheOptions)

type cacheOptions struct {
	guardPrefix string
	lease       time.Duration
	wait        time.Duration
	load        time.Duration
	answer      time.Duration
	loads       int
	extraLoads  int
	negative    []byte
	negativeTTL time.Duration // 0: missing values are not cached
	log         *slog.Logger
	memoryBytes int64
}

func defaultCacheOptions() cacheOptions {
	return cacheOptions{guardPrefix: guardPrefixDefault, lease: leaseDefault, wait: waitDefault, load: loadDefault, loads: loadsDefault,
		extraLoads: extraLoadsDefault, answer: answerDefault, log: slog.New(slog.DiscardHandler)}
}

// GuardPrefix sets the prefix of guard keys. It must equal the mapping's guard_prefix, because the Cache and the
// cluster share the guards. A Cache refuses keys with a brace outside a hash tag.
func GuardPrefix(prefix string) CacheOption { return func(o *cacheOptions) { o.guardPrefix = prefix } }

// LeaseFor sets how long a reader may take to load a value before another reader may: 10 s by default. The result of a
// longer load is not cached. Choose more than loads take, and less than callers can wait if a process dies during a
// load.
func LeaseFor(d time.Duration) CacheOption { return func(o *cacheOptions) { o.lease = d } }

// WaitFor sets how long callers wait for another process's load before one more process loads, and how long they wait for a token:
// 3 s by default. For callers with a deadline, the first further load begins after a tenth of their time, if that is sooner.
func WaitFor(d time.Duration) CacheOption { return func(o *cacheOptions) { o.wait = d } }

// LoadFor limits one load: 10 s by default. No caller's context ends a load, because others may wait for it. If a loader
// ignores its context and runs longer, the Cache logs that, and new callers start a new load.
func LoadFor(d time.Duration) CacheOption { return func(o *cacheOptions) { o.load = d } }

// AnswerWithin sets how long Redis may take to answer before it counts as down: 500 ms by default. A caller with a
// deadline waits for at most a third of its time.
func AnswerWithin(d time.Duration) CacheOption { return func(o *cacheOptions) { o.answer = d } }

// DirectLoads sets the number of parallel loads without a lease: 32 by default. They are used while Redis does not
// answer, or another process loads for too long. More loads wait.
func DirectLoads(n int) CacheOption { return func(o *cacheOptions) { o.loads = n } }

// ExtraLoads sets the number of parallel loads that the cache could do without: 8 by default. They replace values that may be
// older than [MaxStale], and finish typed loads whose callers have run out of time. If none becomes free in time, a caller gets what Redis has.
func ExtraLoads(n int) CacheOption { return func(o *cacheOptions) { o.extraLoads = n } }

// Negative caches missing values: if a load returns ErrNotFound, the marker is stored for ttl, and a Fetch that finds
// it returns ErrNotFound. The marker must be what the mapping's negative_ttl_ms writes: null for JSON, the empty string
// for others. A loaded value that equals the marker is returned as a value, and is cached only if it is null.
func Negative(marker string, ttl time.Duration) CacheOption {
	return func(o *cacheOptions) { o.negative, o.negativeTTL = []byte(marker), ttl }
}

// CacheLog logs why Redis was not used, at most once a second. By default a Cache logs only if its client is
// attached, with the logger of the instance.
func CacheLog(log *slog.Logger) CacheOption { return func(o *cacheOptions) { o.log = log } }

func (o *cacheOptions) check(client redis.UniversalClient) error {
	for _, d := range []struct {
		name string
		time.Duration
	}{{"LeaseFor", o.lease}, {"WaitFor", o.wait}, {"LoadFor", o.load}, {"AnswerWithin", o.answer}} {
		if d.Duration < time.Millisecond {
			return fmt.Errorf("%w: %s(%s)", ErrValue, d.name, d.Duration)
		}
	}
	switch n := len(o.guardPrefix); {
	case n == 0 || n > guardPrefixBytesMax || strings.ContainsAny(o.guardPrefix, "{}"):
		return fmt.Errorf("%w: a guard prefix of 1 to %d bytes without braces, not %q", ErrValue, guardPrefixBytesMax, o.guardPrefix)
	case o.memoryBytes != 0 && o.memoryBytes < memoryBytesMin:
		return fmt.Errorf("%w: InMemory(%d) takes bytes, and at least %d; for 64 MB, pass 64<<20", ErrValue, o.memoryBytes, memoryBytesMin)
	case o.loads < 1:
		return fmt.Errorf("%w: DirectLoads(%d)", ErrValue, o.loads)
	case o.extraLoads < 1:
		return fmt.Errorf("%w: ExtraLoads(%d)", ErrValue, o.extraLoads)
	case o.negativeTTL < 0 || o.negativeTTL > 0 && o.negativeTTL < time.Millisecond:
		return fmt.Errorf("%w: a negative ttl of %s", ErrValue, o.negativeTTL)
	}
	if c, ok := client.(*redis.ClusterClient); ok {
		if r := c.Options(); r.ReadOnly || r.RouteByLatency || r.RouteRandomly {
			return errReplicas
		}
	}
	return nil
}

// errReplicas is the reason why a client that reads from replicas is refused: a replica may still have values that were
// invalidated on its master.
var errReplicas = errors.New("a cache needs a client that reads from masters")

// mayCacheLocally reports whether a client may answer a GET from its own memory. go-redis never does that for a pipeline.
func mayCacheLocally(client redis.UniversalClient) bool {
	single, known := client.(*redis.Client)
	if !known || single == nil {
		return true
	}
	options := single.Options()
	return options.ClientSideCache != nil || options.ClientSideCacheConfig != nil
}
