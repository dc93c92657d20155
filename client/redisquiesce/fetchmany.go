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
	entries, err := c.fetchMany(ctx, keys, "", func(ctx context.Context, keys []string) ([]entry, error) {
		loaded, err := load(ctx, slices.Clone(keys))
		entries := make([]entry, len(keys))
		for i, key := range keys {
			value, found := loaded[key]
			entries[i] = entry{value: value, found: found, ttl: ttl}
		}
		return entries, err
	})
	if err != nil {
		return nil, fmt.Errorf("fetch %d keys: %w", len(keys), err)
	}
	values := make(map[string][]byte, len(keys))
	for key, e := range entries {
		if e.found {
			values[key] = e.value
		}
	}
	return values, nil
}

// loadEntries returns an entry for each key, in the same order.
type loadEntries func(ctx context.Context, keys []string) ([]entry, error)

// fetchMany returns an entry for each of some distinct keys.
func (c *Cache) fetchMany(ctx context.Context, keys []string, prefix string, load loadEntries) (map[string]entry, error) {
	if len(keys) > FetchKeysMax {
		return nil, fmt.Errorf("%w: at most %d", ErrValue, FetchKeysMax)
	}
	if _, err := c.calls(keys); err != nil {
		return nil, err
	}
	m := &many{cache: c, prefix: prefix, load: load, id: newLeaseID(), entries: make(map[string]entry, len(keys))}
	return m.entries, m.fetch(ctx, keys)
}

// many is one FetchMany.
type many struct {
	cache   *Cache
	prefix  string // as in want
	load    loadEntries
	id      string
	entries map[string]entry
	failed  []string // keys for which Redis has returned an error, or nothing in time
}

func (m *many) fetch(ctx context.Context, keys []string) error {
	patient, cancel := patience(ctx)
	defer cancel()
	c, until := m.cache, time.Now().Add(m.cache.o.wait)
	_, _, keys = m.sort(keys, c.get(patient, keys, m.prefix))
	for attempt := 1; len(keys) > 0; attempt++ {
		granted, changed, waiting := m.sort(keys, c.lease(patient, keys, m.id, m.prefix, 0))
		if err := m.loadAndFill(ctx, granted, changed); err != nil {
			return err
		}
		keys = waiting
		if len(keys) == 0 || time.Now().After(until) {
			break
		}
		_ = pause(patient, pollAfter(attempt)) // if the patience ends, the next leases fail
	}
	return m.loadDirectly(ctx, append(m.failed, keys...))
}

// sort notes the hits and the failures among some answers, and returns the other keys: those with a lease, and those without.
func (m *many) sort(keys []string, answers []answer) (granted []string, changed bool, missing []string) {
	for i, a := range answers {
		switch {
		case a.err != nil:
			m.failed = append(m.failed, keys[i])
		case a.word == wordHit:
			m.entries[keys[i]] = m.cache.hit(a.value)
		case a.word == wordLease:
			granted, changed = append(granted, keys[i]), changed || a.n == 1
		default:
			missing = append(missing, keys[i])
		}
	}
	return granted, changed, missing
}

// loadAndFill loads the keys with leases and stores their values. Each value is stored or refused separately.
func (m *many) loadAndFill(ctx context.Context, keys []string, changed bool) error {
	if len(keys) == 0 {
		return nil
	}
	m.cache.counts.loads.Add(1)
	entries, err := m.call(ctx, keys, changed)
	patient, cancel := patience(ctx)
	defer cancel()
	if err != nil {
		m.cache.giveBack(patient, keys, m.id)
		return err
	}
	m.cache.fill(patient, keys, entries, m.id)
	return nil
}

// loadDirectly loads without leases, as Fetch does.
func (m *many) loadDirectly(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	ctx, leave, err := m.cache.awaitSlot(ctx)
	if err != nil {
		return err
	}
	defer leave()
	_, err = m.call(ctx, keys, true)
	return err
}

// call loads keys, and adds them to the result.
func (m *many) call(ctx context.Context, keys []string, primary bool) ([]entry, error) {
	entries, err := callLoad(ctx, m.cache, unlessChanged(primary, keys...), func(ctx context.Context) ([]entry, error) { return m.load(ctx, keys) })
	if err != nil {
		return nil, err
	}
	for i, key := range keys {
		m.entries[key] = entries[i]
	}
	return entries, nil
}
