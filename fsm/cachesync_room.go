package fsm

import "fmt"

// The outbox has PendingMax slots. An event takes one, or several if its key is long, so that all events together have less
// than half of StateBytesMax, and locks and services always have the rest.
const (
	slotBytes          = 256
	eventOverheadBytes = 160 // its numbers, and the text of a failure
)

// slotsOf counts the key twice, because the state stores it as the name of the event and within it.
func slotsOf(ref RowRef) int {
	return (2*(len(ref.Mapping)+len(ref.PK)) + eventOverheadBytes + slotBytes - 1) / slotBytes
}

// occupy adds sign times the slots of a pending or prepared event.
func (s *cachesync) occupy(ref RowRef, sign int) {
	n := sign * slotsOf(ref)
	s.slots += n
	if s.slotsOf[ref.Mapping] += n; s.slotsOf[ref.Mapping] == 0 {
		delete(s.slotsOf, ref.Mapping)
	}
}

// Slots returns how many of the PendingMax slots of the outbox are taken.
func (s *cachesync) Slots() int { return s.slots }

// Crowded reports whether a mapping has used up its share of the outbox. The first half of the outbox is for any mapping.
// Beyond that, a mapping gets events only while it has less than an equal part of a quarter, so that one whose events are
// not delivered cannot stop the others. The last quarter takes the batches by which mappings pass their parts.
func (s *cachesync) Crowded(mapping string) bool {
	all, mappings := s.capacity.pending, s.mappings.len()
	if mappings <= 1 {
		return s.slotsOf[mapping] > all-all/20 // it has the whole outbox, and no room for the largest batches
	}
	return s.slots >= all/2 && s.slotsOf[mapping] > all/4/mappings
}

// RoomForEvents returns the refusal for an op that would add events beyond the slots of the outbox, or to a mapping that is
// crowded. The leader asks before it logs an op. No command depends on the answer, so older entries replay as they did.
func (s *cachesync) RoomForEvents(op Op) Result {
	rows := op.eventRows()
	if len(rows) == 0 || s.slots < s.capacity.pending/2 {
		return Result{}
	}
	slots, shared := s.slots, s.mappings.len() > 1
	_, reserves := op.Command.(PrepareEvents)
	for _, ref := range rows {
		if !reserves && s.events.has(ref.key()) {
			continue // it is merged into the pending event
		}
		if shared && s.Crowded(ref.Mapping) {
			return refuse(CodeOutboxFull, fmt.Sprintf("cache %s has %d events that wait for delivery, which is its share of the outbox",
				ref.Mapping, s.pending[ref.Mapping]))
		}
		if slots += slotsOf(ref); slots > s.capacity.pending {
			return refuse(CodeOutboxFull, "the outbox is full: it holds its maximum of pending events")
		}
	}
	return Result{}
}

// AddsEvents reports whether [State.RoomForEvents] may refuse the op.
func (o Op) AddsEvents() bool { return len(o.eventRows()) > 0 }

func (o Op) eventRows() []RowRef {
	switch c := o.Command.(type) {
	case EnqueueEvents:
		return c.Events
	case CaptureChanges:
		return c.Events
	case PrepareEvents:
		return c.Events
	case ReplayEvents:
		return c.Rows
	case CheckpointReconciliation:
		return c.Repairs
	case CheckpointKeys:
		return c.Orphans
	}
	return nil
}
