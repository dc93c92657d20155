package relay

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// unknownNameShownFor lets a monitor that asks each minute see a single row.
const unknownNameShownFor = 2 * time.Minute

// Notices returns a sentence for each fault of an outbox that needs a person, but shows in the status of no cache. It returns none
// unless the task runs.
func (t *Task) Notices() (notices []string) {
	for _, source := range slices.Sorted(maps.Keys(t.states)) {
		state := t.states[source]
		var isRunning bool
		var unknown unknownName
		var unpurged *mysql.TableError
		state.update(func(s *Status) {
			isRunning = s.Running
			unknown = state.unknown
			unpurged = state.unpurged
		})
		if !isRunning {
			continue
		}

		t.Log.View(func(s *fsm.State) {
			if _, isAdded := s.Mapping(unknown.name); !isAdded && time.Since(unknown.seenAt) < unknownNameShownFor {
				notices = append(notices, fmt.Sprintf("Outbox rows of source %s have named the unknown cache %q in the last two minutes, "+
					"and were moved to quiesce_refused. Correct the name in the application, and then run quiesce cache repair "+
					"for the cache that it meant. DELETE FROM quiesce_refused removes the rows.", source, unknown.name))
			}
		})

		if unpurged != nil {
			notices = append(notices, "Old fences pile up in source "+source+", because "+unpurged.Advice())
		}
	}
	return notices
}

func (p *sourceState) noteUnknown(name string) {
	p.update(func(*Status) { p.unknown = unknownName{name: name, seenAt: time.Now()} })
}

// noteUnpurged takes the result of a purge of fences.
func (p *sourceState) noteUnpurged(err error) {
	fault, _ := errors.AsType[*mysql.TableError](err)
	p.update(func(*Status) { p.unpurged = fault })
}
