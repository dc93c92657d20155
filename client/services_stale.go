package client

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// CountStale tells the cluster that a cache has served a value which nothing was going to invalidate. It is for caches such as those
// of package redisquiesce, which call it themselves. template names the cache, as "user:{id}" does, and must contain no key or value.
func (a *App) CountStale(template string) {
	a.stale.add(cut(template, api.StaleTemplateBytesMax), time.Now())
}

// NoteTypedCache tells the cluster that the application computes the values of one of its caches, so that the advice after a failed
// rollout can name it. It is for caches such as those of package redisquiesce, which call it themselves.
func (a *App) NoteTypedCache(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.typedCaches) < api.TypedCachesMax && !slices.Contains(a.typedCaches, name) {
		a.typedCaches = append(a.typedCaches, name)
	}
}

func (a *App) readTypedCaches() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.typedCaches)
}

// staleValues has the times at which stale values were lately found, by template.
type staleValues struct {
	mu    sync.Mutex
	times map[string][]time.Time
}

// staleTimesMax limits the memory for one template. The sampling of a typed cache finds at most one value a second.
const staleTimesMax = 1_000

func (s *staleValues) add(template string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.times == nil {
		s.times = map[string][]time.Time{}
	}

	s.forgetOld(now)
	times, isKnown := s.times[template]
	if isKnown || len(s.times) < api.StaleTemplatesMax {
		s.times[template] = append(times[max(0, len(times)+1-staleTimesMax):], now)
	}
}

func (s *staleValues) report(now time.Time) (found []api.StaleValues) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetOld(now)
	for _, template := range slices.Sorted(maps.Keys(s.times)) {
		found = append(found, api.StaleValues{Template: template, Count: uint64(len(s.times[template]))})
	}
	return found
}

func (s *staleValues) forgetOld(now time.Time) {
	for template, times := range s.times {
		s.times[template] = slices.DeleteFunc(times, func(at time.Time) bool { return now.Sub(at) > api.StaleCountedFor })
		if len(s.times[template]) == 0 {
			delete(s.times, template)
		}
	}
}
