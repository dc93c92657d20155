package outbox_test

import (
	"sync/atomic"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// countedLog counts the reads of the state.
type countedLog struct {
	*solo.Log
	views atomic.Int64
}

func newLog() *countedLog { return &countedLog{Log: solo.New("n1")} }

func (l *countedLog) View(f func(*fsm.State)) {
	l.views.Add(1)
	l.Log.View(f)
}

func (l *countedLog) pending(mapping string) (n int) {
	l.View(func(s *fsm.State) { n = s.Pending(mapping) })
	return n
}

func (l *countedLog) dead(mapping string) (n int) {
	l.View(func(s *fsm.State) { n = s.Dead(mapping) })
	return n
}

func (l *countedLog) event(row fsm.RowRef) (e fsm.Event, ok bool) {
	l.View(func(s *fsm.State) { e, ok = s.Event(row) })
	return e, ok
}

func (l *countedLog) letter(row fsm.RowRef) (d fsm.DeadLetter, ok bool) {
	l.View(func(s *fsm.State) { d, ok = s.DeadLetter(row) })
	return d, ok
}

func (l *countedLog) revision() (revision uint64) {
	l.View(func(s *fsm.State) { revision = s.Revision() })
	return revision
}
