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
	entries, err := c.fetchMany(ctx, wants, FetchKeysMax, func(ctx context.Context, wants []want) ([]entry, error) {
		keys := keysOf(wants)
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

func keysOf(wants []want) []string {
	keys := make([]string, len(wants))
	for i := range wants {
		keys[i] = wants[i].key
	}
	return keys
}

// fetchMany returns an entry for each of some distinct keys of one cache, which were checked before. It loads at most
// batchKeysMax of them under leases at once.
func (c *Cache) fetchMany(ctx context.Context, wants []want, batchKeysMax int, load loadEntries) (map[string]entry, error) {
	if len(wants) > FetchKeysMax {
		return nil, fmt.Errorf("%w: at most %d", ErrValue, FetchKeysMax)
	}
	m := &many{cache: c, load: load, batchKeysMax: batchKeysMax, id: newLeaseID(), entries: make(map[string]entry, len(wants))}
	if len(wants) == 0 {
		return m.entries, nil
	}

	caller := scopeOf(ctx)
	if caller != nil {
		if err := caller.admit(ctx, c, wants); err != nil {
			caller.inherit(c, &wants[0], entry{}, err)
			return nil, err
		}
	}
	if c.bypasses(ctx) {
		_, err := m.call(c.bypass(ctx), wants, "")
		return m.entries, err
	}

	wants = m.recall(wants)
	if len(wants) == 0 {
		return m.entries, nil
	}

	err := m.fetch(ctx, wants)
	for i := range wants {
		e := m.entries[wants[i].key]
		c.remember(&wants[i], e)
		if caller != nil {
			caller.inherit(c, &wants[i], e, err)
		}
	}
	return m.entries, err
}

// many is one FetchMany.
type many struct {
	cache   *Cache
	load    loadEntries
	id      string
	entries map[string]entry

	batchKeysMax int
}

// recall takes the values that AllowStale still accepts, and returns the other wants.
func (m *many) recall(wants []want) []want {
	now := time.Now()
	rest := wants[:0]
	for _, w := range wants {
		w.calledAt = now
		if e, found := m.cache.recall(&w); found {
			m.entries[w.key] = e
		} else {
			rest = append(rest, w)
		}
	}
	return rest
}

func (m *many) fetch(ctx context.Context, wants []want) error {
	patient, cancel := patience(ctx)
	defer cancel()
	missing, direct, stale := m.sort(m.cache.lookUp(patient, wants...))
	if err := m.obtain(ctx, patient, missing, direct); err != nil {
		return err
	}
	return m.refresh(ctx, stale)
}

// sort notes the hits, and returns the other lookups by what they need.
func (m *many) sort(lookups []lookup) (missing, direct []want, stale []*lookup) {
	for i := range lookups {
		switch l := &lookups[i]; {
		case l.err != nil || l.uncached:
			direct = append(direct, l.want)
		case l.outcome == outcomeHit:
			m.entries[l.key] = m.cache.hit(l)
		case l.needsRefresh():
			stale = append(stale, l)
		default:
			missing = append(missing, l.want)
		}
	}
	return missing, direct, stale
}

func wantsOf(lookups []*lookup) []want {
	wants := make([]want, len(lookups))
	for i, l := range lookups {
		wants[i] = l.want
	}
	return wants
}

// obtain loads some keys under leases, or waits for other callers to fill them. In the end it loads the direct keys without leases,
// together with the keys for which Redis or another caller has failed.
func (m *many) obtain(ctx, patient context.Context, wants, direct []want) error {
	for len(wants) > m.batchKeysMax {
		if err := m.obtain(ctx, patient, wants[:m.batchKeysMax], nil); err != nil {
			return err
		}
		wants = wants[m.batchKeysMax:]
	}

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

		if wants[0].isTyped() {
			missing, failed, stale := m.sort(m.cache.lookAgain(patient, wants...))
			wants = append(missing, wantsOf(stale)...)
			direct = append(direct, failed...)
		}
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
			m.entries[w.key] = m.cache.hit(&lookup{want: w, stored: a.value})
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
func (m *many) refresh(ctx context.Context, stale []*lookup) error {
	c := m.cache
	if len(stale) == 0 {
		return nil
	}
	waiting, stop := c.extra.patience(ctx)
	defer stop()
	if c.extra.await(waiting) {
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

func (m *many) obtainAgain(waiting context.Context, stale []*lookup) error {
	patient, cancel := patience(waiting)
	defer cancel()
	return m.obtain(waiting, patient, wantsOf(stale), nil)
}

// loadAndFill loads the keys with leases and stores their values. Each value is stored or refused separately.
func (m *many) loadAndFill(ctx context.Context, wants []want, changed bool) error {
	if len(wants) == 0 {
		return nil
	}
	m.cache.counts.loads.Add(1)
	entries, err := m.call(m.cache.withPrimary(ctx, unlessChanged(changed, keysOf(wants)...)), wants, m.id)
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
	_, err = m.call(m.cache.withPrimary(ctx, nil), wants, "")
	return err
}

// call loads keys, and adds them to the result.
func (m *many) call(ctx context.Context, wants []want, leaseID string) ([]entry, error) {
	entries, err := m.cache.loadAll(ctx, wants, leaseID, m.load)
	if err != nil {
		return nil, err
	}
	for i, w := range wants {
		m.entries[w.key] = entries[i]
	}
	return entries, nil
}
