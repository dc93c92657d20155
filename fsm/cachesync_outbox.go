package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// Event records that the cache keys of one row may be stale. It has the row's primary key but no values: the row is
// read after the token was issued, and the cache accepts only writes with a higher token than its last.
type Event struct {
	Mapping        string `cbor:"1,keyasint"`
	PK             string `cbor:"2,keyasint"` // canonical; see mapping.EncodeKey
	Token          uint64 `cbor:"3,keyasint"` // newest
	EnqueuedAt     uint64 `cbor:"4,keyasint"` // cluster time of the oldest undelivered event that was merged into this one
	Attempts       uint32 `cbor:"5,keyasint,omitempty"`
	NextAt         uint64 `cbor:"6,keyasint,omitempty"` // cluster time of the next attempt
	Failure        string `cbor:"7,keyasint,omitempty"` // class of the last failure
	Detail         string `cbor:"8,keyasint,omitempty"` // of the last failure, for people
	Reconciliation uint64 `cbor:"9,keyasint,omitempty"` // the reconciliation that enqueued it; 0 for an application
	Index          uint64 `cbor:"10,keyasint"`
	Drop           bool   `cbor:"11,keyasint,omitempty"` // remove the keys, whatever the row holds; merging with an event without Drop clears it
	By             uint64 `cbor:"12,keyasint,omitempty"` // the access token whose quota it counts towards
}

