package relay

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A dropped outbox table takes its unread rows with it, and no change can be reported until it is back. So its caches get a gap when
// it disappears, which keeps their barriers false, and one repair when it returns.
//
// Direct and prepared events need no such table. So a new leader that finds none gives a gap only to the caches whose record shows that
// they have had it. The gap ends that record, so a cache that does without the table needs only one repair.

const usersNotedEvery = 5 * time.Second

// tableMemory is what a mover has logged about the existence of its table.
type tableMemory struct {
	isKnown, isMissing bool
	gapped             []string // the caches that it has given a gap; a repair may end that before the table is back
	usersNotedAt       time.Time
}

// noteTable logs the consequences if the table has disappeared or returned. The first reading of a term counts as either, because the
// former leader may have seen the opposite.
func (m *mover) noteTable(ctx context.Context, isMissing bool) error {
	if m.table.isKnown && m.table.isMissing == isMissing {
		return m.noteUsers(ctx)
	}

	next := tableMemory{isKnown: true, isMissing: isMissing}
	var marks []fsm.ObserveTable
	m.task.Log.View(func(s *fsm.State) {
		for _, record := range usersOfTable(s, m.name) {
			need, _ := s.NeedOf(record.Name)
			awaitsReturn := record.Miss.Damage().HasAny(fsm.DamageOutbox) && !need.Damage().HasAny(fsm.DamageOutbox)
			hadTable := record.HadOutbox || m.table.isKnown
			if mapping.SpecOf(record.Spec).Way == mapping.WayTrigger {
				hadTable = record.Origin != "" // the table comes with the triggers
			}

			switch {
			case isMissing && hadTable:
				next.gapped = append(next.gapped, record.Name)
				marks = append(marks, observe.Gap(record.Name, fsm.CauseOutboxMissing.Cause()))
			case !isMissing && (awaitsReturn || slices.Contains(m.table.gapped, record.Name)):
				marks = append(marks, observe.OutboxReturned(record.Name, fsm.CauseOutboxBack.Cause()))
			}
		}
	})

	if err := m.need(ctx, sorted{}, marks); err != nil {
		return err
	}
	m.table = next
	return nil
}

// noteUsers logs for each new cache without triggers that the table exists.
func (m *mover) noteUsers(ctx context.Context) error {
	if m.table.isMissing || time.Since(m.table.usersNotedAt) < usersNotedEvery {
		return nil
	}
	m.table.usersNotedAt = time.Now()

	var marks []fsm.ObserveTable
	m.task.Log.View(func(s *fsm.State) {
		s.Mappings("", func(record fsm.Mapping) bool {
			isUnmarked := record.Source == m.name && !record.HadOutbox && record.Captured == ""
			if isUnmarked && mapping.SpecOf(record.Spec).Way == mapping.WayOutbox {
				marks = append(marks, observe.HadOutbox(record.Name))
			}
			return true
		})
	})
	return m.need(ctx, sorted{}, marks)
}

// usersOfTable returns the caches of a source whose changes may come through its outbox table.
func usersOfTable(s *fsm.State, source string) (users []fsm.Mapping) {
	s.Mappings("", func(record fsm.Mapping) bool {
		if record.Source != source || record.IsBeingRemoved() {
			return true
		}
		if way := mapping.SpecOf(record.Spec).Way; way != mapping.WayBinlog && way != mapping.WayDirect {
			users = append(users, record)
		}
		return true
	})
	return users
}
