package fsm

// locks is the domain of locks: who holds them, and who waits.
type locks struct {
	*kernel

	grants  *rowTree[string, Grant] // by grantKey; a change is reported under the lock's name. A rowTree for speed
	tickets table[uint64, Ticket]
	delays  table[string, lockDelay] // by lock name

	// Derived from the tables, rebuilt by reindex, no part of the digest.
	queues     index          // lock name / ticket
	holdings   index          // session / token, lock name
	waits      index          // session / ticket
	asking     index          // party / its tickets
	reentering index          // party / its reentrant waits
	uses       map[string]use // by lock name
	owns       map[partyOfLock]own
	holding    map[party]int  // number of grants
	joint      map[string]int // lock name -> waits for it that also name other locks
	revoked    map[string]int // session -> grants that it was asked to release
	heldOn     int            // delays that count as locks
	promised   int            // bytes of the grants that waiting tickets can become; see Size
}

func newLocks(k *kernel) *locks {
	grants := newTable[string, Grant](k, "locks")
	grants.key = nameOfGrant
	return &locks{
		kernel:  k,
		grants:  grants,
		tickets: newTable[uint64, Ticket](k, "tickets"),
		delays:  newTable[string, lockDelay](k, "delays"),

		queues:     newIndex(),
		holdings:   newIndex(),
		waits:      newIndex(),
		asking:     newIndex(),
		reentering: newIndex(),
		uses:       map[string]use{},
		owns:       map[partyOfLock]own{},
		holding:    map[party]int{},
		joint:      map[string]int{},
		revoked:    map[string]int{},
	}
}

func (l *locks) reindex() {
	l.grants.ascend("", func(_ string, g Grant) bool { l.indexGrant(g); return true })
	l.tickets.ascend(0, func(_ uint64, t Ticket) bool { l.indexTicket(t); return true })
	l.delays.ascend("", func(name string, d lockDelay) bool { l.indexDelay(name, d); return true })
}

// LockMode determines who may hold a lock at the same time.
type LockMode uint8

const (
	Exclusive LockMode = iota // one holder
	Shared                    // any number of shared holders
	Permits                   // holders whose permits together do not exceed the limit
)

// LockWant is one lock that a client requests.
type LockWant struct {
	Name    string   `cbor:"1,keyasint"`
	Mode    LockMode `cbor:"2,keyasint,omitempty"`
	Permits uint64   `cbor:"3,keyasint,omitempty"` // of mode Permits only
	Limit   uint64   `cbor:"4,keyasint,omitempty"` // of mode Permits only
}

func (w LockWant) valid() bool {
	switch {
	case w.Name == "" || len(w.Name) > NameBytesMax || w.Mode > Permits:
		return false
	case w.Mode == Permits:
		return w.Permits > 0 && w.Permits <= w.Limit && w.Limit <= PermitsMax
	}
	return w.Permits == 0 && w.Limit == 0
}

// Grant is a lock held by one owner. A lock has no row of its own: it consists of the grants with its name. The token
// is the fencing token: it rises with each grant of any lock.
type Grant struct {
	Name         string   `cbor:"1,keyasint"`
	Session      string   `cbor:"2,keyasint"`
	Owner        string   `cbor:"3,keyasint,omitempty"` // distinguishes owners within the session
	Mode         LockMode `cbor:"4,keyasint,omitempty"`
	Permits      uint64   `cbor:"5,keyasint,omitempty"`
	Limit        uint64   `cbor:"6,keyasint,omitempty"`
	Token        uint64   `cbor:"7,keyasint"`
	Count        uint64   `cbor:"8,keyasint,omitempty"` // how often a reentrant owner holds it; 0 if it is not reentrant
	GrantedAt    uint64   `cbor:"9,keyasint"`           // cluster time
	Ticket       uint64   `cbor:"10,keyasint,omitempty"`
	DelayMs      uint64   `cbor:"11,keyasint,omitempty"` // how long nobody gets the lock after the session expired
	Value        string   `cbor:"12,keyasint,omitempty"`
	RevokeAt     uint64   `cbor:"13,keyasint,omitempty"` // cluster time at which it is taken away
	RevokeReason string   `cbor:"14,keyasint,omitempty"`
	RevokedBy    string   `cbor:"15,keyasint,omitempty"`
	Index        uint64   `cbor:"16,keyasint"`
	HoldUntil    uint64   `cbor:"17,keyasint,omitempty"` // cluster time before which nobody else gets the lock

	Unconfirmed bool `cbor:"18,keyasint,omitempty" json:",omitempty"` // HoldUntil and DelayMs have no effect yet; see ConfirmLock
}

