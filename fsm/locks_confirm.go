package fsm

// A least hold and a lock delay protect the work of a holder. A client that never received its grant has done no work,
// but the cluster cannot see that an answer was lost. So a client may ask for an unconfirmed grant, which excludes
// others like any grant, but leaves neither hold nor delay. The client confirms the grant before it begins its work.

// ConfirmLock puts the least hold and the lock delay of grants into effect, all or none. Repeating it changes nothing.
type ConfirmLock struct {
	Session string     `cbor:"1,keyasint"`
	Locks   []HeldLock `cbor:"2,keyasint"`
}

func (ConfirmLock) kind() Kind { return kindConfirmLock }

func (c ConfirmLock) apply(l *locks) Result {
	if !l.sessions.has(c.Session) {
		return refuse(CodeSessionNotFound, "no such session: it expired or was closed")
	}
	if refused := l.checkHeld(c.Session, c.Locks); refused.Refused() {
		return refused
	}
	for _, held := range c.Locks {
		if g, _ := l.Grant(held.Name, held.Token); g.Unconfirmed {
			g.Unconfirmed, g.Index = false, l.nextRevision()
			l.putGrant(g)
		}
	}
	return Result{Lock: &LockResult{}}
}

// Without Confirm and Unused, a hold and a delay count from the grant. That may block a lock in vain, but is safe.
