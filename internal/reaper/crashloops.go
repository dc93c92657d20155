package reaper

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// crashLoopsNotedEvery is far shorter than the time for which the state keeps ended instances.
const crashLoopsNotedEvery = 30 * time.Second

// noteCrashLoops logs the crash loops that have begun or ended, so that they outlast the rows of their instances.
func (t *Task) noteCrashLoops(ctx context.Context) {
	var commands []fsm.Command
	now := t.Log.Now()
	t.Log.View(func(s *fsm.State) { commands = s.UnnotedCrashLoops(now) })
	for _, command := range commands {
		if _, err := t.propose(ctx, command); err != nil {
			return // the next round tries again
		}
	}
}

func (t *Task) watchCrashLoops(ctx context.Context) error {
	leader.Every(ctx, crashLoopsNotedEvery, nil, t.noteCrashLoops)
	return nil
}
