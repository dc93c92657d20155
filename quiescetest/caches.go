package quiescetest

import (
	"context"
	"math"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// caches implements httpapi.Caches. Without MySQL and Redis, only a pause or a pending event speaks against a cache.
type caches struct{ node *node }

// Status implements httpapi.Caches.
func (c caches) Status(mapping string) []api.Cache {
	all := []api.Cache{}
	c.node.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if mapping == "" || mapping == m.Name {
				all = append(all, statusOf(s, m))
			}
			return true
		})
	})
	return all
}

func statusOf(s *fsm.State, m fsm.Mapping) api.Cache {
	status := api.Cache{Name: m.Name, Way: api.WayOutbox, State: api.CacheBehind}
	switch {
	case s.Paused(m):
		status.Reason = api.CachePaused
		status.Why = "its deliveries are paused"
	case s.Pending(m.Name) > 0:
		status.Reason = api.CacheEventsPending
		status.Why = whyPending
	default:
		status.State = api.CacheInStep
		status.CurrentAgeMs = new(uint64)
	}
	return status
}

const whyPending = "its events stay pending until the test calls Deliver"

// History implements httpapi.Caches. No samples are taken.
func (caches) History(string) []api.CacheSample { return nil }

// Wait implements httpapi.Caches.
func (c caches) Wait(ctx context.Context, mapping string, _ time.Time) bool {
	return c.awaitDelivery(ctx, c.pending(mapping))
}

// Barrier implements httpapi.Caches. Like a real leader, it does not wait for a paused cache.
func (c caches) Barrier(ctx context.Context, names []string) (result api.BarrierResult, served bool) {
	earlier := map[string][]fsm.Event{}
	for _, name := range names {
		earlier[name] = c.pending(name)
	}
	result.Current = true
	for _, name := range names {
		own := c.barrierOf(ctx, name, earlier[name])
		switch {
		case own.Current:
		case result.Current:
			result = own
			result.Behind = &[]string{name}
		default:
			*result.Behind = append(*result.Behind, name)
		}
	}
	return result, true
}

func (c caches) barrierOf(ctx context.Context, name string, earlier []fsm.Event) api.BarrierResult {
	for _, status := range c.Status(name) {
		if status.Reason == api.CachePaused {
			return api.BarrierResult{Cache: name, Reason: status.Reason, Why: status.Why}
		}
	}
	if !c.awaitDelivery(ctx, earlier) {
		return api.BarrierResult{Cache: name, Reason: api.CacheEventsPending, Why: whyPending}
	}
	return api.BarrierResult{Current: true}
}

func (c caches) pending(mapping string) (events []fsm.Event) {
	c.node.View(func(s *fsm.State) {
		s.DueEvents(mapping, math.MaxUint64, func(e fsm.Event) bool {
			events = append(events, e)
			return true
		})
	})
	return events
}

// awaitDelivery reports whether some events were settled before ctx ended.
func (c caches) awaitDelivery(ctx context.Context, events []fsm.Event) bool {
	changed, stop := c.node.Watch("events", "")
	defer stop()
	for _, e := range events {
		for c.isPending(e) {
			select {
			case <-changed:
			case <-ctx.Done():
				return false
			}
		}
	}
	return true
}

func (c caches) isPending(e fsm.Event) (pending bool) {
	c.node.View(func(s *fsm.State) {
		now, exists := s.Event(fsm.RowRef{Mapping: e.Mapping, PK: e.PK})
		pending = exists && now.EnqueuedAt == e.EnqueuedAt
	})
	return pending
}