func (g Grant) party() party { return party{g.Session, g.Owner} }
func (g Grant) revocation() timer {
	return timer{due: g.RevokeAt, what: timerRevoke, key: g.Name, id: g.Token}
}
func (g Grant) granted() GrantedTo { return GrantedTo{Name: g.Name, Token: g.Token, Count: g.Count} }

// grantKey orders the grants of a name by token. validName excludes names with a zero byte.
func grantKey(name string, token uint64) string {
	b := make([]byte, 0, len(name)+1+tokenDigits)
	b = append(append(b, name...), 0)
	return string(appendHex(b, token, tokenDigits))
}

const tokenDigits = 14 // digits of TokenMax in hexadecimal

func appendHex(b []byte, n uint64, digits int) []byte {
	for shift := 4 * (digits - 1); shift >= 0; shift -= 4 {
		b = append(b, "0123456789abcdef"[n>>shift&15])
	}
	return b
}

func nameOfGrant(key string) string { return key[:len(key)-1-tokenDigits] }

// party is an owner within a session: the unit that holds locks and waits for them.
type party struct{ session, owner string }

func (p party) group() string { return p.session + "\x00" + p.owner }

type partyOfLock struct {
	name string
	party
}

// use has derived data about the holders and waiters of a name.
type use struct {
	mode       LockMode
	holders    int
	permits    uint64
	limit      uint64 // of mode Permits: the lowest limit among the holders
	limitUsers int    // grants with that limit
}

// own has derived data about one party and one name.
type own struct {
	grants    int
	reentrant uint64 // token of its reentrant grant, whose count can rise
}

// GrantedTo is a grant in the result of a lock command.
type GrantedTo struct {
	_     struct{} `cbor:",toarray"`
	Name  string
	Token uint64
	Count uint64
}

// TakenFrom is a grant that was taken away, or is to be released.
type TakenFrom struct {
	_       struct{} `cbor:",toarray"`
	Session string
	Owner   string
	Token   uint64
}

// LockResult is the result of the lock commands.
type LockResult struct {
	Grants   []GrantedTo `cbor:"1,keyasint,omitempty" json:",omitempty"`
	Ticket   uint64      `cbor:"2,keyasint,omitempty" json:",omitempty"` // of the wait
	State    TicketState `cbor:"3,keyasint,omitempty" json:",omitempty"`
	Position int         `cbor:"4,keyasint,omitempty" json:",omitempty"` // in the longest of its queues, from 1
	Names    []string    `cbor:"5,keyasint,omitempty" json:",omitempty"` // refused: the locks that are not available
	Holder   string      `cbor:"6,keyasint,omitempty" json:",omitempty"` // refused: the session that holds the first of them, if any
	Token    uint64      `cbor:"7,keyasint,omitempty" json:",omitempty"` // of that grant
	Limit    uint64      `cbor:"8,keyasint,omitempty" json:",omitempty"` // refused: the lowest limit among the holders of the first name
	Taken    []TakenFrom `cbor:"9,keyasint,omitempty" json:",omitempty"`

	Unconfirmed bool `cbor:"10,keyasint,omitempty" json:",omitempty"` // the grants await a ConfirmLock
}

// granting returns a result with room for n grants. The first is part of the same allocation, because nearly every
// result has one.
func granting(n int) *LockResult {
	if n != 1 {
		return &LockResult{Grants: make([]GrantedTo, 0, n)}
	}
	r := &struct {
		LockResult
		one [1]GrantedTo
	}{}
	r.Grants = r.one[:0]
	return &r.LockResult
}

