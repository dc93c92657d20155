package failover

import (
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// Sighting is the last time that a server answered as a primary.
type Sighting struct {
	At       time.Time // when it was asked; the consequences of all that it had lost by then are in the log
	Unmarked string    // why a target has no marker
	Next     string    // the command that mends that
	Silent   string    // why there has been no sighting since, if more is known than that the server does not answer
	Refusal  string    // why the last new connection has failed, as a sentence with the next step; empty if that is unknown

	Replicates bool   // a source gets changes from another server, and had applied those that it had received At
	Unverified string // why it is unknown how far a source lags; see Next
}

type serverName struct {
	kind fsm.ServerKind
	name string
}

// sightings has what the task's goroutines share with each other and with callers.
type sightings struct {
	nudgeNeeds chan struct{}
	nudges     map[serverName]chan struct{} // does not change after New
	seen       sync.Map                     // serverName -> Sighting
	room       sync.Map                     // target with a maxmemory -> free bytes
	postponed  sync.Map                     // mapping -> postponement
}

// Seen returns the last sighting of a server that a mapping uses.
func (t *Task) Seen(kind fsm.ServerKind, name string) Sighting {
	found, _ := t.seen.Load(serverName{kind, name})
	sighting, _ := found.(Sighting)
	if a := t.addresses[serverName{kind, name}]; a != nil {
		if cause := a.cause.Load(); cause != nil {
			sighting.Refusal = cause.Text
		}
		if since := a.refused.Load(); since != nil && sighting.At.After(*since) {
			sighting.At, sighting.Silent = *since, "address accepts no new connection of this account, and may lead to another server by now"
		}
	}
	return sighting
}

// Nudge makes the task ask a server now, and look for reconciliations that it should start.
func (t *Task) Nudge(kind fsm.ServerKind, name string) {
	leader.Wake(t.nudges[serverName{kind, name}])
	leader.Wake(t.nudgeNeeds)
}

// postponement is why the reconciliation for a need is not started.
type postponement struct {
	why  string
	fill uint64 // of that need
}

// Postponed returns why the reconciliation that a mapping needs is not started, or "".
func (t *Task) Postponed(mapping string) string { return t.PostponedFor(fsm.Need{Mapping: mapping}) }

// PostponedFor is Postponed for a need, which a request for a fill may have made urgent a moment ago.
func (t *Task) PostponedFor(need fsm.Need) string {
	found, _ := t.postponed.Load(need.Mapping)
	if p, _ := found.(postponement); need.Fill <= p.fill {
		return p.why
	}
	return ""
}

func (t *Task) saw(kind fsm.ServerKind, name string, s Sighting) {
	t.seen.Store(serverName{kind, name}, s)
}

func (t *Task) noteRoom(target string, id rediscache.Identity) {
	if bytes, limited := id.Room(); limited {
		t.room.Store(target, bytes)
	} else {
		t.room.Delete(target)
	}
}

// roomFor returns how many bytes a reconciliation of the mapping may add to its target.
func (t *Task) roomFor(m fsm.Mapping, need fsm.Need) (bytes int64, limited bool) {
	found, limited := t.room.Load(m.Target)
	spec := mapping.SpecOf(m.Spec)
	addsKeys := spec.Fills() || need.Fill != 0 && spec.Mode == mapping.WriteThrough
	if !limited || !addsKeys {
		return 0, false
	}
	return found.(int64), true
}
