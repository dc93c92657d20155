package reconcile

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// suspect is a row that seems to differ from the cache. It is open once a sandwich could not explain the difference. It
// is confirmed if a later sandwich has the same row and still a difference, and there was no pending change in between.
type suspect struct {
	key []string // canonical tuple
	ref fsm.RowRef

	unchecked uint64 // keys that are taken for stale without a comparison

	open     bool
	since    uint64      // revision of the state before the sandwich after which it was opened
	opened   uint64      // cluster time at that moment
	expected mapping.Sum // digests of the row's keys at that moment
	rearms   int
}

// ruling is the result of checking a suspect.
type ruling int

const (
	ruledAgain     ruling = iota + 1 // the row changed during the check: check again
	ruledHot                         // a change is pending, or the row keeps changing: no verdict
	ruledMatch                       // row and cache agree now
	ruledOpen                        // an unexplained difference, to be confirmed later
	ruledConfirmed                   // a confirmed difference
	ruledWait                        // would be confirmed, but the relay of the outbox table has not read far enough: ask again
)

// rule checks a suspect that is not open yet.
func (s *suspect) rule(v sandwich) ruling {
	switch {
	case v.row == nil, v.pending:
		return ruledHot
	case v.steady && v.look.matches():
		return ruledMatch
	case v.relay == relayPaused:
		return ruledHot
	case !v.steady, v.touched, !v.covered:
		return ruledAgain
	}
	s.arm(v)
	return ruledOpen
}

// confirm checks an open suspect again after its time. If the row has changed or was delivered since, the suspect is
// opened again, because the earlier difference may have been repaired and the present one is too new.
func (s *suspect) confirm(v sandwich) ruling {
	switch {
	case v.row == nil, v.pending:
		return ruledHot
	case v.steady && v.look.matches():
		return ruledMatch
	case v.relay == relayPaused:
		return ruledHot
	case v.steady && v.still() && v.look.expected == s.expected:
		if v.relay == relayBehind {
			return ruledWait
		}
		return ruledConfirmed
	case s.rearms == rearmsMax:
		return ruledHot
	}
	s.rearms++
	s.arm(v)
	return ruledOpen
}

func (s *suspect) arm(v sandwich) {
	s.open, s.since, s.opened, s.expected = true, v.since, v.at, v.look.expected
}
