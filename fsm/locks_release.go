package fsm

import (
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// HeldLock identifies a grant by name and token.
type HeldLock struct {
	Name  string `cbor:"1,keyasint"`
	Token uint64 `cbor:"2,keyasint"`
}

func (l *locks) heldBy(session, name string, token uint64) (Grant, bool) {
	g, ok := l.grants.get(grantKey(name, token))
	return g, ok && g.Session == session
}

func notHolder(names ...string) Result {
	r := refuse(CodeNotHolder, "this session does not hold the lock with this token")
	r.Lock = &LockResult{Names: names}
	return r
}

// ReleaseLock releases grants, all or none. The token ensures that the caller does not release a later grant of the
// same name.
type ReleaseLock struct {
	Session string     `cbor:"1,keyasint"`
	Locks   []HeldLock `cbor:"2,keyasint"`

	// Unused means that the holder has done no work, so that no least hold remains. It has no effect on a reentrant grant,
	// which another caller of the same owner may have used.
	Unused bool `cbor:"3,keyasint,omitempty" json:",omitempty"`
}

func (ReleaseLock) kind() Kind { return kindReleaseLock }

func (c ReleaseLock) apply(l *locks) Result {
	if refused := l.checkHeld(c.Session, c.Locks); refused.Refused() {
		return refused
	}
	out := granting(len(c.Locks))
	names := make([]string, 0, 4) // on the stack unless there are more
	for _, held := range c.Locks {
		freed, left := c.release(l, held)
		names = append(names, freed...)
		out.Grants = append(out.Grants, GrantedTo{Name: held.Name, Token: held.Token, Count: left})
	}
	l.serve(names...)
	return Result{Lock: out}
}

func (c ReleaseLock) release(l *locks, held HeldLock) (names []string, left uint64) {
	if c.Unused {
		if g, ok := l.Grant(held.Name, held.Token); ok && g.Count == 0 {
			return l.freeGrant(g), 0
		}
	}
	return l.giveBack(held.Name, held.Token)
}

// checkHeld refuses a list of grants unless it is valid and the session holds all of them.
func (l *locks) checkHeld(session string, grants []HeldLock) Result {
	if len(grants) == 0 || len(grants) > WantsMax {
		return refuse(CodeInvalid, "number of names out of bounds")
	}
	var missing []string
	for i, held := range grants {
		if slices.Contains(grants[:i], held) {
			return refuse(CodeInvalid, "a grant appears twice")
		}
		if _, ok := l.heldBy(session, held.Name, held.Token); !ok {
			missing = append(missing, held.Name)
		}
	}
	if len(missing) > 0 {
		return notHolder(missing...)
	}
	return Result{}
}

// giveBack lowers the count of a reentrant grant, or removes the grant. The caller must then serve the returned names.
// left is the remaining count.
func (l *locks) giveBack(name string, token uint64) (names []string, left uint64) {
	g, ok := l.Grant(name, token)
	switch {
	case !ok:
		return nil, 0
	case g.Count <= 1:
		l.holdOn(g)
		return l.freeGrant(g), 0
	}
	g.Count, g.Index = g.Count-1, l.nextRevision()
	l.putGrant(g)
	return nil, g.Count
}

// free removes a grant if it exists; see freeGrant.
func (l *locks) free(name string, token uint64) (names []string) {
	g, ok := l.Grant(name, token)
	if !ok {
		return nil
	}
	return l.freeGrant(g)
}

// freeGrant removes a grant. If it was granted to a waiter that has not claimed it, all grants of that wait are
// removed, because nobody would release them. The caller must then serve the returned names.
func (l *locks) freeGrant(g Grant) (names []string) {
	l.removeGrant(g)
	names = []string{g.Name}
	t, ok := l.tickets.get(g.Ticket)
	if !ok || t.State != TicketGranted {
		return names
	}
	if !t.Claimed {
		return append(names, l.endTicket(t, TicketReleased)...)
	}
	if len(l.grantedTo(t)) == 0 {
		l.moveTicket(t, TicketReleased, l.counters.Now+ticketKeepMs)
	}
	return names
}

// freeHoldings ends the waits of an ended session and removes its grants. Each lock is granted to its next waiter at
// once. It returns the number of removed grants.
func (l *locks) freeHoldings(session string, how sessionEnd) (freed int) {
	var names []string
	for _, p := range l.waits.all(session) {
		t, _ := l.tickets.get(p.num)
		names = append(names, l.endTicket(t, TicketSessionGone)...)
	}
	held := l.holdings.all(session)
	for _, p := range held {
		if g, there := l.Grant(p.name, p.num); there {
			l.holdOn(g)
			if how != sessionClosed {
				l.delay(g)
			}
		}
		names = append(names, l.free(p.name, p.num)...)
	}
	l.serve(names...)
	return len(held)
}

// DowngradeLock makes an exclusive grant shared. Shared waits at the head of the queue are granted in the same entry.
type DowngradeLock struct {
	Session string `cbor:"1,keyasint"`
	Name    string `cbor:"2,keyasint"`
	Token   uint64 `cbor:"3,keyasint"`
}

func (DowngradeLock) kind() Kind { return kindDowngradeLock }

func (c DowngradeLock) apply(l *locks) Result {
	g, ok := l.heldBy(c.Session, c.Name, c.Token)
	switch {
	case !ok:
		return notHolder(c.Name)
	case g.Mode == Permits:
		return refuse(CodeInvalid, "permits cannot be downgraded")
	case g.Mode == Exclusive:
		g.Mode, g.Index = Shared, l.nextRevision()
		l.putGrant(g)
		l.grantWaiting([]string{g.Name}, []party{g.party()})
	}
	return Result{Lock: &LockResult{Grants: []GrantedTo{g.granted()}}}
}

// SetLockValue changes the value that is shown with a grant, such as the address of an elected leader.
type SetLockValue struct {
	Session string `cbor:"1,keyasint"`
	Name    string `cbor:"2,keyasint"`
	Token   uint64 `cbor:"3,keyasint"`
	Value   string `cbor:"4,keyasint,omitempty"`
}

func (SetLockValue) kind() Kind { return kindSetLockValue }

func (c SetLockValue) apply(l *locks) Result {
	if len(c.Value) > ValueBytesMax {
		return refuse(CodeInvalid, "value out of bounds")
	}
	g, ok := l.heldBy(c.Session, c.Name, c.Token)
	if !ok {
		return notHolder(c.Name)
	}
	if g.Value != c.Value {
		g.Value, g.Index = c.Value, l.nextRevision()
		l.putGrant(g)
	}
	return Result{Lock: &LockResult{Grants: []GrantedTo{g.granted()}}}
}

// HandOffLock passes a grant on to a waiter: the named session, even if others wait before it, or the first in the
// queue. It skips waits for several names, because the other names may be taken. A reentrant grant is passed on with
// its whole count.
type HandOffLock struct {
	Session string `cbor:"1,keyasint"`
	Name    string `cbor:"2,keyasint"`
	Token   uint64 `cbor:"3,keyasint,omitempty"` // 0 if the session has only one grant
	To      string `cbor:"4,keyasint,omitempty"`
}

func (HandOffLock) kind() Kind { return kindHandOffLock }

func (c HandOffLock) apply(l *locks) Result {
	g, ok := c.grant(l)
	if !ok {
		return notHolder(c.Name)
	}
	t, ok := l.successor(g, c.To)
	if !ok {
		return refuse(CodeNoSuccessor, "no waiter can take the lock: each also waits for other locks, or needs a conflicting mode")
	}
	names := l.free(g.Name, g.Token)
	t = l.grantTicket(t)
	l.grantWaiting(names, []party{t.Acquire.party()})
	return Result{Lock: &LockResult{Ticket: t.ID, Taken: []TakenFrom{{Session: t.Session(), Owner: t.Acquire.Owner, Token: t.Tokens[0]}}}}
}

func (c HandOffLock) grant(l *locks) (found Grant, ok bool) {
	if c.Token != 0 {
		return l.heldBy(c.Session, c.Name, c.Token)
	}
	n := 0
	l.Grants(c.Name, func(g Grant) bool {
		if g.Session == c.Session {
			found, n = g, n+1
		}
		return n < 2
	})
	return found, n == 1
}

// successor returns the first wait that could have the name once g is removed.
func (l *locks) successor(g Grant, session string) (found Ticket, ok bool) {
	u := l.uses[g.Name]
	limit, others := l.lowestLimit(g)
	l.Queue(g.Name, func(t Ticket) bool {
		if session != "" && t.Session() != session {
			return true
		}
		w := t.Acquire.Wants[0]
		room := u.holders == 1 || u.mode == w.Mode && (w.Mode == Shared || w.Mode == Permits && u.permits-g.Permits+w.Permits <= w.Limit && (others == 0 || u.permits-g.Permits+w.Permits <= limit))
		if len(t.Acquire.Wants) == 1 && room && !l.delays.has(g.Name) {
			found, ok = t, true
		}
		return !ok && session != ""
	})
	return found, ok
}

// ForceReleaseLock takes grants away from their holders. It is for operators.
type ForceReleaseLock struct {
	Name   string `cbor:"1,keyasint"`
	Token  uint64 `cbor:"2,keyasint,omitempty"` // 0: all grants of the name
	Reason string `cbor:"3,keyasint"`
	By     string `cbor:"4,keyasint,omitempty"`
	WallMs uint64 `cbor:"5,keyasint,omitempty"` // wall clock of the request, only to be shown

	// EndDelay also ends the name's delay, unless Token is set. Without it, only the least hold of a lock without holders ends.
	EndDelay bool `cbor:"6,keyasint,omitempty" json:",omitempty"`
}

func (ForceReleaseLock) kind() Kind { return kindForceReleaseLock }

func (c ForceReleaseLock) apply(l *locks) Result {
	grants, refused := l.aimed(c.Name, c.Token, c.Reason, c.By)
	isUnheld := refused.Code == CodeNotHolder
	endsDelay := c.Token == 0 && l.delays.has(c.Name) && (c.EndDelay || (isUnheld && l.HeldOn(c.Name)))
	if refused.Refused() && (!isUnheld || !endsDelay) {
		return refused
	}

	details := grantDetails(grants)
	switch {
	case endsDelay && l.HeldOn(c.Name):
		details = append(details, "the rest of its least hold")
	case endsDelay:
		details = append(details, "the rest of its delay")
	}
	l.audit(AuditEntry{WallMs: c.WallMs, Action: "locks.force-release", Subject: c.Name, Reason: c.Reason, By: c.By, Details: details})

	if isUnheld {
		l.endDelay(c.Name)
		return Result{Lock: &LockResult{}}
	}
	l.takeAway(grants)
	if endsDelay {
		l.endDelay(c.Name)
	}
	return Result{Lock: &LockResult{Taken: takenFrom(grants)}}
}

// RevokeLock asks holders to release a lock, and takes it away after WithinMs. Repeating it moves the deadline.
type RevokeLock struct {
	Name     string `cbor:"1,keyasint"`
	Token    uint64 `cbor:"2,keyasint,omitempty"` // 0: all grants of the name
	WithinMs uint64 `cbor:"3,keyasint"`
	Reason   string `cbor:"4,keyasint"`
	By       string `cbor:"5,keyasint,omitempty"`
	WallMs   uint64 `cbor:"6,keyasint,omitempty"`
}

func (RevokeLock) kind() Kind { return kindRevokeLock }

func (c RevokeLock) apply(l *locks) Result {
	if c.WithinMs == 0 || c.WithinMs > RevokeMaxMs {
		return refuse(CodeInvalid, "the time to give the lock back is out of bounds")
	}
	grants, refused := l.aimed(c.Name, c.Token, c.Reason, c.By)
	if refused.Refused() {
		return refused
	}
	l.audit(AuditEntry{WallMs: c.WallMs, Action: "locks.revoke", Subject: c.Name, Reason: c.Reason, By: c.By, Details: grantDetails(grants)})
	for _, g := range grants {
		g.RevokeAt, g.RevokeReason, g.RevokedBy, g.Index = l.counters.Now+c.WithinMs, c.Reason, c.By, l.nextRevision()
		l.putGrant(g)
	}
	return Result{Lock: &LockResult{Taken: takenFrom(grants)}}
}

func (l *locks) revocationDue(name string, token, due uint64) {
	g, ok := l.grants.get(grantKey(name, token))
	if !ok || g.RevokeAt != due {
		return
	}
	l.audit(AuditEntry{Action: "locks.revoked", Subject: name, Reason: g.RevokeReason, By: g.RevokedBy, Details: grantDetails([]Grant{g})})
	l.takeAway([]Grant{g})
}

// aimed returns the grants that an operator's command is about.
func (l *locks) aimed(name string, token uint64, reason, by string) (grants []Grant, refused Result) {
	if reason == "" || len(reason) > ReasonBytesMax || len(by) > NameBytesMax {
		return nil, refuse(CodeInvalid, "a reason is needed, of 256 bytes at most")
	}
	l.Grants(name, func(g Grant) bool {
		if token == 0 || g.Token == token {
			grants = append(grants, g)
		}
		return true
	})
	if len(grants) == 0 {
		r := notHolder(name)
		if r.Detail = "nobody holds the lock"; token != 0 {
			r.Detail += " with this token"
		}
		return nil, r
	}
	return grants, Result{}
}

// takeAway removes grants with their whole count.
func (l *locks) takeAway(grants []Grant) {
	var names []string
	for _, g := range grants {
		names = append(names, l.free(g.Name, g.Token)...)
	}
	l.serve(names...)
}

func takenFrom(grants []Grant) []TakenFrom {
	out := make([]TakenFrom, 0, min(len(grants), TakenShownMax))
	for _, g := range grants[:min(len(grants), TakenShownMax)] {
		out = append(out, TakenFrom{Session: g.Session, Owner: g.Owner, Token: g.Token})
	}
	return out
}

func grantDetails(grants []Grant) []string {
	var out []string
	for _, g := range grants[:min(len(grants), TakenShownMax)] {
		out = append(out, fmt.Sprintf("session %s, owner %s, token %d", g.Session, text.Quote(g.Owner), g.Token))
	}
	return out
}

func ticketDetail(t Ticket) string {
	return fmt.Sprintf("ticket %d of session %s, owner %s", t.ID, t.Session(), text.Quote(t.Acquire.Owner))
}
