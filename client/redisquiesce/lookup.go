package redisquiesce

import (
	"context"
	"slices"
	"strconv"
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

// lookup is the first look at a key. Its want is ready for a load.
type lookup struct {
	want
	outcome outcome
	stored  []byte
	err     error // of Redis
}

// lookUp reads the values of some keys of one cache, in one round trip with everything that decides whether they count.
func (c *Cache) lookUp(ctx context.Context, wants ...want) []lookup {
	lookups := make([]lookup, len(wants))
	for i, w := range wants {
		lookups[i].want = w
	}
	d := c.afterSilence(wants[0].bound.demand(ctx))
	if d.strict && !d.trusts() {
		return bypass(lookups)
	}

	r := readSet{places: make([]place, 0, len(wants)+len(wants[0].tokens)+1)}
	withGuards := !wants[0].isTyped() && !d.trusts()
	for _, w := range wants {
		if withGuards { // before the value, which may be replaced by a newer one in between
			r.add(c.loadedAtOf(w.key))
		}
		r.add(place{key: w.key})
		for _, token := range w.tokens {
			r.add(place{key: token})
		}
	}
	if d.strict {
		r.add(unconfirmedAt)
		r.add(unconfirmedCachesAt)
	}
	r.answers = c.get(ctx, r.places)

	d = c.afterSilence(d) // this very answer may have ended it
	if d.strict {
		unconfirmed := notes{last: string(r.answerAt(unconfirmedAt).value), byCache: string(r.answerAt(unconfirmedCachesAt).value)}
		d.neededMs = max(d.neededMs, d.sinceMs, unconfirmed.lastFor(d.caches)+1)
	}
	if d.strict && !d.trusts() {
		return bypass(lookups)
	}
	c.createTokens(ctx, wants, &r)
	for i := range lookups {
		c.judge(&lookups[i], d, &r)
	}
	return lookups
}

var (
	unconfirmedAt       = place{key: api.WatermarksKey, field: api.UnconfirmedField}
	unconfirmedCachesAt = place{key: api.WatermarksKey, field: api.UnconfirmedCachesField}
)

func (c *Cache) loadedAtOf(key string) place {
	guard, _ := guardOf(c.o.guardPrefix, key) // the key was checked before
	return place{key: guard, field: loadedField}
}

// bypass makes a strict cache load without Redis.
func bypass(lookups []lookup) []lookup {
	for i := range lookups {
		lookups[i].uncached = true
		lookups[i].extra = true
	}
	return lookups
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
	a := r.answerAt(place{key: l.key})
	l.err = a.err
	if err := c.bindTokens(&l.want, r); err != nil {
		l.err = err
		l.uncached = true
		return
	}
	if !d.trusts() {
		l.notBeforeMs = d.neededMs
	}
	if a.word != wordHit || !l.accepts(a.value) {
		return
	}
	l.stored = a.value
	l.notBeforeMs = d.notBeforeMs(l.isTyped())
	if l.notBeforeMs == 0 || c.loadedMs(l, d, r) >= l.notBeforeMs {
		l.outcome = outcomeHit
		return
	}
	l.extra = true
	if !d.strict {
		l.outcome = outcomeStale
	}
}

// loadedMs returns when the load of a stored value began, or 0 if that is unknown.
func (c *Cache) loadedMs(l *lookup, d demand, r *readSet) (ms int64) {
	const driftMaxMs = 100 // between the estimates of two processes
	if l.isTyped() {
		ms = stampOf(l.stored)
	} else {
		ms = r.number(c.loadedAtOf(l.key), 0)
	}
	if ms > d.clock.latest(time.Now())+driftMaxMs {
		return 0
	}
	return ms
}

// place is a string in Redis, or a field of a hash.
type place struct{ key, field string }

// readSet has the places that one round trip reads, each once, and then their answers.
type readSet struct {
	places  []place
	answers []answer
	index   map[place]int // nil while a search is faster
}

const searchedMax = 8

func (r *readSet) add(p place) {
	if r.find(p) >= 0 {
		return
	}
	r.places = append(r.places, p)
	if len(r.places) <= searchedMax {
		return
	}
	if r.index == nil {
		r.index = map[place]int{}
	}
	for at := len(r.index); at < len(r.places); at++ {
		r.index[r.places[at]] = at
	}
}

// find returns the position of a place, or -1.
func (r *readSet) find(p place) int {
	if r.index == nil {
		return slices.Index(r.places, p)
	}
	if at, found := r.index[p]; found {
		return at
	}
	return -1
}

func (r *readSet) answerAt(p place) answer {
	if at := r.find(p); at >= 0 {
		return r.answers[at]
	}
	return answer{}
}

func (r *readSet) number(p place, otherwise int64) int64 {
	n, err := strconv.ParseInt(string(r.answerAt(p).value), 10, 64)
	if err != nil {
		return otherwise
	}
	return n
}
