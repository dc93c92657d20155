package client

import (
	"sync"

	"github.com/quiescehq/quiesce/client/api"
)

// panicNamesMax limits the names of background work that a rollout judges, because a program may put ids into them.
const panicNamesMax = 16

// panics lets a rollout judge background work like routes. Work that panics does so only once, and then stays away. So each second counts
// as a request, which has failed if the work's last run has panicked and no other is running.
type panics struct {
	mu      sync.Mutex
	byName  map[string]*runs
	counted int64 // the last second that was counted
}

type runs struct {
	running     int
	hasPanicked bool
}

// begin notes the start of a run, and returns the function to call at its end.
func (s *panics) begin(name string) (end func(hasPanicked bool)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.byName[name]
	if known == nil {
		if len(s.byName) == panicNamesMax {
			return func(bool) {}
		}
		if s.byName == nil {
			s.byName = map[string]*runs{}
		}
		known = &runs{}
		s.byName[name] = known
	}

	known.running++
	return func(hasPanicked bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		known.running--
		known.hasPanicked = hasPanicked
	}
}

// count adds the seconds that have ended since its last call.
func (s *panics) count(into *answers, present int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for second := max(s.counted+1, present-api.RouteSecondsMax); second < present; second++ {
		for name, known := range s.byName {
			into.addBackground(second, "background work "+name, known.hasPanicked && known.running == 0)
		}
	}
	s.counted = present - 1
}
