package relay

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mysql"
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
		var missing, unpurged *mysql.TableError
		state.update(func(s *Status) {
			isRunning = s.Running
			unknown = state.unknown
			missing = state.missing
			unpurged = state.unpurged
		})
		if !isRunning {
			continue
		}

		t.Log.View(func(s *fsm.State) {
			if _, isAdded := s.Mapping(unknown.name); !isAdded && time.Since(unknown.seenAt) < unknownNameShownFor {
				notices = append(notices, fmt.Sprintf("Outbox rows of source %s have named the unknown cache %q in the last two minutes, "+
					"and were moved to quiesce_refused. Correct the name in the application, and then run quiesce cache repair "+
					"for the cache that it meant.", source, unknown.name))
			}

			// A cache with the gap reports the table itself. One that was added without the table has lost nothing.
			if missing != nil && slices.ContainsFunc(usersOfTable(s, source), func(user fsm.Mapping) bool { return !hasTableGap(user) }) {
				notices = append(notices, "Applications cannot report changes in source "+source+", because "+missing.Advice())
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

// noteFault stores the fault of a table that an error has, or nil, in one of the state's fields.
func (p *sourceState) noteFault(field **mysql.TableError, err error) {
	fault, _ := errors.AsType[*mysql.TableError](err)
	p.update(func(*Status) { *field = fault })
}
