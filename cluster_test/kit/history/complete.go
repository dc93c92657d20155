package history

import (
	"errors"
	"fmt"
	"time"
)

// errImpossible means that a correct cluster could not have given these answers.
var errImpossible = errors.New("impossible")

// complete prepares the operations of a history for the search: it finds unknown outcomes in other answers, and adds
// the events without a call.
func complete(h History) ([]*Op, error) {
	c := &completion{byID: map[int]*Op{}, byTicket: map[uint64]*Op{}, byToken: map[uint64]*Op{}, bySession: map[string][]*Op{}}
	for i := range h.Ops {
		o := h.Ops[i]
		if o.Outcome == Unknown && (o.Kind == Attach || o.Kind == Validate || o.Kind == Look || o.Kind == Renew) {
			continue // it can only change whether a grant counts as claimed, and the rules allow both
		}
		if o.Kind == Acquire {
			o.tokens = make([]uint64, len(o.Wants))
		}
		c.ops = append(c.ops, &o)
		c.byID[o.ID] = &o
		if o.Kind == Acquire {
			c.bySession[o.Session] = append(c.bySession[o.Session], &o)
		}
	}
	if err := c.told(); err != nil {
		return nil, err
	}
	if err := c.seen(); err != nil {
		return nil, err
	}
	c.addEnds(h.EarliestEnd)
	c.addTimers()
	return c.ops, nil
}

type completion struct {
	ops      []*Op
	byID     map[int]*Op
	byTicket map[uint64]*Op // acquires
	byToken  map[uint64]*Op

	bySession map[string][]*Op // acquires
}

// told assigns the tickets and tokens that callers received to their acquires.
func (c *completion) told() error {
	for _, o := range c.ops {
		if o.Kind == Acquire && o.Told != 0 {
			if other := c.byTicket[o.Told]; other != nil {
				return fmt.Errorf("%w: ticket %d was given to %v and to %v", errImpossible, o.Told, other, o)
			}
			c.byTicket[o.Told] = o
		}
	}
	for _, o := range c.ops {
		of := o
		if o.Kind == Attach || o.Kind == Cancel {
			if o.Of == 0 {
				if c.byTicket[o.Ticket] == nil {
					return fmt.Errorf("%w: %v, which nobody was given", errImpossible, o)
				}
				o.Of = c.byTicket[o.Ticket].ID
			}
			of = c.byID[o.Of]
		}
		for _, got := range o.Got {
			if err := c.assign(of, got.Name, got.Token); err != nil {
				return err
			}
		}
	}
	return nil
}

// assign stores the token that an acquire got for a name. It returns an error if that contradicts another answer.
func (c *completion) assign(o *Op, name string, token uint64) error {
	for i, w := range o.Wants {
		if w.Name != name {
			continue
		}
		if o.tokens[i] != 0 && o.tokens[i] != token {
			return fmt.Errorf("%w: %v was told tokens %d and %d for %s", errImpossible, o, o.tokens[i], token, name)
		}
		if other := c.byToken[token]; other != nil && other != o && !(o.Counts && other.Counts && o.Session == other.Session && o.Owner == other.Owner) {
			return fmt.Errorf("%w: token %d was given to %v and to %v", errImpossible, token, other, o)
		}
		o.tokens[i] = token
		if c.byToken[token] == nil {
			c.byToken[token] = o
		}
		return nil
	}
	return fmt.Errorf("%w: %v was granted %s, which it did not want", errImpossible, o, name)
}

// seen looks in the answers to other requests for results of acquires that their callers did not receive.
func (c *completion) seen() error {
	for _, o := range c.ops {
		for _, l := range o.Sight {
			for _, h := range l.Holders {
				if err := c.attribute(l.Name, h.Session, h.Token, o); err != nil {
					return err
				}
			}
			for _, w := range l.Queue {
				if err := c.attributeTicket(l.Name, w.Session, w.Ticket, o); err != nil {
					return err
				}
			}
		}
		if o.Heir.Session == "" || len(o.names()) == 0 {
			continue
		}
		name := o.names()[0]
		if o.Kind == HandOff {
			if err := c.attributeTicket(name, o.Heir.Session, o.Told, o); err != nil {
				return err
			}
		}
		if len(o.names()) > 1 {
			continue // the refusal of several names shows one holder, but not which name it holds
		}
		if err := c.attribute(name, o.Heir.Session, o.Heir.Token, o); err != nil {
			return err
		}
	}
	return nil
}

