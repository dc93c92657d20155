package httpapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// stake has the tokens of one session's grants of a lock, and its tickets, oldest first, and at most api.QueueShownMax of each.
type stake struct {
	tokens, tickets []uint64
}

// listLocksOfSession lists the locks that a session holds or waits for, each with only its grants and waits. Its cost
// does not depend on the number of other locks.
func (s *Server) listLocksOfSession(v view, q *lockListing, p *page) api.Locks {
	stakes := v.firstStakes(q, p)
	out := api.Locks{Locks: []api.Lock{}}
	for _, name := range slices.Sorted(maps.Keys(stakes)) {
		if take, _ := p.row(name, true); !take {
			break
		}
		out.Locks = append(out.Locks, sized(p, s.lockWith(v, name, stakes[name])))
	}
	out.Page = p.head()
	return out
}

// firstStakes returns a session's stakes by the name of the lock: those of the page, and at least one more if there is any.
// The state orders a session's locks by age. So this may pass over all their names, and keeps only the lowest so far.
func (v view) firstStakes(q *lockListing, p *page) map[string]stake {
	stakes := map[string]stake{}
	last := "" // higher names cannot be on the page; empty while any can
	admits := func(name string) bool {
		isBeyond := last != "" && name > last
		if isBeyond || name <= p.after {
			return false
		}
		isOther := q.Name != "" && name != q.Name
		if isOther || !strings.HasPrefix(name, q.Prefix) || !p.sees(name) {
			return false
		}

		if len(stakes) > 2*p.limit {
			last = slices.Sorted(maps.Keys(stakes))[p.limit]
			maps.DeleteFunc(stakes, func(kept string, _ stake) bool { return kept > last })
			return name <= last
		}
		return true
	}
	addGrant := func(name string, token uint64) {
		if admits(name) {
			own := stakes[name]
			own.tokens = appendShown(own.tokens, token)
			stakes[name] = own
		}
	}

	// Among all locks in the order of their names, a session that holds many of them soon fills the page.
	isFound := v.HeldInOrder(q.Session, max(p.after, q.Prefix), func(name string, token uint64) bool {
		addGrant(name, token)
		return len(stakes) <= p.limit
	})
	if !isFound {
		clear(stakes)
		v.HeldNames(q.Session, addGrant)
	}

	v.Waits(q.Session, func(t fsm.Ticket) bool {
		for _, w := range t.Acquire.Wants {
			if admits(w.Name) {
				own := stakes[w.Name]
				own.tickets = appendShown(own.tickets, t.ID)
				stakes[w.Name] = own
			}
		}
		return true
	})
	return stakes
}

func appendShown(shown []uint64, next uint64) []uint64 {
	if len(shown) == api.QueueShownMax {
		return shown
	}
	return append(shown, next)
}

// lockWith returns a lock whose lists show only one stake.
func (s *Server) lockWith(v view, name string, own stake) api.Lock {
	out := s.lockOf(v, name)
	out.Holders = nil
	for _, token := range own.tokens {
		g, _ := v.Grant(name, token)
		out.Holders = append(out.Holders, s.holderOf(v, g))
	}
	out.Queue = nil
	for _, id := range own.tickets {
		t, _ := v.Ticket(id)
		out.Queue = append(out.Queue, waitOf(v, name, t))
	}
	return out
}
