package reaper

import (
	"context"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// endRemovals logs the end of each removal of a cache whose cleanups have ended. It reports whether it must be called again even if no
// cleanup changes, because a proposal has failed or a removal waits for prepared events.
func (c *cleaner) endRemovals(ctx context.Context) (retry bool) {
	var ends []fsm.EndRemoval
	c.task.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			switch {
			case !m.IsBeingRemoved():
			case c.active[m.Removal.Cleanup] != nil: // the last batch of a cancelled cleanup must not overtake the refill
			case s.CanEndRemoval(m):
				isWritten := mapping.SpecOf(m.Spec).Mode == mapping.WriteThrough
				ends = append(ends, fsm.EndRemoval{Name: m.Name, Cleanup: m.Removal.Cleanup, Refill: isWritten})
			case s.HasPrepared(m.Name):
				retry = true
			}
			return true
		})
	})

	for _, end := range ends {
		results, err := c.task.propose(ctx, end)
		switch {
		case err != nil:
			return true
		case results[0].Refused():
			retry = true
		case results[0].Mapping != nil:
			c.task.Logger.Info("a cache was removed with its keys", "cache", end.Name)
		default:
			c.task.Logger.Warn("a cache was not removed, because the cleanup of its keys did not finish", "cache", end.Name, "cleanup", end.Cleanup)
		}
	}
	return retry
}
