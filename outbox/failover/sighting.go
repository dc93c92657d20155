package failover

import (
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// Sighting is the last time that a server answered as a primary.
type Sighting struct {
	At       time.Time // when it was asked; the consequences of all that it had lost by then are in the log
	Unmarked string    // why a target has no marker
	Next     string    // the command that mends that
}

type serverName struct {
	kind fsm.ServerKind
	name string
}

// sightings has what the task's goroutines share with each other and with callers.
type sightings struct {
	nudges    map[serverName]chan struct{} // does not change after New
	seen      sync.Map                     // serverName -> Sighting
	room      sync.Map                     // target with a maxmemory -> free bytes
	postponed sync.Map                     // mapping -> why
}

// Seen returns the last sighting of a server that a mapping uses.
func (t *Task) Seen(kind fsm.ServerKind, name string) Sighting {
	found, _ := t.seen.Load(serverName{kind, name})
	sighting, _ := found.(Sighting)
	return sighting
}

// Nudge makes the task ask a server now.
func (t *Task) Nudge(kind fsm.ServerKind, name string) {
	select {
	case t.nudges[serverName{kind, name}] <- struct{}{}:
	default:
	}
}

// Postponed returns why the reconciliation that a mapping needs is not started, or "".
func (t *Task) Postponed(mapping string) string {
	found, _ := t.postponed.Load(mapping)
	why, _ := found.(string)
	return why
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
func (t *Task) roomFor(m fsm.Mapping) (bytes int64, limited bool) {
	found, limited := t.room.Load(m.Target)
	if !limited || !specOf(m).Fills() {
		return 0, false
	}
	return found.(int64), true
}
