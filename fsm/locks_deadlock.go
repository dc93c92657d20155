package fsm

// WaitFor is one step in a cycle of waits: a ticket, the name that it waits for, and who blocks it.
type WaitFor struct {
	Ticket    uint64
	Session   string
	Owner     string
	Name      string
	BlockedBy string // session
	ByTurn    bool   // the blocker is only ahead in the queue, and holds nothing of the name
}

// Limits of the search for deadlocks, in visited waits. The search after a new wait uses the first two.
const (
	holderStepsMax   = 100
	cycleStepsMax    = 1_000
	deadlockStepsMax = 100_000
	deadlocksMax     = 100
)

// The graph: a ticket waits for the tickets of everyone who holds one of its names incompatibly, and for the ticket
// before it in each of its queues. Steps to the ticket before lead only to older tickets, so each cycle has a step to a
// holder.

// Cycle returns the cycle of waits that a new ticket closes. It visits a bounded number of waits, so it can miss a
// cycle in a long queue, which Deadlocks then finds. No ticket waits behind the new one yet, so only a party that holds
// something can close a cycle.
func (l *locks) Cycle(ticket uint64) []WaitFor {
	t, ok := l.tickets.get(ticket)
	if !ok || t.State != TicketWaiting || l.holding[t.Acquire.party()] == 0 {
		return nil
	}
	if left := holderStepsMax; l.endsAtIdleHolders(t.Acquire.Wants[0].Name, &left) {
		return nil
	}
	return l.searchCycle(t)
}

func (l *locks) searchCycle(t Ticket) []WaitFor {
	search := cycleSearch{locks: l, left: cycleStepsMax, state: map[uint64]visit{}}
	for _, cycle := range search.from(t) {
		if cycle[0].Ticket == t.ID {
			return cycle
		}
	}
	return nil
}

// endsAtIdleHolders reports whether every chain of waits from a lock's queue ends at a holder that waits for nothing. It
// returns false if it cannot tell within the steps that are left. A queue whose waits name no other lock leads only to
// the lock's holders, so its waits need not be visited, however many they are.
func (l *locks) endsAtIdleHolders(name string, left *int) bool {
	if l.joint[name] > 0 {
		return false
	}

	ends := true
	l.Grants(name, func(g Grant) bool {
		l.asking.each(g.party().group(), func(p pair) bool {
			*left--
			ends = *left > 0 && l.endsAtIdleHolders(l.tickets.peek(p.num).Acquire.Wants[0].Name, left)
			return ends
		})
		*left--
		ends = ends && *left > 0
		return ends
	})
	return ends
}

// Deadlocks returns cycles of waits, one for each group of waits that depend on each other. cut reports whether the
// search reached its limit.
func (l *locks) Deadlocks() (cycles [][]WaitFor, cut bool) {
	search := cycleSearch{locks: l, left: deadlockStepsMax, state: map[uint64]visit{}}
	l.tickets.ascend(0, func(_ uint64, t Ticket) bool {
		search.left--
		if t.State == TicketWaiting && l.holding[t.Acquire.party()] > 0 && search.state[t.ID] == unseen {
			cycles = append(cycles, search.from(t)...)
		}
		return search.left > 0 && len(cycles) < deadlocksMax
	})
	return cycles[:min(len(cycles), deadlocksMax)], search.left <= 0 || len(cycles) >= deadlocksMax
}

type visit uint8

const (
	unseen visit = iota
	onPath
	finished
)

type cycleSearch struct {
	locks *locks
	left  int
	state map[uint64]visit
}

// frame is a ticket on the current path, with the steps from it that are not searched yet.
type frame struct {
	ticket Ticket
	steps  []step
	taken  WaitFor // the step to the next frame
	closed uint64  // the ticket at which this frame or an earlier one has last closed a cycle
}

type step struct {
	to   uint64
	edge WaitFor
}

// from searches depth first, without recursion, because a path can be as long as a queue.
func (c *cycleSearch) from(t Ticket) (cycles [][]WaitFor) {
	path := []*frame{c.frame(t)}
	for len(path) > 0 && c.left > 0 && len(cycles) < deadlocksMax {
		top := path[len(path)-1]
		if len(top.steps) == 0 {
			c.state[top.ticket.ID] = finished
			path = path[:len(path)-1]
			continue
		}
		c.left--
		next := top.steps[0]
		top.steps, top.taken = top.steps[1:], next.edge
		switch c.state[next.to] {
		case onPath:
			// A cycle that only extends a reported one ends with it, and each wait of a long queue would add another.
			if top.closed != next.to {
				cycles, top.closed = append(cycles, circle(path, next.to)), next.to
			}
		case unseen:
			u, _ := c.locks.tickets.get(next.to)
			below := c.frame(u)
			below.closed = top.closed
			path = append(path, below)
		}
	}
	return cycles
}

func circle(path []*frame, from uint64) []WaitFor {
	for i, f := range path {
		if f.ticket.ID != from {
			continue
		}
		var out []WaitFor
		for _, f := range path[i:] {
			out = append(out, f.taken)
		}
		return out
	}
	return nil
}

func (c *cycleSearch) frame(t Ticket) *frame {
	c.state[t.ID] = onPath
	f := &frame{ticket: t}
	for _, w := range t.Acquire.Wants {
		if c.locks.counts(t.Acquire.party(), w, t.Acquire.Reentrant) {
			continue
		}
		c.holders(f, w)
		if p, ok := c.locks.queues.before(pair{group: w.Name, num: t.ID}); ok {
			before, _ := c.locks.tickets.get(p.num)
			f.add(p.num, w.Name, before.Session(), true)
		}
	}
	return f
}

// holders adds steps to the parties that hold a name incompatibly and wait for something themselves.
func (c *cycleSearch) holders(f *frame, w LockWant) {
	if c.locks.fits(w) {
		return
	}
	c.locks.Grants(w.Name, func(g Grant) bool {
		c.left--
		c.locks.asking.each(g.party().group(), func(p pair) bool {
			f.add(p.num, w.Name, g.Session, false)
			c.left--
			return c.left > 0
		})
		return c.left > 0
	})
}

func (f *frame) add(to uint64, name, session string, turn bool) {
	f.steps = append(f.steps, step{to, WaitFor{Ticket: f.ticket.ID, Session: f.ticket.Session(), Owner: f.ticket.Acquire.Owner,
		Name: name, BlockedBy: session, ByTurn: turn}})
}
