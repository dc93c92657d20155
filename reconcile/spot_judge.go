package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	spotSuspectsMax = 100 // of one cache, while they await their verdict
	spotWrongMax    = 10  // differences of one cache that are looked at again until they are gone

	// More than spotSingles differences within spotSinglesIn count as many.
	spotSingles   = 2
	spotSinglesIn = time.Minute

	spotRecheckMin = 100 * time.Millisecond
)

// spotSuspect is a row whose keys seem to differ, or are known to.
type spotSuspect struct {
	compare.Suspect
	queued  bool
	due     time.Time // when a confirmed difference is queued again
	awaited bool      // a look that somebody has asked for is not settled before this one has a verdict

	wrong    *spot.Example // set once it is confirmed, until it is gone
	repaired bool          // an event was enqueued for it
	since    time.Time     // when it was confirmed
	removal  compare.Removal
}

// suspect begins to check rows that seem to differ. It leaves out those whose events explain that. With orphans, the
// rows seem not to exist.
func (c *mappingSpotChecks) suspect(ctx context.Context, keys [][]string, orphans bool) error {
	if len(keys) == 0 {
		return nil
	}

	var unexplained []*spotSuspect
	c.task.Log.View(func(state *fsm.State) {
		for _, key := range keys {
			ref := c.queue.Comparer.Ref(key)
			_, dead := state.DeadLetter(ref)
			if !dead && !compare.HasEvent(state, ref) {
				unexplained = append(unexplained, &spotSuspect{Tuple: key, Ref: ref, MayBeDeleted: true, Done: c.conclude})
			}
		}
	})

	for _, s := range unexplained {
		switch {
		case c.suspects[s.Ref.PK] != nil:
		case c.wrongCount(orphans) >= spotWrongMax:
			c.noteUntracked(orphans) // confirming it would change nothing
		case len(c.suspects) < spotSuspectsMax:
			c.suspects[s.Ref.PK] = s
			c.enqueue(s)
		}
	}
	return c.step(ctx)
}

func (c *mappingSpotChecks) enqueue(s *spotSuspect) {
	s.queued = true
	c.queue.Add(&s.Suspect)
}

func (c *mappingSpotChecks) step(ctx context.Context) error {
	c.queue.BatchSize = c.window(spotSuspectsMax)
	return c.queue.Step(ctx)
}

func (c *mappingSpotChecks) forgetSuspects() {
	clear(c.suspects)
	c.queue.Clear()
}

// wrongCount counts either the confirmed keys without a row, or the other differences. They have separate limits, because
// the first may never be repaired.
func (c *mappingSpotChecks) wrongCount(orphans bool) (n int) {
	for _, s := range c.suspects {
		if s.wrong != nil && (s.wrong.Class == spot.ClassOrphan) == orphans {
			n++
		}
	}
	return n
}

// beginConfirming notes a look that was asked for. It is settled when its suspects have their verdicts.
func (c *mappingSpotChecks) beginConfirming(began time.Time) {
	c.wanted = false
	c.answered = began
	c.confirmingSince = began
	for _, s := range c.suspects {
		s.awaited = s.wrong == nil
		s.due = time.Time{}
	}
}

// untilRevisit returns how soon the suspects should be visited again.
func (c *mappingSpotChecks) untilRevisit() time.Duration {
	switch {
	case !c.confirmingSince.IsZero():
		return spotPoll
	case c.isWrong():
		return spotRefresh
	}
	return spotRecheckMin
}

// revisit takes the next step with each suspect, and reports those that it confirms.
func (c *mappingSpotChecks) revisit(ctx context.Context) error {
	c.task.Log.View(func(state *fsm.State) { // the status reports a dead letter by itself
		maps.DeleteFunc(c.suspects, func(_ string, s *spotSuspect) bool { _, dead := state.DeadLetter(s.Ref); return dead })
	})

	c.queue.ReleaseChanged()
	for _, s := range c.suspects {
		if !s.queued && !time.Now().Before(s.due) {
			c.enqueue(s)
		}
	}
	if err := c.step(ctx); err != nil {
		return err
	}

	if err := c.report(ctx); err != nil {
		return err
	}
	c.publish() // before the look counts as settled

	awaited := func(s *spotSuspect) bool { return s.awaited }
	if !c.confirmingSince.IsZero() && !slices.ContainsFunc(slices.Collect(maps.Values(c.suspects)), awaited) {
		c.task.spots.locked(func() { c.shared.report.Settled = c.confirmingSince })
		c.confirmingSince = time.Time{}
	}
	return c.logExample(ctx)
}

