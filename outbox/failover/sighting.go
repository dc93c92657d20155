package failover

import (
	"sync"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

type serverName struct {
	kind fsm.ServerKind
	name string
}

// sightings has what the task's goroutines share with each other and with callers.
type sightings struct {
	nudges   map[serverName]chan struct{} // does not change after New
	seen     sync.Map                     // serverName -> observe.Server
	headroom sync.Map                     // target -> observe.Room
}

// Seen returns the last sighting of a server that a mapping uses.
func (t *Task) Seen(kind fsm.ServerKind, name string) observe.Server {
	found, _ := t.seen.Load(serverName{kind, name})
	sighting, _ := found.(observe.Server)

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

// Nudge makes the task ask a server now.
func (t *Task) Nudge(kind fsm.ServerKind, name string) {
	leader.Wake(t.nudges[serverName{kind, name}])
}

func (t *Task) saw(kind fsm.ServerKind, name string, s observe.Server) {
	t.seen.Store(serverName{kind, name}, s)
}

func (t *Task) noteHeadroom(target string, id rediscache.Identity) {
	bytes, limited := id.Room()
	t.headroom.Store(target, observe.Room{Bytes: bytes, Limited: limited, Evicts: id.EvictsAnyKey()})
}

// Room returns the memory that a target had left when it last answered.
func (t *Task) Room(target string) observe.Room {
	found, _ := t.headroom.Load(target)
	headroom, _ := found.(observe.Room)
	return headroom
}
