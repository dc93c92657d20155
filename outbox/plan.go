package outbox

import (
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// heldPoll is the time between two questions whether a mapping is still held.
const heldPoll = 25 * time.Millisecond

// plan is the work that was found in the state.
type plan struct {
	due     []dueRows     // batches to start
	changed []fsm.Mapping // with pending events, and a revision for which there is no lane yet
	wait    time.Duration // until the next attempt or probe; never if there is none
}

type dueRows struct {
	lane     *lane
	events   []fsm.Event
	ordering ordering
	offer    *offer // nil if the events are in the state

	values []value // see delivery
	readAt time.Time
}

// plan reads the state once for all free slots, because each reading holds the state's lock.
func (r *run) plan() plan {
	p := planner{run: r, now: r.log.Now(), blocked: map[string]string{}}
	p.out.wait = never
	r.log.View(p.look)
	r.task.noteBlocked(p.blocked)
	return p.share()
}

// planner collects due events, for at most as many mappings as batches can be started.
type planner struct {
	run   *run
	now   uint64
	found []candidate
	out   plan

	blocked map[string]string // by visited mapping: why its events are not delivered, or ""
}

type candidate struct {
	lane     *lane
	rows     int // in one batch
	events   []fsm.Event
	ordering ordering
}

// look begins after the mapping that was served last, so that a busy one cannot starve the others.
func (p *planner) look(s *fsm.State) {
	last := p.run.last
	s.Mappings(last, func(m fsm.Mapping) bool { return m.Name == last || p.visit(s, m) })
	s.Mappings("", func(m fsm.Mapping) bool { return m.Name <= last && p.visit(s, m) })
}

// visit reports whether to continue with the next mapping.
func (p *planner) visit(s *fsm.State, m fsm.Mapping) bool {
	l := p.run.lanes[m.Name]
	switch {
	case len(p.found) == p.run.free:
		return false
	case s.Pending(m.Name) == 0:
		p.blocked[m.Name] = ""
		return true
	case s.Paused(m):
		return true // other reasons are determined when the pause has ended
	case p.run.parts.Holds(m):
		p.sooner(heldPoll)
		return true
	case !l.follows(m):
		p.out.changed = append(p.out.changed, m)
		return true
	case l.blocked != "":
		p.blocked[m.Name] = l.blocked
		return true
	}
	rows, wait := l.room()
	p.blocked[m.Name] = l.down()
	if rows == 0 {
		if wait > 0 {
			p.sooner(wait)
		}
		return true
	}
	if events := p.collect(s, m, rows*p.run.free); len(events) > 0 {
		p.found = append(p.found, candidate{lane: l, rows: rows, events: events, ordering: p.run.orderingOf(s, l)})
	}
	return true
}

// collect returns due events that are not in a batch. The first event that is not due yet determines when to check
// again.
func (p *planner) collect(s *fsm.State, m fsm.Mapping, limit int) []fsm.Event {
	var events []fsm.Event
	s.DueEventsBut(m.Name, p.run.ledger.claimed, func(e fsm.Event) bool {
		hasWaitedForTable := e.Failure == ClassSharedHash && m.Changed == ""
		if e.NextAt > p.now && !hasWaitedForTable {
			p.sooner(time.Duration(e.NextAt-p.now) * time.Millisecond)
			return false
		}
		events = append(events, e)
		return len(events) < limit
	})
	return events
}

func (p *planner) sooner(wait time.Duration) {
	if p.out.wait == never || wait < p.out.wait {
		p.out.wait = wait
	}
}

// share plans one batch for each mapping before any gets a second one.
func (p *planner) share() plan {
	for free := p.run.free; free > 0 && len(p.found) > 0; {
		rest := p.found[:0]
		for _, c := range p.found {
			if free == 0 {
				break
			}
			n := min(c.rows, len(c.events))
			p.out.due = append(p.out.due, dueRows{lane: c.lane, events: c.events[:n:n], ordering: c.ordering})
			free--
			if c.events = c.events[n:]; len(c.events) > 0 {
				rest = append(rest, c)
			}
		}
		p.found = rest
	}
	return p.out
}