// attribute finds the acquire that got a token, which the answer of another operation shows. If several acquires could
// have got it, attribute changes none of them.
func (c *completion) attribute(name, session string, token uint64, by *Op) error {
	if token == 0 {
		return nil
	}
	if o := c.byToken[token]; o != nil {
		if o.Session == session && o.tokenOf(name) == token {
			return nil
		}
		return fmt.Errorf("%w: %v shows token %d of %s at %s, %v has it", errImpossible, by, token, name, session, o)
	}
	found := c.candidates(name, session, by, func(o *Op) bool {
		return o.tokenOf(name) == 0 && (o.Outcome == Unknown || o.Outcome == Queued)
	})
	switch len(found) {
	case 0:
		return fmt.Errorf("%w: %v shows token %d of %s at %s, which asked for no such thing", errImpossible, by, token, name, session)
	case 1:
		found[0].prove(by)
		return c.assign(found[0], name, token)
	}
	return nil
}

func (c *completion) attributeTicket(name, session string, ticket uint64, by *Op) error {
	if o := c.byTicket[ticket]; o != nil && o.Session == session {
		return nil
	}
	found := c.candidates(name, session, by, func(o *Op) bool {
		return o.Told == 0 && o.Wait > 0 && (o.Outcome == Unknown || o.Outcome == Queued)
	})
	switch len(found) {
	case 0:
		return fmt.Errorf("%w: %v shows ticket %d for %s of %s, which asked for no such thing", errImpossible, by, ticket, name, session)
	case 1:
		found[0].prove(by)
		found[0].Outcome, found[0].Told, c.byTicket[ticket] = Queued, ticket, found[0]
	}
	return nil
}

func (c *completion) candidates(name, session string, by *Op, could func(*Op) bool) (found []*Op) {
	for _, o := range c.bySession[session] {
		if o.tokenOf(name) != noToken && o.Call <= by.Return && could(o) {
			found = append(found, o)
		}
	}
	return found
}

const noToken = ^uint64(0)

// tokenOf returns the token that an acquire got for a name. It returns 0 if the token is unknown, and noToken if the
// acquire does not want the name.
func (o *Op) tokenOf(name string) uint64 {
	for i, w := range o.Wants {
		if w.Name == name && i < len(o.tokens) {
			return o.tokens[i]
		}
	}
	return noToken
}

// prove stores that an operation with an unknown outcome was applied before another operation was answered.
func (o *Op) prove(by *Op) {
	if o.Outcome == Unknown {
		o.proven, o.Return = true, min(o.Return, by.Return)
	}
}

// addEnds adds an expiry for each session, at the earliest time at which it may expire. A session that its client has
// closed did not expire.
func (c *completion) addEnds(earliest map[string]int64) {
	closed := map[string]bool{}
	for _, o := range c.ops {
		closed[o.Session] = closed[o.Session] || o.Kind == Finish && o.Outcome == Done
	}
	for session, at := range earliest {
		if !closed[session] {
			c.add(Op{Kind: Expire, Session: session, Call: at})
		}
	}
}

// grain is the precision of deadlines in the log: whole milliseconds. A wait may therefore end up to one grain before
// its time. A lease may not, because a session ends after its deadline, not when the deadline is reached.
const grain = int64(time.Millisecond)

// addTimers adds a possible timeout and a possible lapse for each wait whose client did not receive a grant.
func (c *completion) addTimers() {
	told := map[int]bool{}
	for _, o := range c.ops {
		told[o.Of] = told[o.Of] || o.Kind == Attach && o.Outcome == Granted
	}
	for _, o := range c.ops {
		if o.Kind != Acquire || o.Wait == 0 || told[o.ID] || o.Outcome != Queued && o.Outcome != Unknown {
			continue
		}
		c.add(Op{Kind: TimeOut, Session: o.Session, Of: o.ID, Call: o.Call + int64(o.Wait) - grain})
		c.add(Op{Kind: Lapse, Session: o.Session, Of: o.ID, Call: o.Call + int64(o.Claim) - grain})
	}
}

func (c *completion) add(o Op) {
	o.ID, o.Client, o.Return = len(c.ops)+ownIDs, -1, Never
	c.ops = append(c.ops, &o)
}

// ownIDs is the lowest id of an added operation. It is above the ids of all recorded operations.
const ownIDs = 1 << 40
