package fsm

import "strings"

// AcquireLock requests locks, all or none. If WaitMs is not 0, it waits for them. ClaimMs is how long a grant to a
// waiter may stay unclaimed.
type AcquireLock struct {
	Session   string     `cbor:"1,keyasint"`
	Wants     []LockWant `cbor:"2,keyasint"`
	WaitMs    uint64     `cbor:"3,keyasint,omitempty"`
	ClaimMs   uint64     `cbor:"4,keyasint,omitempty"`
	Owner     string     `cbor:"5,keyasint,omitempty"`
	Reentrant bool       `cbor:"6,keyasint,omitempty"`
	DelayMs   uint64     `cbor:"7,keyasint,omitempty"`
	Value     string     `cbor:"8,keyasint,omitempty"`
	HoldMs    uint64     `cbor:"9,keyasint,omitempty"` // least time from the grant until the next one; for exclusive locks

	Confirm bool `cbor:"10,keyasint,omitempty" json:",omitempty"` // HoldMs and DelayMs take effect only by a ConfirmLock
}

func (AcquireLock) kind() Kind { return kindAcquireLock }

func (c AcquireLock) party() party { return party{c.Session, c.Owner} }

func (c AcquireLock) apply(l *locks) Result {
	if refused := c.check(l); refused.Refused() {
		return refused
	}
	var blocked []string // locks that it would have to wait for
	for _, w := range c.Wants {
		if l.counts(c.party(), w, c.Reentrant) {
			continue
		}
		if l.countsOther(c.party(), w, c.Reentrant) || !l.fits(w) || l.queues.count(w.Name) > 0 {
			blocked = append(blocked, w.Name)
		}
	}
	switch {
	case len(blocked) == 0:
		return l.grantAll(c)
	case c.WaitMs == 0:
		return l.lockHeld("the lock is held, or others wait for it", blocked)
	}
	for _, name := range blocked {
		// If the caller already holds one of the names, it would wait for itself, directly or behind another waiter.
		if l.owns[partyOfLock{name, c.party()}].grants > 0 {
			return l.lockHeld("this owner holds the lock itself and would wait for itself", blocked)
		}
	}
	return l.enqueue(c)
}

// check refuses requests that are never valid, and limits that differ from the holders' limit.
func (c AcquireLock) check(l *locks) Result {
	if len(c.Wants) == 0 || len(c.Wants) > WantsMax || c.WaitMs > WaitMaxMs || c.ClaimMs > WaitMaxMs || c.DelayMs > LockDelayMaxMs ||
		len(c.Owner) > NameBytesMax || strings.Contains(c.Owner, "\x00") || len(c.Value) > ValueBytesMax {
		return refuse(CodeInvalid, "number of names, wait, delay, owner or value out of bounds")
	}
	for i, w := range c.Wants {
		if !w.valid() || strings.Contains(w.Name, "\x00") {
			return refuse(CodeInvalid, "a name, mode, number of permits or limit out of bounds")
		}
		if c.HoldMs > HoldMaxMs || c.HoldMs > 0 && w.Mode != Exclusive {
			return refuse(CodeInvalid, "only exclusive locks can be held at least for a time, of 24 hours at most")
		}
		for _, other := range c.Wants[:i] {
			if other.Name == w.Name {
				return refuse(CodeInvalid, "a name appears twice")
			}
		}
	}
	if !l.sessions.has(c.Session) {
		return refuse(CodeSessionNotFound, "no such session: it expired or was closed")
	}
	for _, w := range c.Wants {
		if l.counts(c.party(), w, c.Reentrant) && l.reentry(c.party(), w).Count >= ReentrancyMax {
			return refuse(CodeReentrancyLimit, "the owner has entered this lock too many times")
		}
	}
	return Result{}
}

func (l *locks) lockHeld(detail string, names []string) Result {
	if l.HeldOn(names[0]) {
		detail = "its last holder asked to hold it at least for a time, which is not over"
	} else if l.delays.has(names[0]) {
		detail = "its last holder was lost a moment ago: nobody gets the lock before its delay is over"
	}
	r := refuse(CodeLockHeld, detail)
	r.Lock = &LockResult{Names: names, Limit: l.uses[names[0]].limit}
	l.Grants(names[0], func(g Grant) bool {
		r.Lock.Holder, r.Lock.Token = g.Session, g.Token
		return false
	})
	return r
}

// grantAll grants every requested lock. All of them must be available.
func (l *locks) grantAll(c AcquireLock) Result {
	if l.grants.len()+l.heldOn+len(c.Wants) > l.capacity.locks {
		return refuse(CodeLocksFull, "the cluster has its maximum of locks")
	}
	if r := l.roomFor(quotaLocks, len(c.Wants), l.capacity.locks); r.Refused() {
		return r
	}
	out := granting(len(c.Wants))
	out.Unconfirmed = c.Confirm
	for _, w := range c.Wants {
		out.Grants = append(out.Grants, l.grant(c, w, 0))
	}
	if c.Reentrant {
		l.grantWaiting(nil, []party{c.party()})
	}
	return Result{Lock: out}
}

func (l *locks) reentry(p party, w LockWant) Grant {
	g, _ := l.grants.get(grantKey(w.Name, l.owns[partyOfLock{w.Name, p}].reentrant))
	return g
}

// grant grants one lock, or raises the count of the reentrant owner's grant.
func (l *locks) grant(c AcquireLock, w LockWant, ticket uint64) GrantedTo {
	var holdUntil uint64
	if c.HoldMs > 0 {
		holdUntil = l.counters.Now + c.HoldMs
	}
	if l.counts(c.party(), w, c.Reentrant) {
		g := l.reentry(c.party(), w)
		g.Count, g.HoldUntil, g.Index = g.Count+1, max(g.HoldUntil, holdUntil), l.nextRevision()
		g.Unconfirmed = g.Unconfirmed && c.Confirm // a caller that does not confirm uses the lock at once
		l.putGrant(g)
		return g.granted()
	}
	g := Grant{Name: w.Name, Session: c.Session, Owner: c.Owner, Mode: w.Mode, Permits: w.Permits, Limit: w.Limit, Token: l.nextToken(),
		GrantedAt: l.counters.Now, Ticket: ticket, DelayMs: c.DelayMs, HoldUntil: holdUntil, Value: c.Value, Index: l.nextRevision(),
		Unconfirmed: c.Confirm}
	if c.Reentrant {
		g.Count = 1
	}
	l.putGrant(g)
	return g.granted()
}
