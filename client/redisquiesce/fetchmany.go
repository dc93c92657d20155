package redisquiesce

import (
	"cmp"
	"context"
	"errors"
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
	if _, err := c.calls(keys); err != nil {
		return nil, fmt.Errorf("fetch %d keys: %w", len(keys), err)
	}
	wants := make([]want, len(keys))
	for i, key := range keys {
		wants[i].key = key
	}
	entries, err := c.fetchMany(ctx, wants, func(ctx context.Context, keys []string) ([]entry, error) {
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

// fetchMany returns an entry for each of some distinct keys of one cache, which were checked before.
func (c *Cache) fetchMany(ctx context.Context, wants []want, load loadEntries) (map[string]entry, error) {
	if len(wants) > FetchKeysMax {
		return nil, fmt.Errorf("%w: at most %d", ErrValue, FetchKeysMax)
	}
	m := &many{cache: c, load: load, id: newLeaseID(), entries: make(map[string]entry, len(wants))}
	if len(wants) == 0 {
		return m.entries, nil
	}
	return m.entries, m.fetch(ctx, wants)
}

// many is one FetchMany.
type many struct {
	cache   *Cache
	load    loadEntries
	id      string
	entries map[string]entry
}

func (m *many) fetch(ctx context.Context, wants []want) error {
	patient, cancel := patience(ctx)
	defer cancel()
	var missing, direct []want
	var stale []lookup
	for _, l := range m.cache.lookUp(patient, wants...) {
		switch {
		case l.err != nil || l.uncached:
			direct = append(direct, l.want)
		case l.outcome == outcomeHit:
			m.entries[l.key] = m.cache.hit(l.stored)
		case l.outcome == outcomeStale:
			stale = append(stale, l)
		default:
			missing = append(missing, l.want)
		}
	}
	if err := m.obtain(ctx, patient, missing, direct); err != nil {
		return err
	}
	return m.refresh(ctx, stale)
}

// obtain loads some keys under leases, or waits for other callers to fill them. In the end it loads the direct keys without leases,
// together with the keys for which Redis or another caller has failed.
func (m *many) obtain(ctx, patient context.Context, wants, direct []want) error {
	until := time.Now().Add(m.cache.o.wait)
	for attempt := 1; len(wants) > 0; attempt++ {
		l := m.lease(patient, wants)
		if err := m.loadAndFill(ctx, l.granted, l.changed); err != nil {
			return err
		}
		direct = append(direct, l.failed...)
		wants = l.waiting
		if len(wants) == 0 || time.Now().After(until) {
			break
		}
		_ = pause(patient, pollAfter(attempt)) // if the patience ends, the next leases fail
	}
	return m.loadDirectly(ctx, append(direct, wants...))
}

// leases sorts keys by the answers to their requests for a lease.
type leases struct {
	granted, waiting, failed []want
	changed                  bool // a granted key may have changed recently
}

// lease notes the hits, and returns the other keys.
func (m *many) lease(patient context.Context, wants []want) (l leases) {
	for i, a := range m.cache.lease(patient, wants, m.id) {
		switch w := wants[i]; {
		case a.err != nil:
			l.failed = append(l.failed, w)
		case a.word == wordHit:
			m.entries[w.key] = m.cache.hit(a.value)
		case a.word == wordLease:
			l.granted = append(l.granted, w)
			l.changed = l.changed || a.n == 1 || w.isUnguarded()
		default:
			l.waiting = append(l.waiting, w)
		}
	}
	return l
}

// refresh loads stale values again, together as one extra load. That load belongs to the caller, and cannot go on without it. So if
// it does not answer in time, the stale values are taken, and some of them are loaded one by one in the background.
func (m *many) refresh(ctx context.Context, stale []lookup) error {
	c := m.cache
	if len(stale) == 0 {
		return nil
	}
	waiting, stop := c.extra.patience(ctx)
	defer stop()
	if waiting.Err() == nil && c.extra.begin() {
		err := m.obtainAgain(waiting, stale)
		c.extra.end(cmp.Or(waiting.Err(), err))
		if errors.Is(err, errNotEncoded) {
			return err
		}
	}
	for _, l := range stale {
		if _, loaded := m.entries[l.key]; !loaded {
			m.entries[l.key] = c.staleEntry(l)
			c.refreshLater(ctx, l)
		}
	}
	return nil
}

func (m *many) obtainAgain(waiting context.Context, stale []lookup) error {
	patient, cancel := patience(waiting)
	defer cancel()
	wants := make([]want, len(stale))
	for i, l := range stale {
		wants[i] = l.want
	}
	return m.obtain(waiting, patient, wants, nil)
}

// loadAndFill loads the keys with leases and stores their values. Each value is stored or refused separately.
func (m *many) loadAndFill(ctx context.Context, wants []want, changed bool) error {
	if len(wants) == 0 {
		return nil
	}
	m.cache.counts.loads.Add(1)
	entries, err := m.call(ctx, wants, changed)
	patient, cancel := patience(ctx)
	defer cancel()
	if err != nil {
		m.cache.giveBack(patient, wants, m.id)
		return err
	}
	m.cache.fill(patient, wants, entries, m.id)
	return nil
}

// loadDirectly loads without leases, as Fetch does.
func (m *many) loadDirectly(ctx context.Context, wants []want) error {
	if len(wants) == 0 {
		return nil
	}
	ctx, leave, err := m.cache.awaitSlot(ctx)
	if err != nil {
		return err
	}
	defer leave()
	_, err = m.call(ctx, wants, true)
	return err
}

// call loads keys, and adds them to the result.
func (m *many) call(ctx context.Context, wants []want, primary bool) ([]entry, error) {
	keys := make([]string, len(wants))
	for i, w := range wants {
		keys[i] = w.key
	}
	loadedMs := wants[0].beginLoad()
	entries, err := callLoad(ctx, m.cache, unlessChanged(primary, keys...), func(ctx context.Context) ([]entry, error) { return m.load(ctx, keys) })
	if err != nil {
		return nil, err
	}
	for i, w := range wants {
		w.stamp(&entries[i], loadedMs)
		m.entries[w.key] = entries[i]
	}
	return entries, nil
}
