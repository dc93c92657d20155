package solo

import (
	"errors"
	"sync"

	"github.com/quiescehq/quiesce/fsm"
)

// ErrLost is returned if the caller must not learn the outcome of a proposal. See [Lossy].
var ErrLost = errors.New("solo: the answer of the log is lost")

// Apply applies operations to the state, as one entry.
type Apply func(ops ...fsm.Op) []fsm.Result

// Intercept is called for each Propose instead of the log. It may wait, change the operations, apply them or not, and
// return other results. Many goroutines call it at once.
type Intercept func(ops []fsm.Op, apply Apply) ([]fsm.Result, error)

// Lossy returns an Intercept that loses entries and answers. It calls fate with the first command of each entry, to
// decide whether the entry is applied and whether the caller learns the result. Calls of fate do not overlap.
func Lossy(fate func(fsm.Command) (apply, answer bool)) Intercept {
	var mu sync.Mutex
	return func(ops []fsm.Op, apply Apply) ([]fsm.Result, error) {
		mu.Lock()
		applied, answered := fate(ops[0].Command)
		mu.Unlock()
		if !applied {
			return nil, ErrLost
		}
		results := apply(ops...)
		if !answered {
			return nil, ErrLost
		}
		return results, nil
	}
}