// conclude acts on the outcome of a suspect. A confirmed difference stays until it is seen to be right, and is read again ever
// more seldom.
func (c *mappingSpotChecks) conclude(suspect *compare.Suspect, outcome compare.Outcome, seen *compare.Reading) {
	s := c.suspects[suspect.Ref.PK]
	if s == nil || &s.Suspect != suspect { // it has become a dead letter
		return
	}

	if outcome == compare.Confirmed {
		c.confirm(s, seen)
	}
	if outcome == compare.Dismissed && seen.IsKept() {
		c.kept = seen.Key
		c.keptAt = time.Now()
	}
	if outcome == compare.Dismissed && seen.Relapsed {
		c.relapsedAt = time.Now()
	}
	if outcome == compare.Dismissed && seen.Verdict == mapping.NotComparable {
		c.noteNotComparable(seen.Why, seen.Row)
	}

	// A row that keeps changing, or whose repeats wait for a transaction, never gets a verdict. Its key is repaired all the same.
	isRightNow := seen != nil && seen.Agrees()
	if outcome == compare.Dismissed || s.wrong == nil || isRightNow {
		delete(c.suspects, s.Ref.PK)
		return
	}
	s.queued = false
	s.due = time.Now().Add(min(max(time.Since(s.since)/2, spotRecheckMin), spotRest))
}

// confirm notes a difference. One that was known counts again only if its repair has not helped.
func (c *mappingSpotChecks) confirm(s *spotSuspect, seen *compare.Reading) {
	if s.wrong == nil || s.repaired {
		s.wrong = &spot.Example{Key: seen.Key, Class: seen.Class()}
		s.repaired, s.since = false, time.Now()
		if !seen.Orphan {
			c.confirmedAt = append(c.confirmedAt[max(0, len(c.confirmedAt)-spotSingles):], time.Now())
			c.wanted = c.wanted || (!c.hasManyDifferences() && c.untrackedAt.IsZero()) // to learn whether it is the only one
		}
		c.task.spots.locked(func() { c.shared.count(0, 1) })
	}

	s.awaited = false
	s.removal = seen.Removal()
	if orphan := s.wrong.Class == spot.ClassOrphan; c.wrongCount(orphan) > spotWrongMax {
		c.noteUntracked(orphan)
		delete(c.suspects, s.Ref.PK)
	}
}

func (c *mappingSpotChecks) hasManyDifferences() bool {
	return len(c.confirmedAt) > spotSingles && time.Since(c.confirmedAt[0]) < spotSinglesIn
}

// report passes the confirmed differences on, and notes what was done about them.
func (c *mappingSpotChecks) report(ctx context.Context) error {
	found := spot.Found{Many: c.hasManyDifferences() || !c.untrackedAt.IsZero()}
	for _, s := range c.suspects {
		switch {
		case s.wrong == nil || s.repaired:
		case s.wrong.Class == spot.ClassOrphan:
			found.Orphans = true
		case len(s.Ref.PK) <= fsm.VeryLongPKBytesMax:
			found.Rows = append(found.Rows, s.Ref)
		}
	}
	nothingNew := len(found.Rows) == 0 && !found.Orphans
	if c.repairing || nothingNew {
		return nil
	}

	c.publish() // the search for the cause may take some time
	remedy, err := c.task.Found(ctx, c.record.Name, found)
	if err != nil {
		return fmt.Errorf("%w: %w", errLog, err)
	}

	switch remedy {
	case spot.Rewritten:
		for _, row := range found.Rows {
			c.suspects[row.PK].repaired = true
			c.queue.Relapses.Removed(c.suspects[row.PK].removal)
		}
	case spot.Reconciled:
		c.repairing = true
		c.publish()
		c.suspendUntilReconciled()
	}
	return nil
}

// suspendUntilReconciled stops the spot checks, and forgets the differences that the reconciliation will repair.
func (c *mappingSpotChecks) suspendUntilReconciled() {
	c.suspended = true
	c.untrackedAt = time.Time{}
	c.confirmedAt = nil
	c.forgetSuspects()
}

// logExample keeps an example in the state for as long as a difference is left, so that the next leader knows of it.
func (c *mappingSpotChecks) logExample(ctx context.Context) error {
	wrong := c.isWrong()
	if wrong == c.exampleLogged || (wrong && c.example == nil) {
		return nil
	}

	spotted := &fsm.Spotted{}
	if wrong {
		spotted = &fsm.Spotted{Key: c.example.Key, Class: c.example.Class}
		c.task.Logger.Warn("a spot check found keys that differ from the table", "mapping", c.record.Name,
			"next", fmt.Sprint("quiesce cache status ", c.record.Name))
	}

	_, err := proposeOnce(ctx, c.task.Log, observe.SpotCheck(c.record.Name, spotted))
	if err == nil {
		c.exampleLogged = wrong
	}
	return err
}
