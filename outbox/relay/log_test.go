package relay_test

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// testLog is a log with the queries that tests need.
type testLog struct{ *solo.Log }

func (l testLog) event(mapping, pk string) (e fsm.Event, ok bool) {
	l.View(func(s *fsm.State) { e, ok = s.Event(fsm.RowRef{Mapping: mapping, PK: pk}) })
	return e, ok
}

func (l testLog) pending() (n int) {
	l.View(func(s *fsm.State) { n = s.PendingCount() })
	return n
}

func (l testLog) prepared(id uint64) (p fsm.Prepared, ok bool) {
	l.View(func(s *fsm.State) { p, ok = s.Prepared(id) })
	return p, ok
}
