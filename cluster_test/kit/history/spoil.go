package history

import "slices"

// Spoiled is a history that was falsified in one way, which Lie describes.
type Spoiled struct {
	Lie     string
	History History
}

// The ways in which Spoil can falsify a history.
const (
	lieTokensFall   = "the tokens of two grants, one after the other, are exchanged"
	lieTwoHolders   = "a refusal, while another held the lock, is a grant"
	lieQueueBarged  = "the tokens of two waits, one behind the other, are exchanged"
	lieExpiredEarly = "a session that had expired was renewed later than it was found gone"
)

// Lies lists all of them.
var Lies = []string{lieTokensFall, lieTwoHolders, lieQueueBarged, lieExpiredEarly}

// Spoil returns falsified copies of a history: one for each way that the history allows. No order of operations
// explains such a copy, so a checker that accepts one does not work.
func Spoil(h History) (out []Spoiled) {
	for i, tell := range []func(*History) bool{tokensFall, twoHolders, queueBarged, expiredEarly} {
		if wrong := h.clone(); tell(&wrong) {
			out = append(out, Spoiled{Lie: Lies[i], History: wrong})
		}
	}
	return out
}

func (h History) clone() History {
	out := History{Ops: slices.Clone(h.Ops), EarliestEnd: map[string]int64{}}
	for session, at := range h.EarliestEnd {
		out.EarliestEnd[session] = at
	}
	for i := range out.Ops {
		o := &out.Ops[i]
		o.Got, o.Grants, o.Sight = slices.Clone(o.Got), slices.Clone(o.Grants), slices.Clone(o.Sight)
		for j := range o.Sight {
			o.Sight[j].Holders = slices.Clone(o.Sight[j].Holders)
		}
	}
	return out
}

// tokens visits every token in a history.
func (h *History) tokens(visit func(token *uint64)) {
	for i := range h.Ops {
		o := &h.Ops[i]
		for j := range o.Got {
			visit(&o.Got[j].Token)
		}
		for j := range o.Grants {
			visit(&o.Grants[j].Token)
		}
		for _, l := range o.Sight {
			for j := range l.Holders {
				visit(&l.Holders[j].Token)
			}
		}
		visit(&o.Heir.Token)
	}
}

func (h *History) exchange(a, b uint64) {
	h.tokens(func(token *uint64) {
		switch *token {
		case a:
			*token = b
		case b:
			*token = a
		}
	})
}

// alone reports whether an operation acquires one exclusive lock that is not reentrant.
func (o *Op) alone() bool {
	return o.Kind == Acquire && len(o.Wants) == 1 && o.Wants[0].Mode == Exclusive && !o.Counts
}

func tokensFall(h *History) bool {
	for i := range h.Ops {
		for j := range h.Ops {
			a, b := &h.Ops[i], &h.Ops[j]
			if a.alone() && b.alone() && a.Outcome == Granted && b.Outcome == Granted && a.Return < b.Call && a.Wants[0] == b.Wants[0] {
				h.exchange(a.Got[0].Token, b.Got[0].Token)
				return true
			}
		}
	}
	return false
}

// twoHolders turns a refusal into a grant. The lock must certainly have been held during the whole refusal: its holder
// had received it before, and could not lose it meanwhile.
func twoHolders(h *History) bool {
	for i := range h.Ops {
		for j := range h.Ops {
			holder, other := &h.Ops[i], &h.Ops[j]
			if len(holder.Got) != 1 || !other.alone() || other.Outcome != Held || other.Session == holder.Session || holder.Return >= other.Call ||
				holder.Got[0].Name != other.Wants[0].Name || !h.exclusive(holder.Got[0].Name) || !h.keeps(holder, other.Return) {
				continue
			}
			token := 2*holder.Got[0].Token + 1
			h.tokens(func(t *uint64) { *t *= 2 }) // so that there is an unused token between two others
			other.Outcome, other.Got, other.Heir = Granted, []Grant{{Name: other.Wants[0].Name, Token: token}}, Holder{}
			return true
		}
	}
	return false
}

// exclusive reports whether each acquire of a name wants only this name, as an exclusive lock.
func (h *History) exclusive(name string) bool {
	return !slices.ContainsFunc(h.Ops, func(o Op) bool { return o.Kind == Acquire && slices.Contains(o.names(), name) && !o.alone() })
}

// keeps reports whether a holder certainly had its lock until a given time: its session could not expire, and it sent
// no request that could end the grant.
func (h *History) keeps(holder *Op, until int64) bool {
	if at, leased := h.EarliestEnd[holder.Session]; leased && at <= until && !h.closedLater(holder.Session, until) {
		return false
	}
	return !slices.ContainsFunc(h.Ops, func(o Op) bool {
		ends := o.Kind == Release || o.Kind == Downgrade || o.Kind == HandOff || o.Kind == Finish || o.Kind == Renew
		return ends && o.Session == holder.Session && o.Call <= until && o.Return >= holder.Return
	})
}

// closedLater reports whether a session was closed after a given time, which means that it had not expired before.
func (h *History) closedLater(session string, after int64) bool {
	return slices.ContainsFunc(h.Ops, func(o Op) bool {
		return o.Kind == Finish && o.Session == session && o.Outcome == Done && o.Call > after
	})
}

func queueBarged(h *History) bool {
	if slices.ContainsFunc(h.Ops, func(o Op) bool { return o.Kind == HandOff }) {
		return false // a hand-off may overtake the queue
	}
	token := map[uint64]uint64{} // by ticket
	for _, o := range h.Ops {
		if o.Kind == Attach && o.Outcome == Granted && o.Ticket != 0 && len(o.Got) == 1 {
			token[o.Ticket] = o.Got[0].Token
		}
	}
	for i := range h.Ops {
		for j := range h.Ops {
			a, b := &h.Ops[i], &h.Ops[j]
			if a.alone() && b.alone() && a.Outcome == Queued && b.Outcome == Queued && a.Wants[0] == b.Wants[0] && a.Return < b.Call &&
				token[a.Told] != 0 && token[b.Told] != 0 {
				h.exchange(token[a.Told], token[b.Told])
				return true
			}
		}
	}
	return false
}

// expiredEarly takes a session that was found to have ended, and pretends that it had been renewed.
func expiredEarly(h *History) bool {
	for i := range h.Ops {
		o := &h.Ops[i]
		if o.Kind == Renew && o.Outcome == Gone && !slices.ContainsFunc(h.Ops, func(f Op) bool { return f.Kind == Finish && f.Session == o.Session }) &&
			h.EarliestEnd[o.Session] > 0 {
			h.EarliestEnd[o.Session] = o.Return + 1
			return true
		}
	}
	return false
}
