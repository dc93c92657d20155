// Package selfreport keeps what the instances of each service say about themselves in their keepalives: the last runs of their scheduled
// jobs, and the names of their typed caches.
//
// Nothing here is logged. The response to a keepalive tells an instance of later runs than it knows, and it reports those from then on.
// So a result outlasts both its own instance and the leader, and a former failure never comes back after a success.
//
// The package starts no goroutine and has no clock.
package selfreport

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// keptForMs is how long a job or a cache that no instance reports is remembered, as during the restart of the only one.
const keptForMs = 60 * 60 * 1000

// Board has the reports that this node has got. The zero Board is empty, and its methods may be called from any goroutine, also within
// a view of the state.
type Board struct {
	mu       sync.Mutex
	services map[string]*service
	sweptAt  uint64
}

type service struct {
	jobs   map[string]*job
	caches map[string]uint64 // by name, the cluster time of the last report
}

type job struct {
	api.Job
	holders    map[string]struct{} // ids of the instances that have reported it
	reportedAt uint64
}

// Note stores a report, and returns those of its jobs of which a later run is known.
func (b *Board) Note(state *fsm.State, now uint64, v fsm.Instance, jobs []api.Job, caches []string) (later []api.Job) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sweep(state, now)
	s := b.serviceLocked(v.Service)

	for _, name := range caches {
		_, exists := state.Mapping(name)
		_, isKnown := s.caches[name]
		if exists && (isKnown || len(s.caches) < api.TypedCachesMax) {
			s.caches[name] = now
		}
	}

	for _, reported := range jobs {
		known := s.jobs[reported.Name]
		if known == nil {
			if len(s.jobs) >= 2*api.JobsMax { // a release may rename all its jobs
				continue
			}
			known = &job{Job: reported, holders: map[string]struct{}{}}
			s.jobs[reported.Name] = known
		}

		known.holders[v.ID], known.reportedAt = struct{}{}, now
		if reported.Supersedes(known.Job) {
			known.Job = reported
		} else if known.Supersedes(reported) {
			later = append(later, known.Job)
		}
	}
	return later
}

func (b *Board) serviceLocked(name string) *service {
	if b.services == nil {
		b.services = map[string]*service{}
	}
	if b.services[name] == nil {
		b.services[name] = &service{jobs: map[string]*job{}, caches: map[string]uint64{}}
	}
	return b.services[name]
}

// FailingJobs returns the jobs of a service whose last run has failed or is overdue, and which a live instance still has.
func (b *Board) FailingJobs(state *fsm.State, service string) (failing []api.Job) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.services[service]
	if s == nil {
		return nil
	}

	for _, known := range s.jobs {
		if known.Result != api.JobFailed && known.Result != api.JobOverdue {
			continue
		}
		if known.forgetEnded(state); len(known.holders) > 0 {
			failing = append(failing, known.Job)
		}
	}
	slices.SortFunc(failing, func(a, b api.Job) int { return cmp.Compare(a.Name, b.Name) })
	return failing
}

// TypedCaches returns the caches whose values the instances of a service have lately computed, as far as they still exist.
func (b *Board) TypedCaches(state *fsm.State, service string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.services[service]
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.caches)), func(name string) bool {
		_, exists := state.Mapping(name)
		return !exists
	})
}

func (j *job) forgetEnded(state *fsm.State) {
	maps.DeleteFunc(j.holders, func(id string, _ struct{}) bool {
		v, exists := state.Instance(id)
		return !exists || !v.State.Live()
	})
}

// sweep forgets what nobody reports any more, at most once a minute.
func (b *Board) sweep(state *fsm.State, now uint64) {
	const everyMs = 60_000
	if now < b.sweptAt+everyMs {
		return
	}
	b.sweptAt = now

	maps.DeleteFunc(b.services, func(_ string, s *service) bool {
		maps.DeleteFunc(s.caches, func(_ string, reportedAt uint64) bool { return now > reportedAt+keptForMs })
		maps.DeleteFunc(s.jobs, func(_ string, known *job) bool {
			known.forgetEnded(state)
			return now > known.reportedAt+keptForMs
		})
		return len(s.jobs)+len(s.caches) == 0
	})
}
