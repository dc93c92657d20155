package repeat

import (
	"context"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"
)

// historyMs is how long a past horizon is kept: longer than the largest repeat_after_ms.
const historyMs = 2 * 3_600_000

// Source has the servers from which readers can get the rows of one source.
type Source struct {
	Primary  Server
	Replicas map[string]Server // by address
}

// passage records that at one cluster time, the horizon had reached another.
type passage struct{ at, horizon uint64 }

// source follows the horizon of one source for one term.
type source struct {
	servers []*server // the primary comes first
	now     func() uint64

	mu      sync.Mutex // taken within Log.View, never around it
	history []passage
	heldBy  string
	blind   string // the server whose transactions cannot be seen
	grant   string // see observe.Horizon
}

func newSource(name string, of Source, now func() uint64) *source {
	s := &source{now: now, servers: []*server{{Server: of.Primary, name: "source " + name}}}
	for _, addr := range slices.Sorted(maps.Keys(of.Replicas)) {
		s.servers = append(s.servers, &server{Server: of.Replicas[addr], name: "replica " + addr})
	}
	return s
}

// look asks each server once, and records the horizon.
func (s *source) look(ctx context.Context) {
	primary, replicas := s.servers[0], s.servers[1:]
	primary.heldBy = ""
	primary.readTransactions(ctx, s.now)
	if len(replicas) > 0 {
		s.followReplicas(ctx, primary, replicas)
	}
	last := primary
	blind := &server{}
	for _, x := range s.servers {
		if x.horizon < last.horizon {
			last = x
		}
		if x.blind {
			blind = x
		}
	}
	s.record(passage{at: s.now(), horizon: last.horizon}, last.heldBy, blind)
}

func (s *source) followReplicas(ctx context.Context, primary *server, replicas []*server) {
	latest := &mark{at: s.now()}
	var err error
	if latest.commits, err = primary.Commits(ctx); err != nil {
		latest = nil
	}
	for _, replica := range replicas {
		replica.follow(ctx, latest, s.now())
		if err != nil {
			replica.heldBy = replica.name + ", because the position of " + primary.name + " cannot be read: " + reason(err)
		}
	}
}

func (s *source) record(p passage, heldBy string, blind *server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heldBy = heldBy
	s.blind = blind.name
	s.grant = blind.grant
	if n := len(s.history); n == 0 || p.horizon > s.history[n-1].horizon {
		s.history = append(s.history, p)
	}
	for len(s.history) > 1 && s.history[1].at+historyMs < p.at {
		s.history = s.history[1:]
	}
}

// horizon returns the horizon as it was some time ago, or 0 if it was not known then.
func (s *source) horizon(now uint64, ago time.Duration) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	later := sort.Search(len(s.history), func(i int) bool { return s.history[i].at+uint64(ago.Milliseconds()) > now })
	if later == 0 {
		return 0
	}
	return s.history[later-1].horizon
}

func (s *source) release() {
	for _, x := range s.servers {
		x.Release()
	}
}
