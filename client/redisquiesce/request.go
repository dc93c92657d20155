package redisquiesce

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/internal/statement"
)

// request says which value a caller needs, and how it is loaded.
type request struct {
	key    string
	typed  *valueType // nil for the bytes of a Fetch
	after  uint64
	tokens []string // the keys on which the value depends
	bound  *bound   // may be nil
	load   func(context.Context) (entry, error)

	caller      *scope        // the loader that is asking, or nil
	calledAt    time.Time     // a load that began later is new enough
	allowStale  time.Duration // see AllowStale
	neverCached bool          // the key only names the value, and Redis never has it

	position  int // among the requests of its call
	ofGetMany bool
	usage     *usage
	job       *job // that is loading it, or nil

	binding
}

// binding is the part of a request that a lookup fills in.
type binding struct {
	slot          string       // the key under which the value is stored: the request's own key, or a side key
	prefix        string       // of a typed value that has the wanted type and the present tokens
	tokenVersions []keyVersion // from which the prefix was computed
	seenHeader    []byte       // how the unusable value in the slot begins

	notBeforeMs int64 // a value whose load began earlier counts as missing
	uncached    bool  // the value is neither taken from Redis nor stored
	extra       bool  // the load is needed only because of the bound
}

// loaderHabitFor is how long a cache expects its loader to do again what it has done once.
const loaderHabitFor = time.Minute

// valueType has what all values of one typed cache have in common.
type valueType struct {
	basePrefix  string // of its values that have no tokens
	id          string // differs between versions of the type, and between lists of dependencies
	allowsStale bool

	batchKeysMax atomic.Int64 // see fitBatches; 0 until a batch has inherited too many keys

	swingsInSize  fallback // batches have overflowed more than once, so they do not grow
	recursive     fallback // a loader has read its own cache
	inheritsBytes fallback // a lineage has had a key of Fetch

	observe statement.Observer // nil if the client is not attached
	warn    func(message, subject string, attributes ...any)
}

// fitBatches chooses the size of the next batches by what one has inherited, so that each value gets its whole lineage.
func (t *valueType) fitBatches(keys int, inherited *lineage) {
	const grownKeysMax = lineageKeysMax * 7 / 8 // the next values may inherit a little more

	// A batch that was only halved inherits more than a quarter, if its values are alike.
	isFarTooSmall := int64(keys) == t.batchKeysMax.Load() && len(inherited.keys) <= lineageKeysMax/4
	switch {
	case inherited.partial && keys > 1:
		half := int64(keys / 2)
		if former := t.batchKeysMax.Swap(half); former != 0 && former != half {
			t.swingsInSize.begin(loaderHabitFor)
		}
		t.warn("a batch is not cached, because its loader reads too many cached keys; GetMany uses smaller batches while that lasts", "",
			"limit", lineageKeysMax)
	case isFarTooSmall && !t.swingsInSize.applies():
		t.batchKeysMax.Store(int64(min(FetchKeysMax, keys*grownKeysMax/max(1, len(inherited.keys)))))
	}
}

// usage has the statistics of one template.
type usage struct {
	hits, loads atomic.Uint64
	lastLoad    atomic.Int64 // the time.Duration of the last load of a single key, or 0
}

func (u *usage) loadTime() time.Duration { return time.Duration(u.lastLoad.Load()) }

func (c *Cache) newUsage(template string) *usage {
	u := &usage{}
	if c.app != nil {
		c.app.Total("cache_template_hits", "Values of one template that were found in the cache.", u.hits.Load, "template", template)
		c.app.Total("cache_template_loads", "Values of one template that were loaded.", u.loads.Load, "template", template)
	}
	return u
}

func keysOf(requests []request) []string {
	keys := make([]string, len(requests))
	for i := range requests {
		keys[i] = requests[i].key
	}
	return keys
}

func (req *request) isTyped() bool { return req.typed != nil }

// mayOutliveCaller reports whether the load can run without any caller. The load of a Fetch is usually a closure of its request.
func (req *request) mayOutliveCaller() bool { return req.isTyped() }

// keysLoadedIn estimates how many keys the request's loader can load in some time. It returns 1 for a tree, in which the loader of one
// key may need the next one.
func (req *request) keysLoadedIn(d time.Duration) int {
	each := req.usage.loadTime()
	if each == 0 || (req.isTyped() && req.typed.recursive.applies()) {
		return 1
	}
	return int(max(1, min(d/each, pipelineMax)))
}

func (req *request) accepts(stored []byte) bool {
	if !req.isTyped() {
		return true
	}
	if !hasHeader(stored) {
		return false
	}
	return string(stored[:prefixBytes]) == req.prefix || string(stored[:prefixBytes]) == envelopePrefix(req.prefix)
}

// tokenKeys returns the keys whose headers are a part of the prefix.
func (req *request) tokenKeys() []string {
	if req.slot == req.key {
		return req.tokens
	}
	return append(slices.Clip(req.tokens), req.key)
}

// isUnguarded reports whether the value can be outdated by a change that has left no trace in the guard of its slot.
func (req *request) isUnguarded() bool { return req.notBeforeMs > 0 || len(req.tokenVersions) > 0 }

// leaseID returns the id of a lease. Other readers decide by a typed id whether to wait or to take the lease over. See lease.lua.
func (req *request) leaseID(id string) string {
	if !req.isTyped() {
		return id
	}
	return req.prefix + req.typed.id + id
}
