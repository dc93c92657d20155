package httpapi

import (
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// stake has one session's grants and tickets for a lock, oldest first, and at most api.QueueShownMax of each.
type stake struct {
	grants  []fsm.Grant
	tickets []fsm.Ticket
}

// listLocksOfSession lists the locks that a session holds or waits for, each with only its grants and waits. Its cost
// does not depend on the number of other locks.
func (s *Server) listLocksOfSession(v view, q *lockListing, p *page) api.Locks {
	stakes := v.stakesOf(q.Session)
	out := api.Locks{Locks: []api.Lock{}}
	for _, name := range slices.Sorted(maps.Keys(stakes)) {
		otherName := q.Name != "" && name != q.Name
		if name < p.after || otherName {
			continue
		}
		take, further := p.named(name, q.Prefix)
		if take {
			out.Locks = append(out.Locks, sized(p, s.lockWith(v, name, stakes[name])))
		}
		if !further {
			break
		}
	}
	out.Page = p.head()
	return out
}

// stakesOf returns a session's stakes by the name of the lock.
func (v view) stakesOf(session string) map[string]stake {
	stakes := map[string]stake{}
	v.Holdings(session, func(g fsm.Grant) bool {
		own := stakes[g.Name]
		own.grants = appendShown(own.grants, g)
		stakes[g.Name] = own
		return true
	})
	v.Waits(session, func(t fsm.Ticket) bool {
		for _, w := range t.Acquire.Wants {
			own := stakes[w.Name]
			own.tickets = appendShown(own.tickets, t)
			stakes[w.Name] = own
		}
		return true
	})
	return stakes
}

func appendShown[T any](shown []T, next T) []T {
	if len(shown) == api.QueueShownMax {
		return shown
	}
	return append(shown, next)
}

// lockWith returns a lock whose lists show only one stake.
func (s *Server) lockWith(v view, name string, own stake) api.Lock {
	out := s.lockOf(v, name)
	out.Holders = nil
	for _, g := range own.grants {
		out.Holders = append(out.Holders, s.holderOf(v, g))
	}
	out.Queue = nil
	for _, t := range own.tickets {
		out.Queue = append(out.Queue, waitOf(v, name, t))
	}
	return out
}
