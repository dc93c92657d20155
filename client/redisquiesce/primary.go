package redisquiesce

import (
	"context"
	"sync"

	"github.com/redis/go-redis/v9"
)

// primaryKey is the context key of the function that FromPrimary calls.
type primaryKey struct{}

// FromPrimary reports whether a load should read from the primary. It is true if the key changed recently, so that a
// replica may not have the change yet, or if that is unknown, as during a bulk change of its table. A load that reads
// from replicas must check it, or it may return a value that is older than the change. Its first call in a load may
// take a round trip to Redis.
func FromPrimary(ctx context.Context) bool {
	mayHaveChanged, given := ctx.Value(primaryKey{}).(func() bool)
	return !given || mayHaveChanged()
}

// hintsKey is a hash in which the cluster notes the prefixes of keys that have changed without getting a guard. Each
// value is the server's time in milliseconds at which the hint ends.
const hintsKey = "qg:marker:unguarded"

// readHints takes keys as its arguments, and returns 1 if a hint covers any of them.
var readHints = redis.NewScript(`
local hints, time = redis.call('HGETALL', KEYS[1]), redis.call('TIME')
for h = 1, #hints, 2 do
  local prefix, holds = hints[h], tonumber(hints[h + 1]) > time[1] * 1000
  for _, key in ipairs(ARGV) do
    if holds and string.sub(key, 1, #prefix) == prefix then return 1 end
  end
end
return 0`)

// withPrimary returns the context of a load. unguarded has its keys if no guard shows a change, and is otherwise nil.
func (c *Cache) withPrimary(ctx context.Context, unguarded []string) context.Context {
	mayHaveChanged := func() bool { return unguarded == nil || c.isHinted(ctx, unguarded) }
	return context.WithValue(ctx, primaryKey{}, sync.OnceValue(mayHaveChanged))
}

// isHinted reports whether a hint covers one of some keys. It returns true if Redis refuses or does not answer.
func (c *Cache) isHinted(ctx context.Context, keys []string) bool {
	budget, cancel := redisBudget(ctx)
	defer cancel()
	send := func(ctx context.Context) []answer {
		n, err := readHints.Run(ctx, c.client, []string{hintsKey}, keys).Int64()
		return []answer{{n: n, err: err}}
	}
	a := c.ask(budget, exchange{keys: []string{hintsKey}, send: send})[0]
	return a.err != nil || a.n == 1
}
