package fsm

// Session is a lease that shows that an instance or another client is alive. Locks belong to sessions.
//
// The leader keeps keepalives in memory. The log has only the first renewal of each term, and the deadline as of that
// renewal: see TermStart and package replica.
type Session struct {
	ID          string `cbor:"1,keyasint"`
	Name        string `cbor:"2,keyasint,omitempty"`
	TTLMs       uint64 `cbor:"3,keyasint"`
	Generation  uint64 `cbor:"4,keyasint"` // +1 per logged renewal; an expiry is valid for one generation
	RenewedTerm uint64 `cbor:"5,keyasint"`
	Deadline    uint64 `cbor:"6,keyasint"` // cluster time, as of the last logged renewal; see kernel.extended
	Instance    string `cbor:"7,keyasint,omitempty"`
	Index       uint64 `cbor:"8,keyasint"`
	Token       uint64 `cbor:"9,keyasint,omitempty"` // the access token that opened it; no other may use it

	LogNextRenewal bool `cbor:"10,keyasint,omitempty" json:",omitempty"` // the state waits for a sign of life
}

// SessionResult is the result of the session commands.
type SessionResult struct {
	ID         string   `cbor:"1,keyasint,omitempty" json:",omitempty"`
	TTLMs      uint64   `cbor:"2,keyasint,omitempty" json:",omitempty"`
	Generation uint64   `cbor:"3,keyasint,omitempty" json:",omitempty"`
	Deadline   uint64   `cbor:"4,keyasint,omitempty" json:",omitempty"`
	Gone       []string `cbor:"5,keyasint,omitempty" json:",omitempty"` // of RenewSessions: ids that do not exist
}

// OpenSession creates a session with an id that the leader drew at random.
type OpenSession struct {
	ID    string `cbor:"1,keyasint"`
	Name  string `cbor:"2,keyasint,omitempty"`
	TTLMs uint64 `cbor:"3,keyasint"`
}

func (OpenSession) kind() Kind { return kindOpenSession }

func (c OpenSession) apply(k *kernel) Result {
	if c.ID == "" || len(c.ID) > IDBytesMax || len(c.Name) > NameBytesMax || c.TTLMs < SessionTTLMinMs || c.TTLMs > SessionTTLMaxMs {
		return refuse(CodeInvalid, "session id, name or TTL out of bounds")
	}
	return k.openSession(c.ID, c.Name, c.TTLMs, "")
}

func (k *kernel) openSession(id, name string, ttlMs uint64, instance string) Result {
	if k.sessions.has(id) {
		return refuse(CodeSessionExists, "a session with this id exists")
	}
	if k.sessions.len() >= k.capacity.sessions {
		return refuse(CodeSessionsFull, "the cluster has its maximum of sessions")
	}
	if r := k.roomFor(quotaSessions, 1, k.capacity.sessions); r.Refused() {
		return r
	}
	v := Session{ID: id, Name: name, TTLMs: ttlMs, Generation: 1, RenewedTerm: k.counters.Term,
		Deadline: k.counters.Now + ttlMs, Instance: instance, Index: k.nextRevision(), Token: k.caller.Token}
	k.sessions.set(id, v)
	k.countSession(v)
	return Result{Session: &SessionResult{ID: id, TTLMs: ttlMs, Generation: 1, Deadline: v.Deadline}}
}

// RenewSessions logs the first keepalives of a term, and those of sessions with LogNextRenewal.
type RenewSessions struct {
	IDs []string `cbor:"1,keyasint"`
}

func (RenewSessions) kind() Kind { return kindRenewSessions }

func (c RenewSessions) apply(k *kernel) Result {
	r := SessionResult{}
	for _, id := range c.IDs {
		v, ok := k.sessions.get(id)
		if !ok {
			r.Gone = append(r.Gone, id)
			continue
		}
		v.Generation++
		v.RenewedTerm = k.counters.Term
		v.Deadline = k.counters.Now + v.TTLMs
		v.Index = k.nextRevision()
		wasAwaited := v.LogNextRenewal
		v.LogNextRenewal = false
		k.sessions.set(id, v)
		if wasAwaited {
			k.onSignOfLife(v)
		}
	}
	return Result{Session: &r}
}

