package redisquiesce

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/internal/keytemplate"
)

// A value in Redis has every change from before its load began. It also has every change from before the watermark, because the
// cluster would have removed it otherwise. So a value is young enough if either of these times is. For example, with a bound of 5 s
// and a watermark from a minute ago, a value that was loaded 3 s ago is a hit, and a value that was loaded 6 s ago is loaded again.
//
// A watermark says nothing about a value that was loaded before the cluster knew its template.

// bound limits the age of the values of one template.
type bound struct {
	cache     *Cache
	template  string
	dependsOn []string
	maxStale  time.Duration
	strict    bool

	freshness atomic.Pointer[freshness] // nil before the first read of the watermarks
	announced stance                    // guarded by watcher.mu
	advised   string                    // the last denial that was logged; guarded by watcher.mu

	createdAt    time.Time
	isUndeclared atomic.Bool // the log has said that the cluster knows none of its keys

	loads      atomic.Uint64 // that the bound has caused
	staleReads atomic.Uint64
}

// stance records whether a cache trusts its hits, so that only a change is logged.
type stance uint8

const (
	trusting stance = iota
	distrusting
	unbounded
)

// freshness combines the watermarks of all caches that cover one template.
type freshness struct {
	clock     clock
	caches    []string // on which the template rests
	asOfMs    int64    // the oldest watermark of the caches on which the template rests, or 0
	sinceMs   int64    // the latest time at which one of those caches began to cover it
	why       string   // what to log if asOfMs is too old
	denial    string   // why, if Redis has denied the read of the watermarks
	isMissing bool     // one of the templates has no watermark
	unbounded bool     // the cluster publishes no watermarks
}

// cover is one template of an adopted cache.
type cover struct {
	api.Watermark
	field, cache, template string
}

// newBound returns nil if the age is not to be bounded.
func (c *Cache) newBound(template string, o typedOptions) *bound {
	isStandalone := c.app == nil && !o.boundAsked
	if c.disabled || o.maxStale == 0 || isStandalone {
		return nil
	}
	fresh := &bound{cache: c, template: template, dependsOn: o.dependsOn, maxStale: o.maxStale, strict: o.strict, createdAt: time.Now()}
	b := c.watcher.add(fresh)
	if b == fresh && c.app != nil {
		c.app.Gauge("cache_watermark_age_seconds", "Time since a cache was last known to be current.", b.ageSeconds, "template", template)
		c.app.Total("cache_watermark_loads", "Loads that were made because the watermark was too old.", b.loads.Load, "template", template)
		c.app.Total("cache_stale_reads", "Values that were returned although they may be older than MaxStale.", b.staleReads.Load, "template", template)
	}
	return b
}

// templates returns the template and the dependencies, one on each line.
func (b *bound) templates() string {
	return strings.Join(slices.Concat([]string{b.template}, b.dependsOn), "\n")
}

// boundFor returns a bound with the templates of an inner cache, and the options of an outer one.
func (c *Cache) boundFor(templates string, maxStale time.Duration, strict bool) *bound {
	key := [...]any{templates, maxStale, strict}
	if known, found := c.innerBounds.Load(key); found {
		return known.(*bound)
	}

	lines := strings.Split(templates, "\n")
	b := c.newBound(lines[0], typedOptions{dependsOn: lines[1:], maxStale: maxStale, strict: strict, boundAsked: true})
	c.innerBounds.Store(key, b)
	return b
}

// inheritedName returns how a lineage names the bound. The first line has the limit of a strict bound, and is otherwise empty.
func (b *bound) inheritedName() string {
	if b.strict {
		return b.maxStale.String() + "\n" + b.templates()
	}
	return "\n" + b.templates()
}

// inheritedBound returns the bound for a name in a lineage, or nil. A strict inner cache stays strict, and any other gets the options of
// the outer bound, which may be nil.
func (c *Cache) inheritedBound(name string, outer *bound) *bound {
	limit, templates, _ := strings.Cut(name, "\n")
	if limit != "" {
		maxStale, _ := time.ParseDuration(limit) // inheritedName has printed it
		return c.boundFor(templates, maxStale, true).tightenedTo(outer)
	}
	if outer == nil {
		return nil
	}
	return c.boundFor(templates, outer.maxStale, outer.strict)
}

// tightenedTo returns the bound for a read by the loader of an outer cache. Both bounds may be nil.
func (b *bound) tightenedTo(outer *bound) *bound {
	if b == nil || outer == nil {
		return b
	}
	return b.cache.boundFor(b.templates(), min(b.maxStale, outer.maxStale), b.strict || outer.strict)
}

func (b *bound) equals(other *bound) bool {
	return b.template == other.template && slices.Equal(b.dependsOn, other.dependsOn) && b.maxStale == other.maxStale && b.strict == other.strict
}