// DeadLetter is an event that is no longer retried automatically. Its cache keys were removed first, so that they hold
// no stale value.
type DeadLetter struct {
	Mapping  string `cbor:"1,keyasint"`
	PK       string `cbor:"2,keyasint"`
	Token    uint64 `cbor:"3,keyasint"`
	Attempts uint32 `cbor:"4,keyasint"`
	Failure  string `cbor:"5,keyasint"`
	Detail   string `cbor:"6,keyasint,omitempty"`
	BuriedAt uint64 `cbor:"7,keyasint"` // cluster time
	Index    uint64 `cbor:"8,keyasint"`

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

// EventToken is the result of one enqueued event.
type EventToken struct {
	_         struct{} `cbor:",toarray"`
	Token     uint64
	Coalesced bool // merged into a pending event of the same row
}

// OutboxResult is the result of the outbox commands.
type OutboxResult struct {
	Tokens  []EventToken `cbor:"1,keyasint,omitempty" json:",omitempty"` // EnqueueEvents, in the order of its events
	Settled uint64       `cbor:"2,keyasint,omitempty" json:",omitempty"` // rows that are no longer pending, or whose failure was recorded
}

// RowRef names a row of a mapping.
type RowRef struct {
	_       struct{} `cbor:",toarray"`
	Mapping string
	PK      string
}

func (r RowRef) key() string { return eventKey(r.Mapping, r.PK) }

func eventKey(mapping, pk string) string { return mapping + "\x00" + pk }

// dueIndex orders the pending events of a mapping by the time of their next attempt, then by key.
func dueIndex(key string, e Event) pair { return pair{group: e.Mapping, num: e.NextAt, name: key} }

// EnqueueEvents accepts events, all or none. Each gets a token of its own, in order. An event for a row with a pending
// event is merged into that one, and replaces a dead letter of the row.
type EnqueueEvents struct {
	Events         []RowRef `cbor:"1,keyasint"`
	Reconciliation uint64   `cbor:"2,keyasint,omitempty"`
	Spans          []byte   `cbor:"3,keyasint,omitempty"` // see spansFit
	Drop           bool     `cbor:"4,keyasint,omitempty"` // see Event
	Read           *LogRead `cbor:"5,keyasint,omitempty"` // nil if they do not come from a binary log; otherwise Events may be empty

	LongKeys     bool `cbor:"6,keyasint,omitempty" json:",omitempty"` // see LongPKBytesMax
	VeryLongKeys bool `cbor:"7,keyasint,omitempty" json:",omitempty"`
}

func (EnqueueEvents) kind() Kind { return kindEnqueueEvents }

func (c EnqueueEvents) apply(s *cachesync) Result {
	if r := s.checkRead(c.Read); r.Refused() {
		return r
	}
	if none := c.Read != nil && len(c.Events)+len(c.Spans) == 0; !none {
		if r := s.checkRows(c.Events, c.Spans, pkBytesMax(c.LongKeys, c.VeryLongKeys)); r.Refused() {
			return r
		}
	}
	if room := s.capacity.pending - s.events.len() - s.reserved; len(c.Events) > room && s.newRows(c.Events) > room {
		return refuse(CodeOutboxFull, "the outbox is full: it holds its maximum of pending events")
	}
	if s.roomFor(quotaEvents, len(c.Events), s.capacity.pending).Refused() {
		if r := s.roomFor(quotaEvents, s.newRows(c.Events), s.capacity.pending); r.Refused() {
			return r
		}
	}
	s.advance(c.Read)
	return Result{Outbox: &OutboxResult{Tokens: s.enqueueAll(c.Events, c.Spans, c.Reconciliation, c.Drop)}}
}

// spansFit checks that spans match the number of rows. One event of an application may name two rows (its key changed),
// or none that exists. Spans has the number of rows of each event; each event returns one token, that of its last row.
// No spans means one row each.
func spansFit(spans []byte, rows int) bool {
	total := 0
	for _, n := range spans {
		total += int(n)
	}
	return len(spans) == 0 || total == rows && len(spans) <= EventsBatchMax
}

func (s *cachesync) enqueueAll(refs []RowRef, spans []byte, reconciliation uint64, drop bool) []EventToken {
	if len(spans) == 0 {
		tokens := make([]EventToken, len(refs))
		for i, ref := range refs {
			tokens[i] = s.enqueueAs(ref, reconciliation, 0, drop)
		}
		return tokens
	}
	tokens := make([]EventToken, len(spans))
	next := 0
	for i, n := range spans {
		coalesced := n > 0
		for _, ref := range refs[next : next+int(n)] {
			tokens[i] = s.enqueueAs(ref, reconciliation, 0, drop)
			coalesced = coalesced && tokens[i].Coalesced
		}
		tokens[i].Coalesced = coalesced
		next += int(n)
	}
	return tokens
}

func (s *cachesync) checkRows(refs []RowRef, spans []byte, keyBytesMax int) Result {
	if len(refs) == 0 && len(spans) == 0 || len(refs) > EventsBatchMax || !spansFit(spans, len(refs)) {
		return refuse(CodeInvalid, "between 1 and 2,000 rows at a time")
	}
	known := "" // rows of one mapping usually stand together
	for _, ref := range refs {
		if ref.PK == "" || len(ref.PK) > keyBytesMax {
			return refuse(CodeInvalid, "row key out of bounds")
		}
		if ref.Mapping == known && known != "" {
			continue
		}
		if known = ref.Mapping; !s.mappings.has(known) {
			return refuse(CodeMappingNotFound, "no such cache: "+known)
		}
	}
	return Result{}
}

func (s *cachesync) newRows(refs []RowRef) int {
	fresh := make(map[string]struct{}, len(refs)) // only its size is used
	for _, ref := range refs {
		if !s.events.has(ref.key()) {
			fresh[ref.key()] = struct{}{}
		}
	}
	return len(fresh)
}

// exhume deletes the dead letter of a row. It reports whether there was one.
func (s *cachesync) exhume(ref RowRef) bool {
	if s.dead.len() == 0 {
		return false // the usual case
	}
	d, was := s.dead.delete(ref.key())
	if was {
		s.countDead(d, -1)
	}
	return was
}

// enqueueEvent enqueues an event for a row. If none was pending, it is due after delayMs.
func (s *cachesync) enqueueEvent(ref RowRef, reconciliation, delayMs uint64) EventToken {
	return s.enqueueAs(ref, reconciliation, delayMs, false)
}

func (s *cachesync) enqueueAs(ref RowRef, reconciliation, delayMs uint64, drop bool) EventToken {
	key := ref.key()
	s.exhume(ref)
	e, coalesced := s.events.get(key)
	if !coalesced {
		e = Event{Mapping: ref.Mapping, PK: ref.PK, EnqueuedAt: s.counters.Now, NextAt: s.counters.Now + delayMs, By: s.caller.Counted()}
		s.pending[ref.Mapping]++
		s.occupy(ref, 1)
		s.take(e.By, quotaEvents, 1)
	}
	e.Drop = drop && (e.Drop || !coalesced)
	e.Token, e.Index = s.nextToken(), s.nextRevision()
	if reconciliation != 0 {
		e.Reconciliation = reconciliation
	}
	s.events.set(key, e)
	s.due.add(dueIndex(key, e))
	return EventToken{Token: e.Token, Coalesced: coalesced}
}

// Settlement reports that a row was delivered (applied, or found superseded) with a token, under a revision of its
// mapping. It settles events up to that token; a newer event of the row stays pending.
type Settlement struct {
	_        struct{} `cbor:",toarray"`
	Row      RowRef
	Revision uint64
	Token    uint64
}

// SettleEvents removes delivered events.
type SettleEvents struct {
	Events []Settlement `cbor:"1,keyasint"`

	// Repeat means that readers fill the keys, so that each change has to be delivered again: see [Repeat].
	Repeat bool `cbor:"2,keyasint,omitempty" json:",omitempty"`
	// Packs makes those rows wait in a [RepeatBatch], which only a cache can use that needs no events for its repeats.
	Packs bool `cbor:"3,keyasint,omitempty" json:",omitempty"`
}

func (SettleEvents) kind() Kind { return kindSettleEvents }

func (c SettleEvents) apply(s *cachesync) Result {
	var r OutboxResult
	var packed []RowRef
	for _, a := range c.Events {
		e, ok := s.settles(a)
		if !ok {
			continue
		}
		s.dropEvent(a.Row.key(), e)
		r.Settled++

		switch isNewChange := s.endRepeat(e, c.Repeat); {
		case isNewChange && c.Packs && len(e.PK) <= PKBytesMax:
			packed = append(packed, a.Row)
		case isNewChange:
			s.repeatSingly(a.Row, s.counters.Now)
		}
	}

	s.addBatchesOf(packed)
	return Result{Outbox: &r}
}

// settles returns the pending event that a settlement is for. The bool is false if the pending event is newer, or the
// mapping has changed since.
func (s *cachesync) settles(a Settlement) (Event, bool) {
	e, ok := s.events.get(a.Row.key())
	m, _ := s.mappings.get(a.Row.Mapping)
	return e, ok && e.Token <= a.Token && m.Revision == a.Revision
}

func (s *cachesync) dropEvent(key string, e Event) {
	s.events.delete(key)
	s.due.remove(dueIndex(key, e))
	s.pending[e.Mapping]--
	s.occupy(RowRef{Mapping: e.Mapping, PK: e.PK}, -1)
	s.take(e.By, quotaEvents, -1)
}

// Failure reports a failed attempt, its reason, and how long to wait before the next one.
type Failure struct {
	_       struct{} `cbor:",toarray"`
	Event   Settlement
	Class   string
	Detail  string
	DelayMs uint64
	Attempt bool // false if the target or source was at fault: the row's attempts are not increased
}

// FailEvents logs the failures of a batch in one command. If a newer event of the row arrived during the attempt, the
// row stays due at once, but the attempt counts.
type FailEvents struct {
	Events []Failure `cbor:"1,keyasint"`

	// DeliveredBefore is a cluster time. The changes that were merged into the events before it have been delivered.
	DeliveredBefore uint64 `cbor:"2,keyasint,omitempty" json:",omitempty"`
}

func (FailEvents) kind() Kind { return kindFailEvents }

func (c FailEvents) apply(s *cachesync) Result {
	var r OutboxResult
	for _, f := range c.Events {
		key := f.Event.Row.key()
		e, ok := s.events.get(key)
		if m, _ := s.mappings.get(f.Event.Row.Mapping); !ok || m.Revision != f.Event.Revision || f.DelayMs > WaitMaxMs || len(f.Class) > IDBytesMax {
			continue
		}
		s.due.remove(dueIndex(key, e))
		if f.Attempt {
			e.Attempts++
		}
		if e.Token <= f.Event.Token {
			e.NextAt = s.counters.Now + f.DelayMs
		}
		if e.EnqueuedAt < c.DeliveredBefore {
			e.EnqueuedAt = min(c.DeliveredBefore, s.counters.Now)
			s.renewRepeat(e)
		}
		e.Failure, e.Detail, e.Index = f.Class, text.Clip(f.Detail, ErrorBytesMax), s.nextRevision()
		s.events.set(key, e)
		s.due.add(dueIndex(key, e))
		r.Settled++
	}
	return Result{Outbox: &r}
}

// BuryEvents turns events into dead letters. The caller has already removed their cache keys, so that a dead letter
// leaves no stale value. If there are too many dead letters, the event stays pending.
type BuryEvents struct {
	Events []Failure `cbor:"1,keyasint"`

	Shares bool `cbor:"2,keyasint,omitempty" json:",omitempty"` // the dead letters count for the tokens of their events
}

func (BuryEvents) kind() Kind { return kindBuryEvents }

func (c BuryEvents) apply(s *cachesync) Result {
	var r OutboxResult
	for _, f := range c.Events {
		e, ok := s.settles(f.Event)
		if !ok || s.dead.len() >= DeadMax || c.Shares && s.exceeds(e.By, quotaDead, 1, DeadMax) || len(f.Class) > IDBytesMax {
			continue
		}
		key := f.Event.Row.key()
		s.dropEvent(key, e)
		s.endRepeat(e, false) // the status reports the dead letter, and its replay is a new change
		d := DeadLetter{Mapping: e.Mapping, PK: e.PK, Token: e.Token, Attempts: e.Attempts + 1, Failure: f.Class,
			Detail: text.Clip(f.Detail, ErrorBytesMax), BuriedAt: s.counters.Now, Index: s.nextRevision()}
		if c.Shares {
			d.Creator = e.By
		}
		s.dead.set(key, d)
		s.countDead(d, 1)
		r.Settled++
	}
	return Result{Outbox: &r}
}

// Event returns the pending event of a row.
func (s *cachesync) Event(ref RowRef) (Event, bool) { return s.events.get(ref.key()) }

// DeadLetter returns the dead letter of a row.
func (s *cachesync) DeadLetter(ref RowRef) (DeadLetter, bool) { return s.dead.get(ref.key()) }

// DueEvents visits the pending events of a mapping that are due at now, in the order of their next attempt.
func (s *cachesync) DueEvents(mapping string, now uint64, visit func(Event) bool) {
	s.due.each(mapping, func(p pair) bool {
		if p.num > now {
			return false
		}
		e, _ := s.events.get(p.name)
		return visit(e)
	})
}

// DueEventsBut visits all pending events of a mapping in the order of DueEvents, without the rows for which skip
// returns true. Skipped rows cost no look-up, so a caller can cheaply pass over what is being delivered.
func (s *cachesync) DueEventsBut(mapping string, skip func(RowRef) bool, visit func(Event) bool) {
	s.due.each(mapping, func(p pair) bool {
		if skip(RowRef{Mapping: mapping, PK: p.name[len(mapping)+1:]}) {
			return true
		}
		e, _ := s.events.get(p.name)
		return visit(e)
	})
}

// NextDue is the cluster time of the earliest next attempt of a mapping's pending events.
func (s *cachesync) NextDue(mapping string) (uint64, bool) {
	p, ok := s.due.first(mapping)
	return p.num, ok
}

// Events visits pending events in the order of (mapping, row key), after the given row; the zero RowRef starts at the
// beginning.
func (s *cachesync) Events(after RowRef, visit func(Event) bool) {
	s.events.ascend(after.key(), func(key string, e Event) bool {
		return (key == after.key() && after.PK != "") || visit(e)
	})
}

// DeadLetters visits dead letters in the order of (mapping, row key), after the given row.
func (s *cachesync) DeadLetters(after RowRef, visit func(DeadLetter) bool) {
	s.dead.ascend(after.key(), func(key string, d DeadLetter) bool {
		return (key == after.key() && after.PK != "") || visit(d)
	})
}

// ClassCount is the number of dead letters with one class of failure.
type ClassCount struct {
	Class string
	Count int
}

// countDead adds sign to the counts of dead letters.
func (s *cachesync) countDead(d DeadLetter, sign int) {
	s.buried[d.Mapping] += sign
	classes := s.buriedAs[d.Mapping]
	i, found := slices.BinarySearchFunc(classes, d.Failure, func(c ClassCount, class string) int { return strings.Compare(c.Class, class) })
	if !found {
		classes = slices.Insert(classes, i, ClassCount{Class: d.Failure})
	}
	if classes[i].Count += sign; classes[i].Count == 0 {
		classes = slices.Delete(classes, i, i+1)
	}
	s.buriedAs[d.Mapping] = classes
}

// DeadBy counts a mapping's dead letters by class of failure, in the order of the classes.
func (s *cachesync) DeadBy(mapping string) []ClassCount { return slices.Clone(s.buriedAs[mapping]) }

// PendingCount returns the number of pending events.
func (s *cachesync) PendingCount() int { return s.events.len() }
func (s *cachesync) DeadCount() int    { return s.dead.len() }

// ReplayEvents enqueues new events for dead letters, with new tokens and no attempts. The first is due after DelayMs,
// each further one StepMicros later, so that the target is not flooded. Rows without a dead letter are skipped.
type ReplayEvents struct {
	Rows       []RowRef `cbor:"1,keyasint"`
	DelayMs    uint64   `cbor:"2,keyasint,omitempty"`
	StepMicros uint64   `cbor:"3,keyasint,omitempty"`
	WallMs     uint64   `cbor:"4,keyasint,omitempty"` // wall clock of the request, only to be shown
}

func (ReplayEvents) kind() Kind { return kindReplayEvents }

func (c ReplayEvents) apply(s *cachesync) Result {
	n := uint64(len(c.Rows))
	if n == 0 || n > ReplayBatchMax || c.StepMicros > replayStepMaxMicros || c.DelayMs+c.StepMicros*n/1000 > WaitMaxMs {
		return refuse(CodeInvalid, "number of rows or delay out of bounds")
	}
	if s.events.len()+s.reserved+len(c.Rows) > s.capacity.pending {
		return refuse(CodeOutboxFull, "the outbox is full: it holds its maximum of pending events")
	}
	if s.exceeds(s.creator(), quotaEvents, len(c.Rows), s.capacity.pending) {
		return refuseShare(quotaEvents)
	}
	r := OutboxResult{}
	for _, ref := range c.Rows {
		if !s.dead.has(ref.key()) {
			continue
		}
		s.enqueueEvent(ref, 0, c.DelayMs+r.Settled*c.StepMicros/1000)
		r.Settled++
	}
	if r.Settled > 0 {
		s.auditDead("outbox.replay", c.Rows, r.Settled, c.WallMs)
	}
	return Result{Outbox: &r}
}

// DiscardEvents deletes dead letters.
type DiscardEvents struct {
	Rows   []RowRef `cbor:"1,keyasint"`
	WallMs uint64   `cbor:"2,keyasint,omitempty"`
	Miss   bool     `cbor:"3,keyasint,omitempty"` // their mappings remember it: see Miss
}

func (DiscardEvents) kind() Kind { return kindDiscardEvents }

func (c DiscardEvents) apply(s *cachesync) Result {
	if len(c.Rows) == 0 || len(c.Rows) > ReplayBatchMax {
		return refuse(CodeInvalid, "number of rows out of bounds")
	}
	r := OutboxResult{}
	for _, ref := range c.Rows {
		if s.exhume(ref) {
			r.Settled++
			if c.Miss {
				s.miss(ref.Mapping, CauseDiscarded.Cause().AsMiss())
			}
		}
	}
	if r.Settled > 0 {
		s.auditDead("outbox.discard", c.Rows, r.Settled, c.WallMs)
	}
	return Result{Outbox: &r}
}

func (s *cachesync) auditDead(action string, rows []RowRef, changed, wallMs uint64) {
	s.audit(AuditEntry{WallMs: wallMs, Action: action, Subject: fmt.Sprintf("%d dead letters", changed),
		Details: []string{"the first of " + rows[0].Mapping + ": " + text.Clip(rows[0].PK, ReasonBytesMax/2)}})
}
