package reconcile

import (
	"github.com/quiescehq/quiesce/fsm"
)

// question asks which changes of a row were pending since a revision of the state.
type question struct {
	ref   fsm.RowRef
	since uint64
}

// movement describes the pending changes of a row.
type movement struct {
	pending          bool // the row has an event, or a prepared one whose transaction may still be open
	touched, covered bool // by deliveries; see Acknowledgements
}

// still reports whether there was no change, and nothing relevant was forgotten.
func (m movement) still() bool { return !m.pending && !m.touched && m.covered }

// ask returns the pending changes of rows. Call it after the readings that it is about, and after the relay has
// reported that it has read everything up to then. Events that were pending after the readings are then still in the
// state, and those that were settled before are in the outbox's memory.
func (p *reconciliation) ask(questions []question) []movement {
	out := make([]movement, len(questions))
	p.log.View(func(s *fsm.State) {
		for i, q := range questions {
			_, pending := s.Event(q.ref)
			out[i].pending = pending || s.RowPrepared(q.ref) || p.awaitsRepeat(s, q.ref)
		}
	})
	for i, q := range questions {
		out[i].touched, out[i].covered = p.acks.Recent(q.ref, q.since)
	}
	return out
}

// relayed is the progress of the outbox table's relay.
type relayed int

const (
	relayDone   relayed = iota + 1 // all rows that existed at the mark have been logged
	relayBehind                    // not all of them yet
	relayPaused                    // not all of them, and the relay is paused
)

// mark returns a mark of the source's relay. Take it after reading rows: everything that their transactions wrote into
// the outbox table is visible by then.
func (p *reconciliation) mark() uint64 {
	if p.relays == nil {
		return 0
	}
	return p.relays.Mark(p.mapping.Spec().Source)
}

// relay reports whether the events for everything that was read before the mark have been logged. Without a relay there
// is no outbox table.
func (p *reconciliation) relay(mark uint64) relayed {
	source := p.mapping.Spec().Source
	if p.relays == nil || p.relays.Drained(source, mark) {
		return relayDone
	}
	paused := false
	p.log.View(func(s *fsm.State) { paused = s.RelayPaused(source) })
	if paused {
		return relayPaused
	}
	return relayBehind
}
