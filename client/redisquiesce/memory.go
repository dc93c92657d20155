package redisquiesce

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/internal/tracking"
)

const memoryBytesMin = 4 << 10

// InMemory keeps hits in the memory of the process, up to a number of bytes. 0 turns that off. All guarantees stay: Redis reports each
// change over a tracking connection, and a read waits for one PING on it, which concurrent reads share.
//
// It needs Redis 6.2 or Valkey, and a client for one server, for sentinels or for a Redis Cluster. While a tracking connection is
// refused, broken or hung, the Cache reads from Redis. The client's hooks do not see the commands on that connection.
func InMemory(bytes int64) CacheOption { return func(o *cacheOptions) { o.memoryBytes = bytes } }

func (c *Cache) openMemory() {
	c.memory = tracking.New(tracking.Config{Client: c.client, Bytes: uint64(c.o.memoryBytes), Timeout: c.o.answer, Log: c.o.log,
		HeaderBytes: headerBytes, Host: trackingHost{c}})

	if app := c.app; app != nil {
		app.Total("cache_memory_hits", "Hits that came from the memory of the process.", c.counts.memoryHits.Load)
		app.Total("cache_memory_resets", "Times that the memory was emptied, because a tracking connection ended.", c.memory.Resets)
		app.Gauge("cache_memory_bytes", "Bytes in the memory of the largest cache.", func() float64 { return float64(c.memory.Bytes()) })
	}
}

// read is get through the memory, if there is one and it works.
func (c *Cache) read(ctx context.Context, l *lookup, places []place, trustedSince time.Time) []answer {
	if c.memory != nil && !l.skipMemory && !c.quiet.lasts() && ctx.Err() == nil {
		if answers := c.readMemory(ctx, l, places, trustedSince); answers != nil {
			return answers
		}
	}

	ctx, cancel := l.redisBudget(ctx)
	defer cancel()
	return c.get(ctx, places)
}

// readMemory returns nil if the memory cannot serve in time. A watermark says nothing about the state of Redis before it was
// trusted, so even a request with AllowStale needs a memory that is current as of trustedSince.
func (c *Cache) readMemory(ctx context.Context, l *lookup, places []place, trustedSince time.Time) []answer {
	asOf := time.Now()
	if l.allowStale > 0 {
		asOf = latest(l.memoryAsOf(), trustedSince)
	}
	deadline := l.redisDeadline
	if deadline.IsZero() {
		deadline, _ = ctx.Deadline()
	}

	reads := make([]tracking.Read, 0, 4) // most lookups fit on the stack
	for _, p := range places {
		reads = append(reads, tracking.Read{Place: tracking.Place{Key: p.key, Field: p.field, Header: p.header}})
	}
	if !c.memory.Read(ctx, reads, asOf, deadline) {
		return nil
	}

	answers := make([]answer, len(reads))
	for i := range reads {
		if r := &reads[i]; r.Value != nil {
			answers[i] = answer{word: wordHit, value: r.Value, local: r.Local}
		}
	}
	return answers
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// trackingHost implements [tracking.Host].
type trackingHost struct{ cache *Cache }

func (h trackingHost) Go(work func(context.Context)) {
	h.cache.inBackground(func(ctx context.Context) { work(context.WithValue(ctx, dispensableKey{}, true)) })
}

// PrefixOf leaves side keys out, because their prefix would report each change of a guard too.
func (h trackingHost) PrefixOf(key string) (string, bool) {
	if prefix, found := h.cache.templatePrefixOf(key); found {
		return prefix, true
	}
	return tracking.GuessPrefix(key), !strings.HasPrefix(key, h.cache.o.guardPrefix)
}

// templatePrefixOf returns the text before the first column of a typed template that may have a key.
func (c *Cache) templatePrefixOf(key string) (string, bool) {
	for _, prefix := range c.templates.Range {
		if strings.HasPrefix(key, prefix.(string)) {
			return prefix.(string), true
		}
	}
	return "", false
}

func (h trackingHost) Dial(ctx context.Context, o *redis.Options) (net.Conn, error) {
	if h.cache.renamesKeys(ctx) {
		return nil, errRenamed
	}

	type dialed struct {
		conn net.Conn
		err  error
	}
	dial := func() (d dialed) {
		d.conn, d.err = o.Dialer(ctx, o.Network, o.Addr)
		return d
	}
	closeLate := func(d dialed) {
		if d.err == nil {
			_ = d.conn.Close() // nothing was sent
		}
	}

	d, err := await(ctx, dial, closeLate)
	if err != nil {
		return nil, err
	}
	return d.conn, d.err
}

func (trackingHost) Do(ctx context.Context, rdb redis.UniversalClient, args ...any) (string, error) {
	command, err := await(ctx, func() *redis.Cmd { return rdb.Do(ctx, args...) }, nil)
	if err != nil {
		return "", err
	}
	return command.Text()
}
