package redisquiesce

import (
	"bytes"
	"context"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// loadedField is the field of a guard that says when the load of its key's value began. It is written only while a watermark is old.
const loadedField = "f"

// outcome is what a lookup has found.
type outcome uint8

const (
	outcomeMiss  outcome = iota
	outcomeHit           // the value may be returned
	outcomeStale         // the value may be too old, and is returned only if no load answers
)

// lookup is the first look at a key. Its request is ready for a load.
type lookup struct {
	request
	outcome outcome
	stored  []byte
	err     error // of Redis

	redisDeadline time.Time // when Redis has had its part of the caller's time; zero if the context says that

	loadedMs int64     // see entry
	validAt  time.Time // see entry
	local    bool      // the value comes from memory
	lineage  lineage   // of the value, unless it need not be checked
	sideKey  string    // if the value belongs to another version

	served    *entry // what a miss has got in the end, or nil
	keptPolls []poll // from the round before
}

func newLookup(req *request, slot string) lookup {
	l := lookup{request: *req}
	l.binding = binding{slot: slot}
	if req.isTyped() {
		l.prefix = req.typed.basePrefix
	}
	return l
}

// skipsRedis reports whether the value must be loaded without a lease.
func (l *lookup) skipsRedis() bool { return l.uncached || l.err != nil }

// redisBudget returns the context for a command to Redis. It is made only when it is needed, because its timer would take a large part
// of the time of a hit from memory.
func (l *lookup) redisBudget(ctx context.Context) (context.Context, context.CancelFunc) {
	if l.redisDeadline.IsZero() {
		return ctx, func() {}
	}
	return context.WithDeadlineCause(ctx, l.redisDeadline, errSlow)
}

// resolve reads the keys of new lookups, and sets their outcomes.
func (c *Cache) resolve(ctx context.Context, lookups []lookup) {
	c.readSlots(ctx, lookups)
	c.lookAside(ctx, lookups)
	for i := range lookups {
		if len(lookups[i].lineage.keys) > 0 {
			c.checkLineages(ctx, lookups)
			return
		}
	}
}

// lookAgain looks some keys up for a reader that has waited.
func (c *Cache) lookAgain(ctx context.Context, requests ...request) []lookup {
	lookups := make([]lookup, len(requests))
	for i := range requests {
		lookups[i] = newLookup(&requests[i], requests[i].key)
	}
	c.resolve(ctx, lookups)
	return lookups
}

// readSlots reads and judges the values of some lookups, in one round trip with their tokens.
func (c *Cache) readSlots(ctx context.Context, lookups []lookup) {
	first := &lookups[0]
	d := c.afterSilence(first.bound.demand(ctx, first))
	if d.forbidsRedis() {
		avoidRedis(lookups)
		return
	}

	r := readSet{places: make([]place, 0, len(lookups)+len(first.tokens)+1)}
	withGuards := !first.isTyped() && !d.trusts()
	for i := range lookups {
		l := &lookups[i]
		if withGuards { // before the value, which may be replaced by a newer one in between
			r.add(c.loadedAtOf(l.key))
		}
		r.add(place{key: l.slot})
		for _, token := range l.tokenKeys() {
			r.add(place{key: token})
		}
	}
	if d.strict {
		r.addNotes()
	}
	r.answers = c.read(ctx, first, r.places)

	d = c.afterRead(d, &r)
	if d.forbidsRedis() {
		avoidRedis(lookups)
		return
	}

	c.createTokens(ctx, lookups, &r)
	for i := range lookups {
		c.judge(&lookups[i], d, &r)
	}
}

// addNotes adds the places that tell a strict cache of writes without a barrier.
func (r *readSet) addNotes() {
	r.add(unconfirmedAt)
	r.add(unconfirmedCachesAt)
}

// afterRead raises a demand by what a round trip has shown.
func (c *Cache) afterRead(d demand, r *readSet) demand {
	d = c.afterSilence(d) // this very response may have ended it
	if d.strict {
		unconfirmed := notes{last: string(r.answerAt(unconfirmedAt).value), byCache: string(r.answerAt(unconfirmedCachesAt).value)}
		d.neededMs = max(d.neededMs, d.sinceMs, unconfirmed.lastFor(d.caches)+1)
	}
	return d
}

var (
	unconfirmedAt       = place{key: api.WatermarksKey, field: api.UnconfirmedField}
	unconfirmedCachesAt = place{key: api.WatermarksKey, field: api.UnconfirmedCachesField}
)

func (c *Cache) loadedAtOf(key string) place {
	guard, _ := guardOf(c.o.guardPrefix, key) // the key was checked before
	return place{key: guard, field: loadedField}
}

// avoidRedis makes a strict cache load without Redis.
func avoidRedis(lookups []lookup) {
	for i := range lookups {
		lookups[i].uncached = true
		lookups[i].extra = true
	}
}

// afterSilence asks for more than the bound when Redis has just come back. This process has read from MySQL meanwhile, and the
// cluster has yet to remove the keys of those rows.
func (c *Cache) afterSilence(d demand) demand {
	if back := c.quiet.endedAt.Load(); back != nil && d.neededMs > 0 {
		d.neededMs = max(d.neededMs, d.clock.earliest(*back))
	}
	return d
}

func (c *Cache) judge(l *lookup, d demand, r *readSet) {
	a := r.answerAt(place{key: l.slot})
	l.err = a.err
	l.local = a.local
	if err := c.bindTokens(&l.request, r); err != nil {
		l.err = err
		l.uncached = true
		return
	}
	if !d.trusts() {
		l.notBeforeMs = d.neededMs
	}
	if a.word != wordHit {
		return
	}

	l.seenHeader = a.value[:min(len(a.value), headerBytes)]
	if l.acceptIfRecent(a.value, d.clock) {
		return
	}
	if !l.accepts(a.value) {
		if l.isRecentOfOtherType(a.value, d.clock) {
			l.sideKey = c.sideKeyOf(&l.request)
		}
		return
	}

	if l.isTyped() {
		inherited, isIntact := decodeLineage(contentsOf(a.value).lineage)
		if !isIntact {
			return
		}
		l.lineage = inherited
	}

	l.outcome = outcomeHit
	l.stored = a.value
	l.validAt = l.calledAt
	l.loadedMs = c.loadedMs(l, d, r)
	l.notBeforeMs = d.notBeforeMs(l.isTyped())
	l.judgeAge(d, l.loadedMs, l.isTyped())
}

// judgeAge takes a hit back if its value, or a value from which it was made, may be too old.
func (l *lookup) judgeAge(d demand, loadedMs int64, typed bool) {
	if !d.forbidsRedis() && loadedMs >= d.notBeforeMs(typed) {
		return
	}

	l.extra = true
	l.uncached = l.uncached || d.forbidsRedis()
	if d.strict {
		l.outcome = outcomeMiss
	} else if l.outcome == outcomeHit {
		l.outcome = outcomeStale
	}
}

// loadedMs returns when the load of a stored value began, or 0 if that is unknown. For the bytes of a Fetch, a young watermark
// stands in for that time.
func (c *Cache) loadedMs(l *lookup, d demand, r *readSet) (ms int64) {
	switch {
	case d.neededMs == 0:
		return 0
	case l.isTyped():
		ms = stampOf(l.stored)
	case d.trusts():
		return max(d.asOfMs, d.sinceMs)
	default:
		ms = r.number(c.loadedAtOf(l.key), 0)
	}

	if ms > d.clock.latest(time.Now())+driftMaxMs {
		return 0
	}
	return ms
}

// entryFrom returns the value that a lookup has found.
func (c *Cache) entryFrom(l *lookup) entry {
	e := c.entryOf(l.stored)
	e.loadedMs = l.loadedMs
	e.slot = l.slot
	e.tokenVersions = l.tokenVersions
	if !l.isTyped() && c.memory != nil { // the caller of a Fetch may change its bytes
		e.value = bytes.Clone(e.value)
	}
	return e
}

// hit counts and returns a value that may be used.
func (c *Cache) hit(l *lookup) entry {
	c.counts.hits.Add(1)
	l.usage.hits.Add(1)
	if l.local {
		c.counts.memoryHits.Add(1)
	}

	e := c.entryFrom(l)
	e.hit = true
	e.validAt = l.validAt
	c.remember(&l.request, e)
	return e
}
