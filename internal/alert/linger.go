package alert

import (
	"maps"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
)

// lingering keeps a condition for as long as its cause may be left, although the state no longer shows the condition. A dead letter
// that is tried again is an ordinary event until it fails again. And a reconciliation of a few rows says nothing about the
// differences that an earlier one has found.
type lingering struct {
	notices map[subject]Notice    // of the last check
	dead    map[fsm.RowRef]string // the rows that were dead letters then, with their class of failure
}

// keep adds the conditions of the last check that have not really ended, and remembers the result.
func (l *lingering) keep(s *fsm.State, found map[subject]Notice) {
	l.keepDeadLetters(s, found)

	for about, notice := range l.notices {
		if _, holds := found[about]; holds || about.kind != Divergence {
			continue
		}
		m, exists := s.Mapping(about.name)
		hasOrphans := m.Compared != nil && m.Compared.OrphansLeft > 0
		if exists && (hasOrphans || doubt.IsInDoubt(s, m)) {
			found[about] = notice
		}
	}
	l.notices = maps.Clone(found)
}

// keepDeadLetters counts each former dead letter whose row still waits for its delivery.
func (l *lingering) keepDeadLetters(s *fsm.State, found map[subject]Notice) {
	dead := map[fsm.RowRef]string{}
	s.DeadLetters(fsm.RowRef{}, func(d fsm.DeadLetter) bool {
		dead[fsm.RowRef{Mapping: d.Mapping, PK: d.PK}] = d.Failure
		return true
	})

	for row, class := range l.dead {
		if _, isPending := s.Event(row); !isPending {
			continue
		}
		dead[row] = class

		about := subject{DeadLetter, row.Mapping}
		notice, holds := found[about]
		if !holds {
			notice = Notice{Kind: DeadLetter, State: Firing, Mapping: row.Mapping, Classes: map[string]int{}}
		}
		notice.Count++
		notice.Classes[class]++
		found[about] = notice
	}
	l.dead = dead
}