// freshnessOf takes the covers by their patterns.
func (b *bound) freshnessOf(covers map[string][]cover, k clock) freshness {
	missing := func(template string) freshness {
		return freshness{clock: k, isMissing: true, why: fmt.Sprintf("this Redis has no watermark for %s; adopt that key, "+
			"and give the client the server and database of the cache's target", template)}
	}
	rests := covers[keytemplate.Pattern(b.template)]
	isAdopted := slices.ContainsFunc(rests, func(c cover) bool { return c.template == b.template })
	if !isAdopted && len(b.dependsOn) == 0 {
		return missing(b.template)
	}
	for _, template := range b.dependsOn {
		found := covers[keytemplate.Pattern(template)]
		if len(found) == 0 {
			return missing(template)
		}
		rests = slices.Concat(rests, found)
	}

	v := freshness{clock: k, asOfMs: never}
	for _, c := range rests {
		if c.AsOfMs > k.ms { // the clock was set back
			c.AsOfMs = 0
		}
		v.caches = append(v.caches, c.cache)
		v.sinceMs = max(v.sinceMs, c.SinceMs)
		if c.AsOfMs < v.asOfMs {
			v.asOfMs = c.AsOfMs
			v.why = fmt.Sprintf("the watermark of %s in %s is older than %s; see quiesce cache status %[1]s", c.cache, c.field, b.maxStale)
		}
	}
	return v
}

// announce makes a freshness the present one, and logs if it changes the stance.
func (b *bound) announce(v freshness, unconfirmedMs int64) {
	b.freshness.Store(&v)

	now, why := trusting, v.why
	switch {
	case v.unbounded:
		now = unbounded
	case b.ageSeconds() > b.maxStale.Seconds():
		now = distrusting
	case b.strict && unconfirmedMs >= v.asOfMs:
		now = distrusting
		why = "a write may have been answered without a barrier; if this lasts, quiesce cache status shows which cache is behind"
	}

	// A typed cache asks the cluster about its keys when it starts, and the response explains a missing watermark better.
	awaitsCluster := v.isMissing && b.cache.app != nil && time.Since(b.createdAt) < declarationsWithin

	// An account that has followed one advice may need another, and a strict cache sends nothing else that could be denied.
	hasNewAdvice := now == distrusting && v.denial != "" && v.denial != b.advised
	isNews := now != b.announced || hasNewAdvice
	if !isNews || awaitsCluster {
		return
	}

	b.announced = now
	b.advised = v.denial
	switch log := b.cache.o.log.With("template", b.template); now {
	case trusting:
		b.isUndeclared.Store(false)
		log.Info("a cache trusts its hits again")
	case distrusting:
		level := slog.LevelWarn
		if b.isUndeclared.Load() {
			level = slog.LevelInfo
		}
		log.Log(context.Background(), level, "a cache stops trusting its hits, and loads more often", "why", why)
	case unbounded:
		log.Warn("the age of cached values has no bound, because the cluster publishes no watermarks; upgrade its nodes, and finish the upgrade")
	}
}

// ageSeconds returns the age of the watermark, which is infinite if there is none.
func (b *bound) ageSeconds() float64 {
	v := b.freshness.Load()
	if v == nil || v.asOfMs == 0 {
		return math.Inf(1)
	}
	return float64(v.clock.latest(time.Now())-v.asOfMs) / 1000
}

// nextCheck returns how soon the watermarks must be read again, so that a reader never distrusts them only because it has not looked.
func (b *bound) nextCheck() time.Duration {
	left := b.maxStale.Seconds() - b.ageSeconds()
	if left <= 0 {
		return b.maxStale / 2
	}
	return time.Duration(left / 2 * float64(time.Second))
}

// nowMs returns a time that the clock of Redis has reached, or 0. b may be nil.
func (b *bound) nowMs() int64 {
	if b == nil || b.freshness.Load() == nil {
		return 0
	}
	return b.freshness.Load().clock.earliest(time.Now())
}

// demand is the limit on the age of values for one call. The zero demand accepts every value.
type demand struct {
	freshness
	neededMs int64 // a value must have every change from before this time
	strict   bool
}

// demand must be called before the values are read, because a later watermark says nothing about them. b may be nil.
func (b *bound) demand(ctx context.Context, l *lookup) demand {
	if b == nil {
		return demand{}
	}

	if b.freshness.Load() == nil {
		ctx, cancel := l.redisBudget(ctx)
		defer cancel()
		select {
		case <-b.cache.watcher.ready.Done():
		case <-ctx.Done():
		}
	}

	d := demand{strict: b.strict}
	if v := b.freshness.Load(); v != nil {
		d.freshness = *v
	}
	if d.unbounded {
		return demand{}
	}

	d.neededMs = max(1, d.clock.latest(time.Now())-b.maxStale.Milliseconds())
	return d
}

// trusts reports whether the watermark is young enough.
func (d demand) trusts() bool { return d.asOfMs >= d.neededMs }

// forbidsRedis reports whether a strict cache must load for every read.
func (d demand) forbidsRedis() bool { return d.strict && !d.trusts() }

// notBeforeMs returns the earliest time at which the load of an acceptable value has begun. Only typed values keep that time for
// longer than the bound, so the watermark covers every other value.
func (d demand) notBeforeMs(typed bool) int64 {
	switch {
	case !d.trusts():
		return d.neededMs
	case typed:
		return min(d.sinceMs, d.neededMs)
	}
	return 0
}
