package outbox

import (
	"math"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// unknownRevision marks a settlement with an unknown outcome: it may happen at any later revision.
const unknownRevision = math.MaxUint64

// ledger knows which rows are in a batch and which were settled recently. Only one goroutine writes, and may read
// without the lock.
type ledger struct {
	mu      sync.Mutex
	claims  map[fsm.RowRef]time.Time // when its batch began
	settled map[fsm.RowRef]int32     // where the ring has the last settlement of a row
	ring    []settlement             // once it is full, the oldest is at next
	next    int
	newest  uint64    // highest revision recorded
	floor   uint64    // all settlements after this revision are remembered
	since   time.Time // and all since this time

	readsSince time.Time // each row that was read and written since this time has a settlement with its lastRead
}

type settlement struct {
	row      fsm.RowRef
	rule     uint64 // the revision of the mapping under which the row had this name
	revision uint64
	at       time.Time
	begun    time.Time // what was written is at least as new as the row was then
	imaged   bool      // it came from the binary log
	lastRead time.Time // the end of the row's last delivery that did not; zero if none is remembered
}

// newLedger returns a ledger that covers everything after the given revision.
func newLedger(rowsMax int, revision uint64) *ledger {
	return &ledger{claims: map[fsm.RowRef]time.Time{}, settled: map[fsm.RowRef]int32{}, ring: make([]settlement, 0, rowsMax), newest: revision, floor: revision, since: time.Now(),
		readsSince: time.Now()}
}

func (l *ledger) claimed(row fsm.RowRef) bool {
	_, ok := l.claims[row]
	return ok
}

// claim notes the rows of a batch. begun must lie before its events were taken from the state: under an older token, Redis may
// refuse even a row that was read later.
func (l *ledger) claim(events []fsm.Event, begun time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range events {
		l.claims[rowOf(&events[i])] = begun
	}
}

// release ends the claims of a batch and stores its settlements in the same step, so that Recent sees no gap between
// them. A settlement has its row, and says when its value was taken if the batch has not read it.
func (l *ledger) release(events []fsm.Event, settled []settlement, revision uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, s := range settled {
		s.revision, s.at, s.lastRead = revision, now, now
		if s.imaged {
			s.lastRead = l.last(s.row).lastRead
		}
		if s.begun.IsZero() {
			s.begun = l.claims[s.row]
		}
		l.remember(s)
	}
	for i := range events {
		delete(l.claims, rowOf(&events[i]))
	}
}

func (l *ledger) remember(s settlement) {
	if s.revision != unknownRevision {
		l.newest = max(l.newest, s.revision)
	}
	if len(l.ring) < cap(l.ring) {
		l.ring = append(l.ring, s)
	} else {
		l.forgetOldest()
		l.ring[l.next] = s
	}
	l.settled[s.row] = int32(l.next)
	l.next = (l.next + 1) % cap(l.ring)
}

// forgetOldest raises the floor when a settlement is dropped. If its outcome was unknown, it has been decided by now, because
// a whole ring of others was stored since.
func (l *ledger) forgetOldest() {
	old := &l.ring[l.next]
	l.floor = max(l.floor, min(old.revision, l.newest))
	l.since = old.at
	if l.settled[old.row] == int32(l.next) {
		delete(l.settled, old.row)
		if old.lastRead.After(l.readsSince) {
			l.readsSince = old.lastRead
		}
	}
}

// forgetReads notes that any row may have been read and written until now.
func (l *ledger) forgetReads() { l.readsSince = time.Now() }

// last returns the last settlement of a row, or the zero value.
func (l *ledger) last(row fsm.RowRef) settlement {
	if at, known := l.settled[row]; known {
		return l.ring[at]
	}
	return settlement{}
}

// settledBefore reports whether it is certain that no delivery of a row has ended after a time.
func (l *ledger) settledBefore(row fsm.RowRef, t time.Time) bool {
	return t.After(l.since) && t.After(l.last(row).at)
}

// readBefore is settledBefore for those deliveries that have not taken the row from the binary log.
func (l *ledger) readBefore(row fsm.RowRef, t time.Time) bool {
	return t.After(l.readsSince) && t.After(l.last(row).lastRead)
}

func (l *ledger) recent(row fsm.RowRef, since uint64) (touched, covered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.claimed(row) {
		return true, true
	}
	return l.last(row).revision > since, since >= l.floor
}

func rowOf(e *fsm.Event) fsm.RowRef { return fsm.RowRef{Mapping: e.Mapping, PK: e.PK} }