// putGrant stores a grant and updates the derived data.
func (l *locks) putGrant(g Grant) {
	key := grantKey(g.Name, g.Token)
	if old, replaced := l.grants.get(key); replaced {
		l.unindexGrant(old)
	}
	l.grants.set(key, g)
	l.indexGrant(g)
}

func (l *locks) removeGrant(g Grant) {
	l.unindexGrant(g)
	l.grants.delete(grantKey(g.Name, g.Token))
}

func (l *locks) indexGrant(g Grant) {
	l.holdings.add(pair{group: g.Session, num: g.Token, name: g.Name})
	l.take(l.tokenOf[g.Session], quotaLocks, 1)
	u := l.uses[g.Name]
	u.mode, u.holders, u.permits = g.Mode, u.holders+1, u.permits+g.Permits
	switch {
	case u.limitUsers == 0 || g.Limit < u.limit:
		u.limit, u.limitUsers = g.Limit, 1
	case g.Limit == u.limit:
		u.limitUsers++
	}
	l.setUse(g.Name, u)
	key := partyOfLock{g.Name, g.party()}
	mine := l.owns[key]
	mine.grants++
	if g.Count > 0 {
		mine.reentrant = g.Token
	}
	l.owns[key] = mine
	l.holding[g.party()]++
	if g.RevokeAt != 0 {
		l.revoked[g.Session]++
		l.setTimer(g.revocation())
	}
}

func (l *locks) unindexGrant(g Grant) {
	l.holdings.remove(pair{group: g.Session, num: g.Token, name: g.Name})
	l.take(l.tokenOf[g.Session], quotaLocks, -1)
	u := l.uses[g.Name]
	u.holders, u.permits = u.holders-1, u.permits-g.Permits
	if g.Limit == u.limit {
		u.limitUsers--
	}
	if u.limitUsers == 0 {
		u.limit, u.limitUsers = l.lowestLimit(g)
	}
	l.setUse(g.Name, u)
	key := partyOfLock{g.Name, g.party()}
	mine := l.owns[key]
	if mine.grants--; mine.reentrant == g.Token {
		mine.reentrant = 0
	}
	if mine.grants == 0 {
		delete(l.owns, key)
	} else {
		l.owns[key] = mine
	}
	if l.holding[g.party()]--; l.holding[g.party()] == 0 {
		delete(l.holding, g.party())
	}
	if g.RevokeAt != 0 {
		if l.revoked[g.Session]--; l.revoked[g.Session] == 0 {
			delete(l.revoked, g.Session)
		}
		l.dropTimer(g.revocation())
	}
}

// lowestLimit returns the lowest limit among the other holders of the name, and how many have that limit. It returns 0
// if there are no other holders.
func (l *locks) lowestLimit(but Grant) (limit uint64, users int) {
	if but.Mode != Permits {
		return 0, 0
	}
	l.Grants(but.Name, func(g Grant) bool {
		switch {
		case g.Token == but.Token:
		case users == 0 || g.Limit < limit:
			limit, users = g.Limit, 1
		case g.Limit == limit:
			users++
		}
		return true
	})
	return limit, users
}

func (l *locks) setUse(name string, u use) {
	if u.holders == 0 {
		u.mode = 0
	}
	if u == (use{}) {
		delete(l.uses, name)
		return
	}
	l.uses[name] = u
}

// fits reports whether a request is compatible with the present holders.
func (l *locks) fits(w LockWant) bool {
	if l.delays.has(w.Name) {
		return false
	}
	u := l.uses[w.Name]
	switch {
	case u.holders == 0:
		return true
	case u.mode != w.Mode || w.Mode == Exclusive:
		return false
	}
	return w.Mode == Shared || u.permits+w.Permits <= min(w.Limit, u.limit)
}

// counts reports whether the request raises the count of a grant that the party has.
func (l *locks) counts(p party, w LockWant, reentrant bool) bool {
	mine := l.owns[partyOfLock{w.Name, p}]
	if !reentrant || mine.reentrant == 0 {
		return false
	}
	g, _ := l.grants.get(grantKey(w.Name, mine.reentrant))
	return g.Mode == w.Mode && g.Permits == w.Permits
}

