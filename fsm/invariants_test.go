package fsm

import (
	"fmt"
	"maps"
	"testing"
)

// check verifies the invariants of doc.go that hold between entries. It reads the whole state, so only tests use it.
func (s *State) check() error {
	for _, c := range []func(*State) error{checkLocks, checkTickets, checkInstances, checkServices, checkRollouts, checkCleanups, checkOutbox, checkNeeds, checkStored} {
		if err := c(s); err != nil {
			return err
		}
	}
	if s.counters.Revision%derivedEvery != 0 {
		return nil
	}
	if err := checkWhy(s); err != nil {
		return err
	}
	return checkDerived(s)
}

// checkNeeds checks the invariants of [Need] and [Miss] that one state can show.
func checkNeeds(s *State) (err error) {
	s.Needs(func(n Need) bool {
		hasOldFlags := n.oldNeedFlags != oldNeedFlags{} || n.FillOptions.RowsOnly || n.FillOptions.Unchecked
		switch {
		case n.Damage() == 0 || n.Cause == "":
			err = fmt.Errorf("N1: the need of %q has no damage or no cause: %+v", n.Mapping, n)
		case n.Joined != 0 && (hasOldFlags || !s.JoinsCauses()):
			err = fmt.Errorf("N5: the need of %q mixes both rules: %+v", n.Mapping, n)
		}
		return err == nil
	})
	s.Mappings("", func(m Mapping) bool {
		if m.Miss != nil && (m.Miss.Damage() == 0 || m.Miss.Recent&^m.Miss.Joined != 0) {
			err = fmt.Errorf("the miss of %q has no damage, or more recent damage than any: %+v", m.Name, *m.Miss)
		}
		return err == nil
	})
	return err
}

// derivedEvery is the number of revisions from one call of checkDerived, which rebuilds all indexes, to the next.
const derivedEvery = 8

// checkLocks checks every name: its holders must be compatible, and each waiter must have a reason to wait.
func checkLocks(s *State) error {
	var err error
	s.LockNames("", func(name string) bool {
		err = checkLock(s, name)
		return err == nil
	})
	return err
}

func checkLock(s *State, name string) error {
	var mode LockMode
	var permits, limit, last uint64
	holders := 0
	var err error
	s.Grants(name, func(g Grant) bool {
		holders++
		switch {
		case !s.sessions.has(g.Session):
			err = fmt.Errorf("I4: %q is held by session %q, which does not exist", name, g.Session)
		case g.Token > s.counters.Token || g.Token <= last:
			err = fmt.Errorf("I4: %q has token %d after %d, the last given is %d", name, g.Token, last, s.counters.Token)
		case holders > 1 && (g.Mode != mode || g.Mode == Exclusive):
			err = fmt.Errorf("I4: %q is held in mode %d beside mode %d", name, g.Mode, mode)
		}
		if holders == 1 || g.Limit < limit {
			limit = g.Limit
		}
		mode, permits, last = g.Mode, permits+g.Permits, g.Token
		if err == nil && mode == Permits && permits > limit {
			err = fmt.Errorf("I4: %q has %d permits of %d taken", name, permits, limit)
		}
		return err == nil
	})
	if head, waiting := s.queues.first(name); err == nil && waiting {
		if t, _ := s.tickets.get(head.num); s.grantable(t) {
			err = fmt.Errorf("I5: ticket %d waits for %q and could have all that it wants", t.ID, name)
		}
	}
	return err
}

func checkTickets(s *State) error {
	var err error
	unclaimed := map[string]bool{}
	s.tickets.ascend(0, func(_ uint64, t Ticket) bool {
		switch {
		case t.State == TicketWaiting && !s.sessions.has(t.Session()):
			err = fmt.Errorf("ticket %d waits for a session that is gone", t.ID)
		case t.State == TicketGranted && len(t.Tokens) != len(t.Acquire.Wants):
			err = fmt.Errorf("ticket %d was granted %d of %d names", t.ID, len(t.Tokens), len(t.Acquire.Wants))
		case t.Until == 0:
			err = fmt.Errorf("ticket %d in state %d has no deadline", t.ID, t.State)
		case t.State == TicketGranted && !t.Claimed:
			for i, w := range t.Acquire.Wants {
				unclaimed[grantKey(w.Name, t.Tokens[i])] = true
			}
		}
		return err == nil
	})
	s.grants.ascend("", func(key string, g Grant) bool {
		t, ok := s.tickets.get(g.Ticket)
		// A reentrant owner may have counted the grant up before its wait ended unclaimed or canceled. The rest of the
		// count remains.
		counted := g.Count > 0 && (t.State == TicketUnclaimed || t.State == TicketCancelled)
		if ok && err == nil && !unclaimed[key] && t.State != TicketGranted && !counted {
			err = fmt.Errorf("grant %d of %q belongs to ticket %d in state %d", g.Token, g.Name, t.ID, t.State)
		}
		return err == nil
	})
	return err
}

func checkInstances(s *State) error {
	var err error
	names := map[string]string{}
	s.instances.ascend("", func(id string, v Instance) bool {
		if !v.State.Live() {
			return true
		}
		key := v.Service + "/" + v.Name
		switch {
		case names[key] != "":
			err = fmt.Errorf("%s has two live incarnations: %s and %s", key, names[key], id)
		case !s.sessions.has(v.Session):
			err = fmt.Errorf("instance %s is %s without a session", id, v.State)
		case v.State == InstanceDraining && v.Grant == 0:
			err = fmt.Errorf("I7: instance %s drains without a grant", id)
		}
		names[key] = id
		return err == nil
	})
	return err
}

