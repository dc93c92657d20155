// Package watermark has what the leader can vouch for about each cache. Package health decides that, and outbox/failover publishes it in
// Redis, where the SDK's typed caches read it.
package watermark

import (
	"iter"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Freshness is what the leader can vouch for about one cache.
type Freshness struct {
	Cache    string
	Revision uint64
	Spec     mapping.Spec
	KeyTypes map[string]string
	AsOf     time.Time // zero if its watermark must stand still
}

// Offers has a channel for each target, with the latest freshness of its caches. Package failover publishes what it receives.
type Offers map[string]chan []Freshness

// NewOffers returns the channels for some targets.
func NewOffers(targets iter.Seq[string]) Offers {
	feeds := Offers{}
	for target := range targets {
		feeds[target] = make(chan []Freshness, 1)
	}
	return feeds
}

// Replace takes back what was not received, and offers newer freshness. Only one goroutine may call it.
func (o Offers) Replace(byTarget map[string][]Freshness) {
	for target, feed := range o {
		select {
		case <-feed:
		default:
		}
		if caches, used := byTarget[target]; used {
			feed <- caches
		}
	}
}

// Watermark returns the watermark that replaces a stored one. asOfMs is AsOf by the clock of Redis, or 0. nowMs is not earlier than
// the present time of that clock. Within a revision, a watermark falls only if the clock was set back.
func (f Freshness) Watermark(stored api.Watermark, asOfMs, nowMs int64) api.Watermark {
	next := api.Watermark{Revision: f.Revision, AsOfMs: asOfMs}
	// A watermark of another revision vouches for other values. One from the future would vouch for changes that are not delivered yet.
	if stored.Revision == f.Revision && stored.AsOfMs <= nowMs {
		next.AsOfMs = max(asOfMs, stored.AsOfMs)
		next.SinceMs = stored.SinceMs
	}

	if f.Spec.Mode != mapping.Invalidate {
		return next
	}
	if next.SinceMs == 0 && next.AsOfMs > 0 {
		next.SinceMs = nowMs
	}
	next.Keys = f.Spec.Templates()
	next.GuardPrefix = f.Spec.GuardPrefix
	next.KeyTypes = f.KeyTypes
	return next
}
