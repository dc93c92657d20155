package fsm

import (
	"strconv"
)

// Repeat records that a row's change was delivered, and has to be delivered again. A reader that read the row before the
// change may store the old value after the first delivery, and only a later delivery removes it.
//
// It is not a delayed Event, because a pending event would hold back the row's next change and count as lag.
type Repeat struct {
	Mapping string     `cbor:"1,keyasint"`
	PK      string     `cbor:"2,keyasint"`
	At      uint64     `cbor:"3,keyasint"`           // cluster time at which the row's last change was settled
	Step    RepeatStep `cbor:"4,keyasint,omitempty"` // the last one that was taken
	Token   uint64     `cbor:"5,keyasint,omitempty"` // of the event of that step; an event with another token is a new change
}

// RepeatStep is one of the occasions on which a change is delivered again. A row takes them in order, and may skip any but
// the last. The leader decides when each is due.
type RepeatStep uint8

// The steps. They are stored: never renumber.
const (
	RepeatNone    RepeatStep = iota
	RepeatEarly              // transactions or replicas that may have the old row are still there after a short time
	RepeatOverdue            // they are still there after a long time
	RepeatSoon               // they have just ended or caught up
	RepeatLast               // their readers have had time to store what they have read
)

func repeatGroup(mapping string, step RepeatStep) string {
	return mapping + "\x00" + strconv.Itoa(int(step))
}

func (r Repeat) row() RowRef { return RowRef{Mapping: r.Mapping, PK: r.PK} }

func (r Repeat) place() pair {
	return pair{group: repeatGroup(r.Mapping, r.Step), num: r.At, name: r.PK}
}

func (s *cachesync) indexRepeat(r Repeat) {
	s.waiting.add(r.place())
	s.repeatSlots += slotsOf(r.row())
}

func (s *cachesync) putRepeat(r Repeat) {
	s.repeats.set(r.row().key(), r)
	s.indexRepeat(r)
}

func (s *cachesync) dropRepeat(r Repeat) {
	s.repeats.delete(r.row().key())
	s.waiting.remove(r.place())
	s.repeatSlots -= slotsOf(r.row())
}

// endRepeat ends a row's repeat when its event has been delivered, unless it has steps left. It reports whether repeats are wanted, and
// the event was a new change, for which the caller must begin the steps anew.
func (s *cachesync) endRepeat(e Event, wanted bool) (isNewChange bool) {
	if !wanted && s.repeats.len() == 0 {
		return false // the usual case
	}
	row := RowRef{Mapping: e.Mapping, PK: e.PK}
	old, known := s.repeats.get(row.key())
	repeated := known && old.Token == e.Token
	hasStepsLeft := wanted && repeated && old.Step != RepeatLast
	if e.Drop || hasStepsLeft {
		return false
	}
	if known {
		s.dropRepeat(old)
	}
	return wanted && !repeated
}

// repeatSingly lets a row take all its steps for a change at a cluster time. If the row waits already, the later change counts.
func (s *cachesync) repeatSingly(row RowRef, at uint64) {
	old, known := s.repeats.get(row.key())
	if known {
		s.dropRepeat(old)
	}
	if s.repeatSlots+slotsOf(row) > s.capacity.pending/4 {
		s.need(row.Mapping, CauseRepeatsFull.Cause().AsNeed())
		return
	}
	s.putRepeat(Repeat{Mapping: row.Mapping, PK: row.PK, At: max(at, old.At)})
}

// renewRepeat begins the steps of a row's repeat anew when some of its newer changes have been delivered, as their settlement would.
func (s *cachesync) renewRepeat(e Event) {
	old, known := s.repeats.get(eventKey(e.Mapping, e.PK))
	if known && old.Token != e.Token && s.endRepeat(e, true) {
		s.repeatSingly(old.row(), s.counters.Now)
	}
}

// dropRepeatsOf deletes a mapping's repeats, and returns them without their tokens.
func (s *cachesync) dropRepeatsOf(mapping string) (dropped []Repeat) {
	for step := RepeatNone; step <= RepeatLast; step++ {
		for _, p := range s.waiting.all(repeatGroup(mapping, step)) {
			r := Repeat{Mapping: mapping, PK: p.name, At: p.num, Step: step}
			s.dropRepeat(r)
			dropped = append(dropped, r)
		}
	}
	return dropped
}

