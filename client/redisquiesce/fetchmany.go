package redisquiesce

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// FetchKeysMax is the largest number of keys in one FetchMany.
const FetchKeysMax = 1_000

// LoadMany reads the values of keys from their source. Keys without a value are missing in the result.
type LoadMany func(ctx context.Context, keys []string) (map[string][]byte, error)

// FetchMany is Fetch for many keys, in any slots. It calls load with the keys for which it gets a lease. It may call
// load again with keys that other callers have been loading for too long. Keys without a value are missing in the
// result. If load fails, FetchMany returns its error.
//
// Concurrent calls for the same keys share loads only by leases, even within one process. load gets the caller's
// context.
func (c *Cache) FetchMany(ctx context.Context, keys []string, ttl time.Duration, load LoadMany) (map[string][]byte, error) {
	keys = slices.Clone(keys)
	slices.Sort(keys)
	keys = slices.Compact(keys)
	if ttl < time.Millisecond {
		return nil, fmt.Errorf("fetch %d keys: %w: a ttl of %s", len(keys), ErrValue, ttl)
	}
	if _, err := c.calls(nil, keys); err != nil {
		return nil, fmt.Errorf("fetch %d keys: %w", len(keys), err)
	}
	requests := make([]request, len(keys))
	for i, key := range keys {
		requests[i] = request{key: key, usage: &c.fetchUsage}
	}
	entries := make([]entry, len(keys))
	err := c.fetch(ctx, requests, entries, func(ctx context.Context, missing []request) ([]entry, error) {
		loaded, err := load(ctx, keysOf(missing))
		entries := make([]entry, len(missing))
		for i := range missing {
			value, found := loaded[missing[i].key]
			entries[i] = entry{value: value, found: found, ttl: ttl}
		}
		return entries, err
	})
	if err != nil {
		return nil, fmt.Errorf("fetch %d keys: %w", len(keys), err)
	}
	values := make(map[string][]byte, len(keys))
	for i, e := range entries {
		if e.found {
			values[keys[i]] = e.value
		}
	}
	return values, nil
}
