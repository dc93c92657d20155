package health

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// Most dead letters have their cause in their row, whose next change replaces them. But a key of another type can disappear without any
// change in MySQL, so such rows are tried again.

const (
	classWrongType = "wrong_type" // of package outbox

	// The wait grows with the number of dead letters, so that a cache retries at most ten rows a second on average.
	deadRetryAfter     = 15 * time.Second
	deadRetryPerLetter = 100 * time.Millisecond
)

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
	return fsm.EnqueueEvents{Events: rows, LongKeys: fsm.HasLongKeys(rows)}
}
