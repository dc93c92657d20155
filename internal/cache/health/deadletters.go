package health

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Most dead letters have their cause in their row, whose next change replaces them. But a key of another type can disappear without any
// change in MySQL, so such rows are tried again.

const (
	// Classes of package outbox.
	classWrongType    = "wrong_type"
	classTooLarge     = "too_large"
	classUnrenderable = "unrenderable"

	// The wait grows with the number of dead letters, so that a cache retries at most ten rows a second on average.
	deadRetryAfter     = 15 * time.Second
	deadRetryPerLetter = 100 * time.Millisecond
)

// deadRows returns the finding for a cache with dead letters.
func (f *Facts) deadRows() *finding {
	if f.State.Dead(f.Mapping.Name) == 0 {
		return nil
	}

	why := f.deadLetters()
	if f.absenceMeansEmpty() {
		why += ". Readers would take such a group for an empty one, so barriers fail. If it has too many rows, raise group.max or set " +
			"group.limit in its specification, and run " + text.Command(f.addCommand()+" -f FILE") + f.fileRemark()
	}
	return different(api.CacheDeadLetters, why, "quiesce outbox dead replay --mapping "+f.Mapping.Name)
}

// absenceMeansEmpty reports whether an absent key is an answer for its readers, and no miss. A cache that has every group lacks only the
// keys of empty ones.
func (f *Facts) absenceMeansEmpty() bool { return f.Spec.Group != nil && f.Spec.Fills() }

// lackedGroup returns the finding for a group that has rows and no key, or nil. A delivery leaves a dead letter for it, but a backfill
// only counts it.
func (f *Facts) lackedGroup() *finding {
	if !f.absenceMeansEmpty() {
		return nil
	}
	if dead := f.deadRows(); dead != nil || f.Mapping.Compared == nil {
		return dead
	}

	last := *f.Mapping.Compared
	p, _ := f.State.Reconciliation(last.Reconciliation)
	if slices.ContainsFunc(p.NotComparable, func(rows fsm.NotComparable) bool { return rows.Key != "" }) {
		return f.uncomparableRows(last)
	}
	return nil
}

// deadLettersHideKeys reports whether a dead letter may stand for a wrong key. If only the row's value cannot be written, its keys were
// invalidated before it became a dead letter, and the barrier holds for all other rows. See lackedGroup for the exception.
func (f *Facts) deadLettersHideKeys() bool {
	mayHideKey := func(c fsm.ClassCount) bool { return c.Class != classTooLarge && c.Class != classUnrenderable }
	return f.State.Dead(f.Mapping.Name) > 0 && slices.ContainsFunc(f.State.DeadBy(f.Mapping.Name), mayHideKey)
}

func hasWrongTypeLetters(s *fsm.State, name string) bool {
	return slices.ContainsFunc(s.DeadBy(name), func(c fsm.ClassCount) bool { return c.Class == classWrongType })
}

// retryOfDeadLetters returns the command that delivers the rows again whose time has come, or nil.
func (f *Facts) retryOfDeadLetters() fsm.Command {
	name := f.Mapping.Name
	if !hasWrongTypeLetters(f.State, name) || f.paused() != nil {
		return nil
	}
	wait := deadRetryAfter + time.Duration(f.State.Dead(name))*deadRetryPerLetter

	var rows []fsm.RowRef
	f.State.DeadLetters(fsm.RowRef{Mapping: name}, func(d fsm.DeadLetter) bool {
		if d.Mapping == name && d.Failure == classWrongType && f.since(d.BuriedAt) > wait {
			rows = append(rows, fsm.RowRef{Mapping: name, PK: d.PK})
		}
		return d.Mapping == name && len(rows) < fsm.ReplayBatchMax
	})

	if len(rows) == 0 {
		return nil
	}
	return fsm.EventsOf(rows)
}