// RepeatEvents takes a step for the rows of a mapping that were settled from From on and before Before, and have not taken
// it yet. Each gets an event with a new token, because the guards in Redis ignore a token that they have seen. It takes at
// most EventsBatchMax rows, and fewer if the outbox has no room.
type RepeatEvents struct {
	Mapping string     `cbor:"1,keyasint"`
	Step    RepeatStep `cbor:"2,keyasint"`
	From    uint64     `cbor:"3,keyasint,omitempty"`
	Before  uint64     `cbor:"4,keyasint"`
}

func (RepeatEvents) kind() Kind { return kindRepeatEvents }

func (c RepeatEvents) apply(s *cachesync) Result {
	if c.Step == RepeatNone || c.Step > RepeatLast {
		return refuse(CodeInvalid, "no such step")
	}
	var r OutboxResult
	capacity := min(EventsBatchMax, s.capacity.pending-s.events.len()-s.reserved)
	for _, row := range s.dueRepeats(c, capacity) {
		repeat, _ := s.repeats.get(row.key())
		s.dropRepeat(repeat)
		// A change that is still pending is left alone: its settlement begins the steps anew.
		e, pending := s.events.get(row.key())
		if !pending || e.Drop || e.Token == repeat.Token {
			repeat.Token = s.enqueueEvent(row, 0, 0).Token
		}
		repeat.Step = c.Step
		s.putRepeat(repeat)
		r.Settled++
	}
	return Result{Outbox: &r}
}

func (s *cachesync) dueRepeats(c RepeatEvents, limit int) (rows []RowRef) {
	for step := RepeatNone; step < c.Step; step++ {
		group := repeatGroup(c.Mapping, step)
		s.waiting.tree.Ascend(pair{group: group, num: c.From}, func(p pair) bool {
			due := p.group == group && p.num < c.Before && len(rows) < limit
			if due {
				rows = append(rows, RowRef{Mapping: c.Mapping, PK: p.name})
			}
			return due
		})
	}
	return rows
}

// RepeatsDue reports whether the command would take its step for any row.
func (s *cachesync) RepeatsDue(c RepeatEvents) bool { return len(s.dueRepeats(c, 1)) > 0 }

// RepeatsAreMany reports whether more than a tenth of the room for repeats is taken, so that further rows should be packed.
func (s *cachesync) RepeatsAreMany() bool { return s.repeatSlots > s.capacity.pending/4/10 }

// RepeatsAreNearlyFull reports whether less than a tenth of the room for repeats is left, which all mappings share.
func (s *cachesync) RepeatsAreNearlyFull() bool { return s.repeatSlots > s.capacity.pending/4*9/10 }

// Repeat returns the repeat of a row.
func (s *cachesync) Repeat(row RowRef) (Repeat, bool) { return s.repeats.get(row.key()) }

// Repeats returns how many rows of a mapping wait for a repeat, and the earliest At among them. A row counts once for each
// batch that has it.
func (s *cachesync) Repeats(mapping string) (rows int, oldest uint64) {
	rows = s.batchedRows[mapping]
	for step := RepeatNone; step <= RepeatLast && s.repeats.len() > 0; step++ {
		rows += s.waiting.count(repeatGroup(mapping, step))
	}
	if rows > 0 {
		oldest, _ = s.OldestRepeat(mapping, 0)
	}
	return rows, oldest
}

// OldestRepeat returns the earliest At among the repeats of a mapping that is not before a cluster time.
func (s *cachesync) OldestRepeat(mapping string, from uint64) (at uint64, found bool) {
	s.RepeatBatches(mapping, from, func(b RepeatBatch) bool {
		at = b.At
		found = true
		return false
	})
	for step := RepeatNone; step <= RepeatLast; step++ {
		group := repeatGroup(mapping, step)
		s.waiting.tree.Ascend(pair{group: group, num: from}, func(p pair) bool {
			if p.group == group && (!found || p.num < at) {
				at, found = p.num, true
			}
			return false
		})
	}
	return at, found
}
