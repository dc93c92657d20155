package fsm

import "fmt"

// kernel is the common part of the domains: tables, clock and counters, and the sessions, nodes, stored results and
// audit.
type kernel struct {
	counters counters
	capacity capacity // fullCapacity outside tests
	tables   []section
	bytes    int // of hashed rows; see Size

	nodes        table[string, Node]
	sessions     table[string, Session]
	terms        table[uint64, uint64] // term -> cluster time at which it ended
	stored       table[string, storedResult]
	acked        table[string, acknowledged] // by client, of Key.row()
	auditEntries table[uint64, AuditEntry]
	accessTokens table[uint64, AccessToken]
	modified     table[string, uint64] // table name -> revision of its last change

	// Derived from the tables, rebuilt by reindex, no part of the digest.
	timers      timers         // housekeeping
	urgent      timers         // deadlines that a client waits for
	outstanding map[string]int // idempotency client -> stored results
	ages        ages           // of stored results
	kept        int            // stored results, with each part of a joined one
	timesOldest bool           // whether a timer for the oldest of them is set
	shares      map[quotaUse]int
	agesOf      map[uint64]*ages  // token -> ages of its stored results
	bytesOf     map[uint64]int    // see SizeOf
	tokenOf     map[string]uint64 // session -> its token, for tokens with a quota
	recent      map[string]*recent
	restored    uint64 // revision from which on this replica remembers changes

	// Of the entry that is being applied.
	entryTerm uint64
	caller    Caller
	noted     bool // the command under way has written an audit entry
	changes   []Change
	touched   []touch

	onSignOfLife func(Session)             // called for a renewal of a session with LogNextRenewal; set by New
	onSessionEnd func(Session, sessionEnd) // informs the domains; set by New
}

// counters are the numbers of the state that are no rows.
type counters struct {
	_        struct{} `cbor:",toarray"`
	Now      uint64   // cluster time, milliseconds
	Revision uint64   // +1 per state-changing command
	Token    uint64   // last issued token: locks, tickets, drain grants and events share one sequence
	Term     uint64   // Raft term of the last TermStart
	Stored   uint64   // idempotency results ever stored
}

func (c counters) digest() Digest { return digestOf([]byte("counters"), encode(c)) }

// touch is a table that an entry changed, with the revision of the last change.
type touch struct {
	table    string
	revision uint64
}

// Change names one row that an entry touched; watchers are woken by it.
type Change struct {
	Table   string
	Key     string
	Deleted bool
}

func newKernel() *kernel {
	k := &kernel{capacity: fullCapacity, timers: newTimers(), urgent: newTimers(), outstanding: map[string]int{}, recent: map[string]*recent{},
		shares: map[quotaUse]int{}, tokenOf: map[string]uint64{}, agesOf: map[uint64]*ages{}, bytesOf: map[uint64]int{}}
	k.nodes = newTable[string, Node](k, "nodes")
	k.sessions = newTable[string, Session](k, "sessions")
	k.terms = newTable[uint64, uint64](k, "terms").silent() // TermStart reports its own change
	k.stored = newTable[string, storedResult](k, "stored")
	k.acked = newTable[string, acknowledged](k, "acked")
	k.auditEntries = newTable[uint64, AuditEntry](k, "audit").large()
	k.accessTokens = newTable[uint64, AccessToken](k, "tokens")
	k.modified = newTable[string, uint64](k, "modified").silent()
	return k
}

// reindex rebuilds what is derived from the tables.
func (k *kernel) reindex() {
	k.restored = k.counters.Revision
	k.acked.ascend("", func(client string, a acknowledged) bool {
		k.setTimer(timer{due: a.Until, what: timerAcked, key: client})
		k.take(scopeToken(client), quotaClients, 1)
		return true
	})
	k.sessions.ascend("", func(_ string, v Session) bool { k.countSession(v); return true })
	k.stored.ascend("", func(key string, v storedResult) bool { k.indexStored(key, v); return true })
	k.ages.sort()
	for _, a := range k.ages.list {
		v, _ := k.stored.get(a.key)
		k.countStored(a.key, v)
	}
	k.timeOldest()
	k.nodes.ascend("", func(id string, n Node) bool {
		if n.LeavingUntil != 0 {
			k.setTimer(timer{due: n.LeavingUntil, what: timerLeaving, key: id})
		}
		return true
	})
}

// Now returns the cluster time in milliseconds.
func (k *kernel) Now() uint64 { return k.counters.Now }

// Revision returns the number of commands that have changed the state. Answers, long polls and streams use it as their
// index.
func (k *kernel) Revision() uint64 { return k.counters.Revision }

// Token returns the last issued token.
func (k *kernel) Token() uint64 { return k.counters.Token }

