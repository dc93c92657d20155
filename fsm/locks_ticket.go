package fsm

// TicketState is the state of a wait.
type TicketState uint8

const (
	TicketWaiting     TicketState = iota + 1
	TicketGranted                 // the locks were granted; see Ticket.Claimed
	TicketTimedOut                // timed out waiting for the lock
	TicketCancelled               // canceled by its owner or an operator
	TicketSessionGone             // its session ended while it waited
	TicketUnclaimed               // granted, but not claimed in time
	TicketReleased                // granted; the locks were released or lost since
)

// Ticket is one wait, for one or several names. It is part of the log, so that a lost connection or a new leader does
// not cost the position in the queue. A ticket that has ended or was claimed is kept for a while, to answer retries of
// the acquire.
type Ticket struct {
	ID      uint64      `cbor:"1,keyasint"`
	Acquire AcquireLock `cbor:"2,keyasint"` // the request; its names are no longer waited for once the ticket has ended
	State   TicketState `cbor:"3,keyasint"`
	Until   uint64      `cbor:"4,keyasint"` // cluster time: end of the wait, of the time to claim, or of keeping the ticket, depending on State
	Tokens  []uint64    `cbor:"5,keyasint,omitempty"`
	Claimed bool        `cbor:"6,keyasint,omitempty"`
	Index   uint64      `cbor:"7,keyasint"`

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

// Session returns the id of the session that waits.
func (t Ticket) Session() string { return t.Acquire.Session }

func (l *locks) enqueue(c AcquireLock) Result {
	if l.tickets.len() >= l.capacity.tickets {
		return refuse(CodeTicketsFull, "the cluster has its maximum of tickets")
	}
	if r := l.roomFor(quotaTickets, 1, l.capacity.tickets); r.Refused() {
		return r
	}
	if l.hasShare(quotaKeptTickets, l.capacity.tickets) {
		return refuseShare(quotaKeptTickets)
	}
	if c.Reentrant && l.reentering.count(c.party().group()) >= ReentrantWaitsMax {
		return refuse(CodeTicketsFull, "this owner has too many reentrant waits")
	}
	if c.ClaimMs == 0 {
		c.ClaimMs = ClaimDefaultMs
	}
	t := Ticket{ID: l.nextToken(), Acquire: c, State: TicketWaiting, Until: l.counters.Now + c.WaitMs, Index: l.nextRevision(), Creator: l.creator()}
	l.tickets.set(t.ID, t)
	l.indexTicket(t)
	r := &LockResult{Ticket: t.ID, State: TicketWaiting}
	for _, w := range c.Wants {
		r.Position = max(r.Position, l.queues.count(w.Name))
	}
	return Result{Lock: r}
}

func (l *locks) indexTicket(t Ticket) {
	l.setTimer(t.timer())
	if t.State != TicketWaiting {
		return
	}
	l.promised += t.Acquire.grantBytes()
	l.weigh(t.Creator, t.Acquire.grantBytes())
	l.waits.add(pair{group: t.Session(), num: t.ID})
	l.take(l.tokenOf[t.Session()], quotaTickets, 1)
	l.asking.add(pair{group: t.Acquire.party().group(), num: t.ID})
	if t.Acquire.Reentrant {
		l.reentering.add(pair{group: t.Acquire.party().group(), num: t.ID})
	}
	for _, w := range t.Acquire.Wants {
		l.queues.add(pair{group: w.Name, num: t.ID})
	}
	l.countJoint(t.Acquire.Wants, 1)
}

func (l *locks) unindexTicket(t Ticket) {
	l.dropTimer(t.timer())
	if t.State != TicketWaiting {
		return
	}
	l.promised -= t.Acquire.grantBytes()
	l.weigh(t.Creator, -t.Acquire.grantBytes())
	l.waits.remove(pair{group: t.Session(), num: t.ID})
	l.take(l.tokenOf[t.Session()], quotaTickets, -1)
	l.asking.remove(pair{group: t.Acquire.party().group(), num: t.ID})
	l.reentering.remove(pair{group: t.Acquire.party().group(), num: t.ID})
	for _, w := range t.Acquire.Wants {
		l.queues.remove(pair{group: w.Name, num: t.ID})
	}
	l.countJoint(t.Acquire.Wants, -1)
}

func (l *locks) countJoint(wants []LockWant, change int) {
	if len(wants) == 1 {
		return
	}
	for _, w := range wants {
		if l.joint[w.Name] += change; l.joint[w.Name] == 0 {
			delete(l.joint, w.Name)
		}
	}
}

func (t Ticket) timer() timer {
	what := timerKept
	if t.State == TicketWaiting || t.State == TicketGranted && !t.Claimed {
		what = timerTicket
	}
	return timer{due: t.Until, what: what, id: t.ID}
}

// moveTicket stores a ticket in another state, with the deadline of that state.
func (l *locks) moveTicket(t Ticket, to TicketState, until uint64) {
	old, _ := l.tickets.get(t.ID)
	l.unindexTicket(old)
	t.State, t.Until, t.Index = to, until, l.nextRevision()
	l.tickets.set(t.ID, t)
	l.indexTicket(t)
}

// endTicket ends a wait, or an unclaimed grant. The caller must then serve the returned names, which the ticket may
// have blocked.
func (l *locks) endTicket(t Ticket, as TicketState) (names []string) {
	waiting := t.State == TicketWaiting
	l.moveTicket(t, as, l.counters.Now+ticketKeepMs)
	for i, w := range t.Acquire.Wants {
		names = append(names, w.Name)
		if waiting {
			continue
		}
		l.giveBack(w.Name, t.Tokens[i])
	}
	return names
}

// serve grants whatever became available through a change of the names.
func (l *locks) serve(names ...string) { l.grantWaiting(names, nil) }

// grantWaiting grants waits until no more can be granted. Candidates are the heads of the names' queues, and the
// reentrant waits of parties that have received a grant of the same name. Each grant adds new candidates.
func (l *locks) grantWaiting(names []string, parties []party) {
	for len(names)+len(parties) > 0 {
		var candidates []pair
		if n := len(parties); n > 0 {
			candidates, parties = l.reentering.all(parties[n-1].group()), parties[:n-1]
		} else {
			if head, waiting := l.queues.first(names[0]); waiting {
				candidates = append(candidates, head)
			}
			names = names[1:]
		}
		for _, c := range candidates {
			t, _ := l.tickets.get(c.num)
			if t.State != TicketWaiting || !l.grantable(t) {
				continue
			}
			t = l.grantTicket(t)
			for _, w := range t.Acquire.Wants {
				names = append(names, w.Name)
			}
			if t.Acquire.Reentrant {
				parties = append(parties, t.Acquire.party())
			}
		}
	}
}

func (l *locks) grantTicket(t Ticket) Ticket {
	t.Tokens = make([]uint64, 0, len(t.Acquire.Wants))
	for _, w := range t.Acquire.Wants {
		t.Tokens = append(t.Tokens, l.grant(t.Acquire, w, t.ID).Token)
	}
	l.moveTicket(t, TicketGranted, l.counters.Now+t.Acquire.ClaimMs)
	return t
}

// grantable reports whether the ticket is first in all its queues and compatible with the present holders, or raises
// the count of a grant that its party has.
func (l *locks) grantable(t Ticket) bool {
	for _, w := range t.Acquire.Wants {
		if l.counts(t.Acquire.party(), w, t.Acquire.Reentrant) {
			continue
		}
		if l.countsOther(t.Acquire.party(), w, t.Acquire.Reentrant) {
			return false
		}
		if first, _ := l.queues.first(w.Name); first.num != t.ID || !l.fits(w) {
			return false
		}
	}
	return true
}

// ticketDue handles the deadline of a ticket.
func (l *locks) ticketDue(id, due uint64) {
	t, ok := l.tickets.get(id)
	if !ok || t.Until != due {
		return
	}
	switch {
	case t.State == TicketWaiting:
		l.serve(l.endTicket(t, TicketTimedOut)...)
	case t.State == TicketGranted && !t.Claimed:
		l.serve(l.endTicket(t, TicketUnclaimed)...)
	default:
		l.tickets.delete(id)
	}
}

// CancelTicket ends a wait. An unclaimed grant is released; a claimed one must be released by its owner. If there is a
// reason, an operator canceled it, which is audited.
type CancelTicket struct {
	ID     uint64 `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint,omitempty"`
	WallMs uint64 `cbor:"3,keyasint,omitempty"`
}

func (CancelTicket) kind() Kind { return kindCancelTicket }

func (c CancelTicket) apply(l *locks) Result {
	if len(c.Reason) > ReasonBytesMax {
		return refuse(CodeInvalid, "reason out of bounds")
	}
	t, ok := l.tickets.get(c.ID)
	if !ok {
		return refuse(CodeTicketNotFound, "there is no such ticket: it ended long ago, or never existed")
	}
	if t.State != TicketWaiting && (t.State != TicketGranted || t.Claimed) {
		r := refuse(CodeTicketEnded, "the wait has ended")
		r.Lock = &LockResult{Ticket: t.ID, State: t.State}
		return r
	}
	names := l.endTicket(t, TicketCancelled)
	if c.Reason != "" {
		l.audit(AuditEntry{WallMs: c.WallMs, Action: "locks.cancel", Subject: t.Acquire.Wants[0].Name, Reason: c.Reason, Details: []string{ticketDetail(t)}})
	}
	l.serve(names...)
	return Result{Lock: &LockResult{Ticket: t.ID, State: TicketCancelled}}
}

// ClaimTicket records that the owner of a wait is informed of its grant, so that the grant no longer lapses. It is
// logged before the owner is informed. Otherwise the grant could lapse after a change of leader, although its owner
// knows of it.
type ClaimTicket struct {
	ID uint64 `cbor:"1,keyasint"`
}

func (ClaimTicket) kind() Kind { return kindClaimTicket }

func (c ClaimTicket) apply(l *locks) Result {
	t, ok := l.tickets.get(c.ID)
	if !ok {
		return refuse(CodeTicketNotFound, "there is no such ticket: it ended long ago, or never existed")
	}
	if t.State != TicketGranted {
		r := refuse(CodeTicketEnded, "the wait has ended")
		r.Lock = &LockResult{Ticket: t.ID, State: t.State}
		return r
	}
	if !t.Claimed {
		t.Claimed = true
		l.moveTicket(t, TicketGranted, l.counters.Now+ticketKeepMs)
	}
	return Result{Lock: &LockResult{Ticket: t.ID, State: TicketGranted, Grants: l.grantedTo(t)}}
}

// grantedTo returns what a ticket was granted and still holds.
func (l *locks) grantedTo(t Ticket) []GrantedTo {
	var out []GrantedTo
	for i, w := range t.Acquire.Wants {
		if g, ok := l.grants.get(grantKey(w.Name, t.Tokens[i])); ok {
			out = append(out, g.granted())
		}
	}
	return out
}

// Ticket returns a wait by id.
func (l *locks) Ticket(id uint64) (Ticket, bool) { return l.tickets.get(id) }

// Granted returns what a granted ticket still holds.
func (l *locks) Granted(t Ticket) []GrantedTo {
	if t.State != TicketGranted {
		return nil
	}
	return l.grantedTo(t)
}

// Queue visits the waits for a name, first in line first.
func (l *locks) Queue(name string, visit func(Ticket) bool) {
	l.queues.each(name, func(p pair) bool {
		t, _ := l.tickets.get(p.num)
		return visit(t)
	})
}

// Waits visits the tickets with which a session waits, the oldest first.
func (l *locks) Waits(session string, visit func(Ticket) bool) {
	l.waits.each(session, func(p pair) bool {
		t, _ := l.tickets.get(p.num)
		return visit(t)
	})
}

// Waiting returns the number of waits for a name. Constant time.
func (l *locks) Waiting(name string) int { return l.queues.count(name) }

// WaitsOf returns the number of waits of a session. Constant time.
func (l *locks) WaitsOf(session string) int { return l.waits.count(session) }

// Position returns the position of a waiting ticket in the longest of its queues, from 1. It returns 0 if the ticket
// does not wait.
func (l *locks) Position(id uint64) int {
	t, ok := l.tickets.get(id)
	if !ok || t.State != TicketWaiting {
		return 0
	}
	place := 0
	for _, w := range t.Acquire.Wants {
		place = max(place, l.queues.rank(pair{group: w.Name, num: id}))
	}
	return place
}

// grantBytes returns the approximate size of the grants that a wait can become. Each repeats the session, the owner and
// the value.
func (c AcquireLock) grantBytes() int {
	const numbers = 64
	n := len(c.Wants) * (len(c.Session) + len(c.Owner) + len(c.Value) + numbers)
	for _, w := range c.Wants {
		n += 2 * len(w.Name) // in the key and in the row
	}
	return n
}