func checkOutbox(s *State) error {
	var err error
	s.events.ascend("", func(key string, e Event) bool {
		switch {
		case e.Token > s.counters.Token:
			err = fmt.Errorf("I8: event %q has token %d beyond %d", key, e.Token, s.counters.Token)
		case !s.mappings.has(e.Mapping):
			err = fmt.Errorf("event %q of a mapping that is gone", key)
		case s.dead.has(key):
			err = fmt.Errorf("row %q is pending and dead", key)
		}
		return err == nil
	})
	s.fanOuts.ascend("", func(key string, f FanOut) bool {
		if !s.mappings.has(f.Mapping) || f.Since > f.Token || f.Token > s.counters.Token {
			err = fmt.Errorf("nothing will end the fan-out %q: %+v", key, f)
		}
		return err == nil
	})
	s.repeats.ascend("", func(key string, r Repeat) bool {
		if !s.mappings.has(r.Mapping) || r.Step == RepeatLast && !s.events.has(key) {
			err = fmt.Errorf("nothing will end the repeat of %q", key)
		}
		return err == nil
	})
	return err
}

func checkStored(s *State) error {
	if s.stored.len() != s.ages.len() || s.kept > KeysMax {
		return fmt.Errorf("I6: %d results in %d rows, %d ages", s.kept, s.stored.len(), s.ages.len())
	}
	if n := len(s.ages.list); n > 2*s.stored.len()+agesSlack {
		return fmt.Errorf("I6: %d results are listed in %d places", s.stored.len(), n)
	}
	return nil
}

func (a *ages) alive() (alive []age) {
	for _, x := range a.list {
		if x.key != "" {
			alive = append(alive, x)
		}
	}
	return alive
}

// checkDerived compares the indexes with those that a restore would build.
func checkDerived(s *State) error {
	fresh := s.Clone()
	fresh.reindex()
	for _, x := range []struct {
		name       string
		have, want index
	}{
		{"queues", s.queues, fresh.queues}, {"holdings", s.holdings, fresh.holdings}, {"waits", s.waits, fresh.waits},
		{"asking", s.asking, fresh.asking},
		{"heldNames", s.heldNames, fresh.heldNames}, {"drains", s.drains, fresh.drains}, {"due", s.due, fresh.due},
		{"held", s.held, fresh.held}, {"unreaped", s.unreaped, fresh.unreaped},
		{"probes", s.probes, fresh.probes}, {"preparers", s.preparers, fresh.preparers}, {"waiting", s.waiting, fresh.waiting},
	} {
		if have, want := fmt.Sprint(x.have.tree.Items()), fmt.Sprint(x.want.tree.Items()); have != want {
			return fmt.Errorf("index %s is %s, the tables say %s", x.name, have, want)
		}
		if have, want := fmt.Sprint(x.have.counts), fmt.Sprint(x.want.counts); have != want {
			return fmt.Errorf("index %s counts %s, the tables say %s", x.name, have, want)
		}
	}
	for _, x := range []struct {
		name       string
		have, want any
	}{{"uses", s.uses, fresh.uses}, {"owns", s.owns, fresh.owns}, {"holding", s.holding, fresh.holding}, {"joint", s.joint, fresh.joint}, {"revoked", s.revoked, fresh.revoked},
		{"named", s.named, fresh.named}, {"shares", s.shares, fresh.shares}, {"bytesOf", s.bytesOf, fresh.bytesOf}, {"tokenOf", s.tokenOf, fresh.tokenOf},
		{"members", s.members, fresh.members}, {"ended", s.ended, fresh.ended}, // the addresses of their rows
		{"occupied", s.occupied, fresh.occupied}, {"working", s.working, fresh.working},
		{"reserved", s.reserved, fresh.reserved}, {"reservedOf", s.reservedOf, fresh.reservedOf}, {"announced", s.announced, fresh.announced},
		{"batchBytes", s.batchBytes, fresh.batchBytes}, {"batchedRows", s.batchedRows, fresh.batchedRows},
		{"repeatSlots", s.repeatSlots, fresh.repeatSlots}, {"outstanding", s.outstanding, fresh.outstanding}, {"kept", s.kept, fresh.kept}, {"ages", s.ages.alive(), fresh.ages.alive()}} {
		if have, want := fmt.Sprint(x.have), fmt.Sprint(x.want); have != want {
			return fmt.Errorf("%s is %s, the tables say %s", x.name, have, want)
		}
	}
	// A timer may remain from a deadline that was moved, but no timer may be missing.
	for _, x := range []struct{ have, want timers }{{s.timers, fresh.timers}, {s.urgent, fresh.urgent}} {
		for _, t := range x.want.tree.Items() {
			if _, ok := x.have.tree.Get(t); !ok && t.what != timerAcked && t.what != timerStored { // these may be set to an earlier time, and are then set again
				return fmt.Errorf("timer %+v is missing", t)
			}
		}
	}
	if s.slots != fresh.slots || !maps.Equal(s.slotsOf, fresh.slotsOf) {
		return fmt.Errorf("the slots of the outbox are counted as %v, and there are %v", s.slotsOf, fresh.slotsOf)
	}
	for name, want := range fresh.pending {
		if s.pending[name] != want {
			return fmt.Errorf("mapping %s has %d pending events counted, %d there", name, s.pending[name], want)
		}
	}
	return nil
}

// apply applies one entry, and fails the test if an invariant does not hold after it.
func apply(t testing.TB, s *State, term uint64, e Entry) []Result {
	t.Helper()
	decoded, err := DecodeEntry(EncodeEntry(e))
	if err != nil {
		t.Fatalf("decode: %v", err)
	}
	results, _ := s.Apply(term, decoded)
	if err := s.check(); err != nil {
		t.Fatalf("after %+v: %v", e, err)
	}
	return results
}