// Term returns the Raft term of the last applied TermStart.
func (k *kernel) Term() uint64 { return k.counters.Term }

// Modified returns the revision at which the named table last changed.
func (k *kernel) Modified(table string) uint64 {
	r, _ := k.modified.get(table)
	return r
}

// Digest returns the digest of the whole state, in bounded time: see pendingMax.
func (k *kernel) Digest() Digest {
	d := k.counters.digest()
	for _, sec := range k.tables {
		d = d.add(sec.sum())
	}
	return d
}

// step runs one state change and increments the revision if it changed anything.
func (k *kernel) step(change func() Result) Result {
	before := len(k.changes)
	r := change()
	if len(k.changes) == before {
		r.Index = k.counters.Revision
		return r
	}
	if r.Refused() && !onlyStored(k.changes[before:]) {
		panic(fmt.Sprintf("fsm: a refused command (%s) changed %v", r.Code, k.changes[before:]))
	}
	k.counters.Revision++
	r.Index = k.counters.Revision
	last := ""
	var remembered *recent
	for _, c := range k.changes[before:] {
		if c.Table == "stored" || c.Table == "acked" { // these have no watchers
			continue
		}
		if c.Table != last {
			k.touch(c.Table)
			last, remembered = c.Table, k.remember(c.Table)
		}
		remembered.add(changedRow{c.Key, k.counters.Revision})
	}
	return r
}

// touch marks the table as changed. Its row in modified is written once, at the end of the entry.
func (k *kernel) touch(table string) {
	for i := range k.touched {
		if k.touched[i].table == table {
			k.touched[i].revision = k.counters.Revision
			return
		}
	}
	k.touched = append(k.touched, touch{table, k.counters.Revision})
}

// nextRevision returns the revision that the command under way will have if it changes anything. Rows that it writes
// store this number.
func (k *kernel) nextRevision() uint64 { return k.counters.Revision + 1 }

func (k *kernel) nextToken() uint64 {
	if k.counters.Token >= TokenMax {
		panic("fsm: the token counter is exhausted")
	}
	k.counters.Token++
	return k.counters.Token
}

// Rows returns the number of rows of a table, named as in Change, or 0 if it does not exist. Constant time.
func (k *kernel) Rows(table string) int {
	for _, sec := range k.tables {
		if sec.title() == table {
			return sec.len()
		}
	}
	return 0
}

// AuditEntry records an operator's action. The last AuditEntriesMax are kept.
type AuditEntry struct {
	ID      uint64   `cbor:"1,keyasint"` // a token: audit entries and lock grants share one sequence
	WallMs  uint64   `cbor:"2,keyasint,omitempty"`
	At      uint64   `cbor:"3,keyasint"` // cluster time
	Action  string   `cbor:"4,keyasint"`
	Subject string   `cbor:"5,keyasint"`
	By      string   `cbor:"6,keyasint,omitempty"`
	Reason  string   `cbor:"7,keyasint,omitempty"`
	Details []string `cbor:"8,keyasint,omitempty"`
	Index   uint64   `cbor:"9,keyasint"`
	Token   uint64   `cbor:"10,keyasint,omitempty"` // the caller's
	Name    string   `cbor:"11,keyasint,omitempty"` // name of that token at the time
}

func (k *kernel) audit(a AuditEntry) {
	roomInHistory(k, k.auditEntries, k.capacity.auditEntries, func(AuditEntry) bool { return true })
	if k.auditEntries.len() >= k.capacity.auditEntries {
		k.forgetAuditEntry()
	}
	a.ID, a.At, a.Index = k.nextToken(), k.counters.Now, k.nextRevision()
	if t, ok := k.accessTokens.get(k.caller.Token); ok {
		a.Name = t.Name
	}
	a.Token, k.noted = k.caller.Token, true
	k.auditEntries.set(a.ID, a)
}

func (k *kernel) forgetAuditEntry() {
	oldest := uint64(0)
	k.auditEntries.ascend(0, func(id uint64, _ AuditEntry) bool { oldest = id; return false })
	k.auditEntries.delete(oldest)
}

// AuditEntries visits the audit entries from the newest to the oldest, starting before the given id; 0 starts at the
// newest.
func (k *kernel) AuditEntries(before uint64, visit func(AuditEntry) bool) {
	newest(k.auditEntries, before, visit)
}

// newest visits the rows of a table from the highest id to the lowest, starting below the given one; 0 starts at the
// highest.
func newest[V any](t table[uint64, V], before uint64, visit func(V) bool) {
	t.descend(before-1, func(_ uint64, v V) bool { return visit(v) }) // 0-1 is the highest number
}
