package redisquiesce

import "time"

// A cache with AllowStale remembers each result with the time at which it was last known to be current, and returns it until that time
// is too long ago. The next read is then an ordinary one.

// AllowStale accepts a value that was still current d ago. A process then asks Redis about a key about once in d, and loads a value
// at most once in d, however often it is invalidated. The Cache needs [InMemory].
//
// The cache gives up reading your own writes, and d adds to [MaxStale]. It cannot be [Strict]. When the loader of another cache reads
// it, the option has no effect.
func AllowStale(d time.Duration) TypedOption { return func(o *typedOptions) { o.allowStale = d } }

// recall returns a remembered result that is still young enough.
func (c *Cache) recall(req *request) (entry, bool) {
	if req.allowStale == 0 || !c.usesMemory() {
		return entry{}, false
	}

	kept, found := c.memory.items.GetIfPresent(itemKey{req.key, req.typed.id})
	found = found && kept.at.Add(req.allowStale).After(req.calledAt)
	if found {
		c.counts.hits.Add(1)
		req.usage.hits.Add(1)
		c.counts.memoryHits.Add(1)
	}
	return entry{value: kept.value, found: true, hit: true}, found
}

func (c *Cache) remember(req *request, e entry) {
	if req.allowStale > 0 && !e.private && !e.canceled && (e.hit || e.ttl > 0) {
		c.memory.keep(itemKey{req.key, req.typed.id}, item{value: e.value, at: e.validAt})
	}
}

// acceptIfRecent takes a value whose load began within the allowed age, whatever has become of its dependencies. So all instances share
// one load in that time. It reports whether it has taken the value.
func (l *lookup) acceptIfRecent(stored []byte, k clock) bool {
	if l.allowStale == 0 || !k.isWithin(stampOf(stored), l.allowStale) || string(contentsOf(stored).id) != l.typed.id {
		return false
	}

	now := time.Now()
	l.outcome = outcomeHit
	l.stored = stored
	l.loadedMs = stampOf(stored)
	ageMs := max(0, k.latest(now)-l.loadedMs)
	l.validAt = now.Add(-time.Duration(ageMs) * time.Millisecond)
	return true
}
