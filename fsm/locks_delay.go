package fsm

// HoldMaxMs is the longest time for which a lock can be held at least.
const HoldMaxMs = 86_400_000

// lockDelay is a time in which nobody gets a lock: after its holder was lost, or for the rest of its least hold.
type lockDelay struct {
	until uint64 // cluster time
	held  bool   // because of a least hold; it then counts as a lock
	token uint64 // the access token for whose share it counts
}

// MarshalCBOR encodes a delay without a hold as a number, which every level reads.
func (d lockDelay) MarshalCBOR() ([]byte, error) {
	if !d.held {
		return encMode.Marshal(d.until)
	}
	return encMode.Marshal([2]uint64{d.until, d.token})
}

// UnmarshalCBOR reads both encodings.
func (d *lockDelay) UnmarshalCBOR(b []byte) error {
	*d = lockDelay{}
	if decMode.Unmarshal(b, &d.until) == nil {
		return nil
	}
	var fields [2]uint64
	err := decMode.Unmarshal(b, &fields)
	*d = lockDelay{until: fields[0], held: true, token: fields[1]}
	return err
}

// HeldOn reports whether the delay of a lock is the rest of a least hold.
func (l *locks) HeldOn(name string) bool {
	d, _ := l.delays.get(name)
	return d.held
}

// delay blocks a name for the lock-delay after a holder was lost.
func (l *locks) delay(g Grant) {
	if g.DelayMs == 0 || g.Unconfirmed {
		return
	}
	d, _ := l.delays.get(g.Name)
	d.until = max(d.until, l.counters.Now+g.DelayMs)
	l.putDelay(g.Name, d)
}

// holdOn blocks the name of a grant that ends, for the rest of its least hold.
func (l *locks) holdOn(g Grant) {
	if l.leavesHold(g) {
		l.putDelay(g.Name, lockDelay{until: max(l.DelayedUntil(g.Name), g.HoldUntil), held: true, token: l.tokenOf[g.Session]})
	}
}

// leavesHold reports whether a least hold outlasts a grant that ends now. It does not if an operator has asked for the
// lock, or if the owner never learned of the grant and so has done nothing.
func (l *locks) leavesHold(g Grant) bool {
	if g.HoldUntil <= l.counters.Now || g.RevokeAt != 0 || g.Unconfirmed {
		return false
	}
	t, waited := l.tickets.get(g.Ticket)
	return !waited || t.Claimed
}

func (l *locks) putDelay(name string, d lockDelay) {
	l.unindexDelay(name)
	l.delays.set(name, d)
	l.indexDelay(name, d)
}

func (l *locks) indexDelay(name string, d lockDelay) {
	l.setTimer(delayTimer(name, d.until))
	if d.held {
		l.heldOn++
		l.take(d.token, quotaLocks, 1)
	}
}

func (l *locks) unindexDelay(name string) {
	d, ok := l.delays.get(name)
	if ok {
		l.dropTimer(delayTimer(name, d.until))
	}
	if d.held {
		l.heldOn--
		l.take(d.token, quotaLocks, -1)
	}
}

func delayTimer(name string, until uint64) timer {
	return timer{due: until, what: timerDelay, key: name}
}

func (l *locks) delayDue(name string, due uint64) {
	if d, ok := l.delays.get(name); ok && d.until == due {
		l.endDelay(name)
	}
}

func (l *locks) endDelay(name string) {
	l.unindexDelay(name)
	l.delays.delete(name)
	l.serve(name)
}