// TermStart is the first command of each term. Until it is applied, the leader answers no keepalives and starts no
// tasks. Sessions that were renewed in the preceding term get a full TTL. The others keep their deadline, so that
// repeated failovers cannot keep a dead holder alive.
type TermStart struct {
	Node string `cbor:"1,keyasint"`
}

func (TermStart) kind() Kind { return kindTermStart }

func (c TermStart) apply(k *kernel) Result {
	k.endTerm()
	k.counters.Term = k.entryTerm
	k.changes = append(k.changes, Change{Table: "term", Key: c.Node})
	return Result{}
}

// endTerm stores when the present term ended. From that, extended calculates the deadlines, so that a new leader need
// not write every session. endTerm also deletes terms that no session needs any more.
func (k *kernel) endTerm() {
	k.terms.set(k.counters.Term, k.counters.Now)
	var old []uint64
	k.terms.ascend(0, func(term, ended uint64) bool {
		if ended+SessionTTLMaxMs < k.counters.Now {
			old = append(old, term)
		}
		return true
	})
	for _, term := range old {
		k.terms.delete(term)
	}
}

// extended returns a session with its deadline after the end of the term in which it was last renewed.
func (k *kernel) extended(v Session) Session {
	if ended, ok := k.terms.get(v.RenewedTerm); ok {
		v.Deadline = max(v.Deadline, ended+v.TTLMs)
	}
	return v
}

// CloseSession ends a session at the request of its client, and releases everything it holds in the same entry.
type CloseSession struct {
	ID string `cbor:"1,keyasint"`
}

func (CloseSession) kind() Kind { return kindCloseSession }

func (c CloseSession) apply(k *kernel) Result {
	if !k.sessions.has(c.ID) {
		return refuse(CodeSessionNotFound, "no such session: it expired or was closed")
	}
	k.endSession(c.ID, sessionClosed)
	return Result{Session: &SessionResult{ID: c.ID}}
}

// ExpireSession ends a session whose deadline has passed in the leader's memory. It is refused if another term has
// begun, or if a renewal was logged after the leader checked: the client may already know that its session is alive.
type ExpireSession struct {
	ID         string `cbor:"1,keyasint"`
	Generation uint64 `cbor:"2,keyasint"`
}

func (ExpireSession) kind() Kind { return kindExpireSession }

func (c ExpireSession) apply(k *kernel) Result {
	v, ok := k.sessions.get(c.ID)
	switch {
	case !ok:
		return refuse(CodeSessionNotFound, "no such session: it expired or was closed")
	case k.entryTerm != k.counters.Term:
		return refuse(CodeStaleTerm, "proposed by a leader of another term")
	case v.Generation != c.Generation:
		return refuse(CodeStaleGeneration, "renewed since")
	}
	k.endSession(c.ID, sessionExpired)
	return Result{Session: &SessionResult{ID: c.ID}}
}

type sessionEnd uint8

const (
	sessionClosed sessionEnd = iota + 1
	sessionExpired
	sessionSuperseded // another incarnation has taken the instance's name
	sessionForced     // its drain passed its deadline
)

// endSession deletes a session. Its locks are released and its instance ends in the same entry.
func (k *kernel) endSession(id string, how sessionEnd) {
	v, _ := k.sessions.get(id)
	k.sessions.delete(id)
	k.onSessionEnd(v, how) // uses tokenOf
	delete(k.tokenOf, id)
	k.take(Caller{Token: v.Token}.Counted(), quotaSessions, -1)
}

func (k *kernel) countSession(v Session) {
	if token := (Caller{Token: v.Token}).Counted(); token != 0 {
		k.tokenOf[v.ID] = token
		k.take(token, quotaSessions, 1)
	}
}

// Session returns a session by id.
func (k *kernel) Session(id string) (Session, bool) {
	v, ok := k.sessions.get(id)
	if !ok {
		return Session{}, false
	}
	return k.extended(v), true
}

// Sessions visits the sessions in the order of their ids, from the given one.
func (k *kernel) Sessions(from string, visit func(Session) bool) {
	k.sessions.ascend(from, func(_ string, v Session) bool { return visit(k.extended(v)) })
}
