package redisquiesce

import "context"

type bypassKey struct{}

// Bypass returns a context with which every read of a cache calls its loader directly, and stores nothing. Use it inside a transaction
// that must see its own writes. The loader gets the values of the context, so it can find the transaction there.
func Bypass(ctx context.Context) context.Context { return context.WithValue(ctx, bypassKey{}, true) }

// NoCache returns a Cache that calls the loader for every read, and needs neither Redis nor a cluster. It is for unit tests and
// development. Typed values still pass through their encoding, so that a test sees what production would.
func NoCache() *Cache { return newCache(nil, nil, defaultCacheOptions()) }

// bypasses reports whether a read goes directly to its loader.
func (c *Cache) bypasses(ctx context.Context) bool {
	return c.disabled || ctx.Value(bypassKey{}) != nil
}
