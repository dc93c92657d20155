package fsm

import "fmt"

// State is the replicated state: three domains on one kernel. The zero value is not usable; see New.
type State struct {
	*kernel
	*locks
	*services
	*cachesync
}

// New returns the empty state before the first log entry.
func New() *State {
	k := newKernel()
	s := &State{kernel: k, locks: newLocks(k), services: newServices(k), cachesync: newCachesync(k)}
	s.onSignOfLife = s.sawSignOfLife
	s.onSessionEnd = s.sessionEnded
	s.countTables()
	return s
}

// Clone returns a copy for reading. It takes bounded time: see pendingMax. Call it only where Apply may be called; the
// copy may be read by any goroutine. It has tables but no indexes or timers, so it serves WriteSnapshot and Digest, and
// cannot apply entries.
func (s *State) Clone() *State {
	c := New()
	c.counters = s.counters
	for i, t := range s.tables {
		c.tables[i].take(t)
	}
	return c
}

// Apply applies a log entry of the given Raft term. It returns one result for each op, and the changed rows, which are
// valid until the next Apply.
func (s *State) Apply(term uint64, e Entry) ([]Result, []Change) {
	s.entryTerm = term
	s.changes = s.changes[:0]
	s.counters.Now = max(s.counters.Now, e.Now)
	results := make([]Result, len(e.Ops))
	s.fireTimers()
	for i := 0; i < len(e.Ops); {
		end := i + e.Ops[i].Joined()
		s.caller = e.Ops[i].By
		if r := s.admit(s.caller); r.Refused() {
			fill(results[i:end], r)
		} else if e.Ops[i].Key == nil {
			results[i] = s.step(func() Result { return s.run(e.Ops[i].Command) })
			s.fireTimers()
		} else {
			s.applyKeyed(e.Ops[i:end], results[i:end])
		}
		i = end
	}
	s.caller = Caller{}
	for _, t := range s.touched {
		s.modified.set(t.table, t.revision)
	}
	s.touched = s.touched[:0]
	return results, s.changes
}

// applyKeyed applies the ops of one request and stores their results together, under the key of the first op. Each op
// is a change of its own.
func (s *State) applyKeyed(ops []Op, results []Result) {
	key := ops[0].Key
	row, client := key.row(s.caller)
	if s.replay(key, row, results) {
		return
	}
	last, bytes, refused := len(ops)-1, 0, false
	for i, op := range ops {
		results[i] = s.step(func() Result {
			if i == 0 {
				if r := s.acknowledge(key, client); r.Refused() {
					refused = true
					return r
				}
			}
			r := s.runJoined(op.Command, bytes)
			if i == last {
				r.Index = s.nextRevision()
				results[i] = r
				s.store(key, row, client, results)
			}
			return r
		})
		if refused {
			fill(results, results[0])
			return
		}
		if last > 0 {
			bytes += results[i].size()
		}
		s.fireTimers()
	}
}

// runJoined applies a command unless the results before it already fill the row in which the request's results are
// stored.
func (s *State) runJoined(c Command, bytes int) Result {
	if bytes >= joinedBytesMax {
		return refuse(CodeNotApplied, "the results of the request are too large: send its other operations in another request")
	}
	return s.run(c)
}

// run applies a command to its domain and adds its audit entry.
func (s *State) run(c Command) Result {
	if of, ok := c.(ofSession); ok && !s.mayActFor(of.actsFor()) {
		return refuse(CodeSessionNotFound, "the session belongs to another access token")
	}
	before := len(s.changes)
	s.noted = false
	r := s.dispatch(c)
	if !r.Refused() && len(s.changes) > before {
		s.note(c)
	}
	return r
}

func (s *State) dispatch(c Command) Result {
	switch c := c.(type) {
	case commandOf[*kernel]:
		return c.apply(s.kernel)
	case commandOf[*locks]:
		return c.apply(s.locks)
	case commandOf[*services]:
		return c.apply(s.services)
	case commandOf[*cachesync]:
		return c.apply(s.cachesync)
	case commandOf[*State]:
		return c.apply(s)
	}
	panic(fmt.Sprintf("fsm: nothing applies %T", c))
}

func (s *State) fireTimers() {
	for {
		t, ok := s.dueTimer()
		if !ok {
			return
		}
		s.step(func() Result { s.fire(t); return Result{} })
	}
}

// fire acts only on a row whose deadline is exactly the timer's. It must not compare the row's deadline with the clock:
// if time jumps past both an obsolete timer and the valid one, a replica with the obsolete timer would act earlier in
// the order than a replica that has restored a snapshot.
func (s *State) fire(t timer) {
	switch t.what {
	case timerTicket, timerKept:
		s.ticketDue(t.id, t.due)
	case timerStored:
		s.storedDue(t.id, t.due)
	case timerAcked:
		s.ackedDue(t.key, t.due)
	case timerLeaving:
		s.leavingDue(t.key, t.due)
	case timerInstance:
		s.instanceDue(t.key, t.due)
	case timerDelay:
		s.delayDue(t.key, t.due)
	case timerRevoke:
		s.revocationDue(t.key, t.id, t.due)
	case timerAvailable:
		s.availableDue(t.key, t.due)
	case timerOverBudget:
		s.overBudgetDue(t.key, t.due)
	case timerAwaited:
		s.holdDue(t.key, t.due)
	case timerForce:
		s.forceDue(t.key, t.due)
	case timerObserve:
		s.observed(t.id, t.due)
	case timerRollout:
		s.rolloutOverdue(t.id, t.due)
	case timerCleanup:
		s.cleanupDue(t.id, t.due)
	}
}

// sessionEnded releases what a session held, and then ends its instance.
func (s *State) sessionEnded(v Session, how sessionEnd) {
	freed := s.freeHoldings(v.ID, how)
	if v.Instance != "" {
		s.hurryPrepared(v.Instance)
		s.instanceSessionEnded(v, how, freed)
	}
}

// StateBytesMax is the size from which on the state refuses ops that make it larger; see Op.Adds. The others can still
// make it grow a little, which is bounded by the limits of the tables and fits into the size limit of a backup.
const StateBytesMax = 512 << 20

// Size returns the approximate size of the state's snapshot, including the grants that waiting tickets can become.
// Recently changed rows are missing: a few thousand small ones and a few large ones per table. Replicas may differ in
// it, so no command may depend on it. Constant time.
func (s *State) Size() int { return s.bytes + s.promised }