// countsOther reports whether the party has a reentrant grant of the name that differs from a reentrant request in mode
// or permits. A party has at most one such grant per name, so the request would wait for the party itself.
func (l *locks) countsOther(p party, w LockWant, reentrant bool) bool {
	return reentrant && l.owns[partyOfLock{w.Name, p}].reentrant != 0 && !l.counts(p, w, reentrant)
}

// Grants visits the grants of a name, oldest first.
func (l *locks) Grants(name string, visit func(Grant) bool) {
	l.grants.ascend(name+"\x00", func(_ string, g Grant) bool { return g.Name == name && visit(g) })
}

// Grant returns the grant of a name with a token.
func (l *locks) Grant(name string, token uint64) (Grant, bool) {
	return l.grants.get(grantKey(name, token))
}

// Holders returns the number of grants of a name. Constant time.
func (l *locks) Holders(name string) int { return l.uses[name].holders }

// InUse returns the number of taken permits of a name, and the lowest limit among its holders.
func (l *locks) InUse(name string) (permits, limit uint64) {
	return l.uses[name].permits, l.uses[name].limit
}

// DelayedUntil returns the cluster time until which nobody gets the lock, or 0 without a delay.
func (l *locks) DelayedUntil(name string) uint64 {
	d, _ := l.delays.get(name)
	return d.until
}

// LockNames visits the names with holders, waiters or a delay, in order, beginning with from.
func (l *locks) LockNames(from string, visit func(name string) bool) {
	for at := from; ; {
		name, ok := l.nextLockName(at)
		if !ok || !visit(name) {
			return
		}
		at = name + "\x00\xff" // after all grants of the name, and before every valid name that begins with it
	}
}

func (l *locks) nextLockName(from string) (string, bool) {
	var names []string
	l.grants.ascend(from, func(_ string, g Grant) bool { names = append(names, g.Name); return false })
	l.queues.tree.Ascend(pair{group: from}, func(p pair) bool { names = append(names, p.group); return false })
	l.delays.ascend(from, func(name string, _ lockDelay) bool { names = append(names, name); return false })
	if len(names) == 0 {
		return "", false
	}
	least := names[0]
	for _, name := range names[1:] {
		least = min(least, name)
	}
	return least, true
}

// Holdings visits the grants of a session in the order of their tokens.
func (l *locks) Holdings(session string, visit func(Grant) bool) {
	l.holdings.each(session, func(p pair) bool {
		g, _ := l.grants.get(grantKey(p.name, p.num))
		return visit(g)
	})
}

// HeldNames visits the names and tokens of a session's grants in the order of their tokens, without reading the grants.
func (l *locks) HeldNames(session string, visit func(name string, token uint64)) {
	l.holdings.each(session, func(p pair) bool {
		visit(p.name, p.num)
		return true
	})
}

// HeldInOrder is HeldNames in the order of the names, from a given one until visit returns false. It reads the grants of all
// sessions, so it gives up and returns false before it would take longer than HeldNames.
func (l *locks) HeldInOrder(session, from string, visit func(name string, token uint64) bool) bool {
	const stepCost = 4 // of reading a grant, against an entry of the index
	left := l.holdings.count(session) / stepCost
	l.grants.ascend(from, func(_ string, g Grant) bool {
		left--
		return left >= 0 && (g.Session != session || visit(g.Name, g.Token))
	})
	return left >= 0
}

// TokensOf returns the tokens of a session's grants in ascending order.
func (l *locks) TokensOf(session string) []uint64 {
	tokens := make([]uint64, 0, l.holdings.count(session))
	l.holdings.each(session, func(p pair) bool {
		tokens = append(tokens, p.num)
		return true
	})
	return tokens
}

// HoldingsOf returns the number of grants of a session. Constant time.
func (l *locks) HoldingsOf(session string) int { return l.holdings.count(session) }

// Revoked visits the grants that a session was asked to release. Constant time if there are none.
func (l *locks) Revoked(session string, visit func(Grant) bool) {
	if l.revoked[session] == 0 {
		return
	}
	l.Holdings(session, func(g Grant) bool { return g.RevokeAt == 0 || visit(g) })
}
