package failover

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
)

// endingContext has a deadline whose timer has not fired yet.
type endingContext struct {
	context.Context
	deadline time.Time
}

func (c endingContext) Deadline() (time.Time, bool) { return c.deadline, true }

func TestAddress_IsNotBlamedForTheDeadlineOfACaller(t *testing.T) {
	t.Parallel()
	for left, want := range map[time.Duration]int{0: 0, time.Hour: 1} {
		name := serverName{fsm.ServerTarget, "cache"}
		a := &address{follow: func(context.Context) error { return os.ErrDeadlineExceeded }, turn: make(chan struct{}, 1)}
		task := &Task{Parts: Parts{Incidents: &incident.Board{}}, config: Default(), addresses: map[serverName]*address{name: a}}

		task.checkAddress(endingContext{t.Context(), time.Now().Add(left)}, name, 0)
		if a.failures != want {
			t.Errorf("with %v left for the caller: got %d failures of the server, want %d", left, a.failures, want)
		}
	}
}
