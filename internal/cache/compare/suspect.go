package compare

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	readingsMax   = 3 // of a row that keeps changing, before it counts as in flight
	reopeningsMax = 2
)

// Suspect is a row whose keys seem to be wrong.
type Suspect struct {
	Tuple []string // the canonical values of its key columns
	Ref   fsm.RowRef

	Key          string // if set, only this key is suspected, of being an orphan
	MayBeDeleted bool   // if the row does not exist, its keys are judged as orphans; otherwise it counts as in flight

	// Done is called once, by [Queue.Step], with the outcome and the last reading.
	Done func(*Suspect, Outcome, *Reading)

	progress
}

// progress records the steps that a queue has taken with a suspect.
type progress struct {
	readings   int // before it was opened
	reopenings int

	// These describe the reading that has opened it.
	open     bool
	revision uint64
	openedAt uint64 // cluster time
	expected mapping.Sum
}

// Outcome is the verdict on a suspect: its keys are right, are wrong, or cannot be judged yet.
type Outcome int

// Only the first three are final.
const (
	Dismissed Outcome = iota + 1 // the keys are right
	InFlight                     // a change is on its way, or the row keeps changing, so there is no verdict
	Confirmed                    // a key is wrong

	readAgain   // the row changed while it was read
	opened      // the difference is unexplained, and is read again later
	awaitsRelay // it would be confirmed, but the relay has not read far enough
)

// judge takes the next step with a suspect.
func (s *Suspect) judge(r *Reading) Outcome {
	switch {
	case s.Key != "" && !r.Differs():
		return Dismissed
	case r.refuted, r.pending:
		return InFlight
	case r.Agrees():
		return Dismissed
	case r.relay == relayPaused:
		return InFlight
	case s.open:
		return s.confirm(r)
	case r.steady && r.none():
		s.openWith(r)
		return opened
	}
	s.readings++
	if s.readings == readingsMax {
		return InFlight
	}
	return readAgain
}

// confirm judges a difference that is still there. If the row has changed or was delivered since, the earlier difference may have
// been repaired, and the present one is too new.
func (s *Suspect) confirm(r *Reading) Outcome {
	unchanged := r.steady && r.none() && r.Expected == s.expected
	switch {
	case unchanged && r.relay == relayBehind:
		return awaitsRelay
	case unchanged:
		return Confirmed
	case s.reopenings == reopeningsMax:
		return InFlight
	}
	s.reopenings++
	s.openWith(r)
	return opened
}

func (s *Suspect) openWith(r *Reading) {
	s.open = true
	s.revision = r.revision
	s.openedAt = r.began
	s.expected = r.Expected
}
