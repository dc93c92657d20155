package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/compare"
	"github.com/quiescehq/quiesce/internal/spot"
)

const (
	spotSuspectsMax = 100 // of one cache, while they await their verdict
	spotWrongMax    = 10  // differences of one cache that are looked at again until they are gone

	// More than spotSingles differences within spotSinglesIn are repaired by a reconciliation, and not each by an event.
	spotSingles   = 2
	spotSinglesIn = time.Minute

	// A schedule with a cap below the default shows that its operator wants to be asked. The reconciliation that a spot
	// check starts has no cap, so such a cache only reports.
	spotCapMin = 1_000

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
}

// suspect begins to check rows that seem to differ. It leaves out those whose events explain that. With orphans, the
// rows seem not to exist.
func (c *spotCache) suspect(ctx context.Context, keys [][]string, orphans bool) error {
	if len(keys) == 0 {
		return nil
	}
	var unexplained []*spotSuspect
	c.task.Log.View(func(state *fsm.State) {
		for _, key := range keys {
			ref := c.queue.Comparer.Ref(key)
			_, dead := state.DeadLetter(ref)
			if !dead && !compare.HasEvent(state, ref) {
				unexplained = append(unexplained, &spotSuspect{Suspect: compare.Suspect{Tuple: key, Ref: ref, MayBeDeleted: true, Done: c.conclude}})
			}
		}
	})
	for _, s := range unexplained {
		switch {
		case c.suspects[s.Ref.PK] != nil:
		case c.wrongCount(orphans) >= spotWrongMax:
			c.noteMore(orphans) // confirming it would change nothing
		case len(c.suspects) < spotSuspectsMax:
			c.suspects[s.Ref.PK] = s
			c.enqueue(s)
		}
	}
	return c.step(ctx)
}

func (c *spotCache) enqueue(s *spotSuspect) {
	s.queued = true
	c.queue.Add(&s.Suspect)
}

func (c *spotCache) step(ctx context.Context) error {
	c.queue.BatchSize = c.window(spotSuspectsMax)
	return c.queue.Step(ctx)
}

func (c *spotCache) forgetSuspects() {
	clear(c.suspects)
	c.queue.Clear()
}

// wrongCount counts either the confirmed keys without a row, or the other differences. They have separate limits, because
// the first may never be repaired.
func (c *spotCache) wrongCount(orphans bool) (n int) {
	for _, s := range c.suspects {
		if s.wrong != nil && (s.wrong.Class == spot.ClassOrphan) == orphans {
			n++
		}
	}
	return n
}

// beginSettling notes a look that was asked for. It is settled when its suspects have their verdicts.
func (c *spotCache) beginSettling(began time.Time) {
	c.wanted, c.answered, c.settling = false, began, began
	for _, s := range c.suspects {
		s.awaited = s.wrong == nil
		s.due = time.Time{}
	}
}

// untilRevisit returns how soon the suspects should be visited again.
func (c *spotCache) untilRevisit() time.Duration {
	switch {
	case !c.settling.IsZero():
		return spotPoll
	case c.isWrong():
		return spotRefresh
	}
	return spotRecheckMin
}

// revisit takes the next step with each suspect, and acts on those that it confirms.
func (c *spotCache) revisit(ctx context.Context) error {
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
	if err := c.repair(ctx); err != nil {
		return err
	}
	c.publish() // before the look counts as settled
	awaited := func(s *spotSuspect) bool { return s.awaited }
	if !c.settling.IsZero() && !slices.ContainsFunc(slices.Collect(maps.Values(c.suspects)), awaited) {
		c.task.spots.locked(func() { c.shared.report.Settled = c.settling })
		c.settling = time.Time{}
	}
	return c.logExample(ctx)
}

// conclude acts on the outcome of a suspect. A confirmed difference stays until it is seen to be right, and is read again ever
// more seldom.
func (c *spotCache) conclude(suspect *compare.Suspect, outcome compare.Outcome, seen *compare.Reading) {
	s := c.suspects[suspect.Ref.PK]
	if s == nil || &s.Suspect != suspect { // it has become a dead letter
		return
	}
	if outcome == compare.Confirmed {
		c.confirm(s, seen)
	}
	if outcome == compare.Dismissed || s.wrong == nil {
		delete(c.suspects, s.Ref.PK)
		return
	}
	s.queued = false
	s.due = time.Now().Add(min(max(time.Since(s.since)/2, spotRecheckMin), spotRest))
}

// confirm notes a difference. One that was known counts again only if its repair has not helped.
func (c *spotCache) confirm(s *spotSuspect, seen *compare.Reading) {
	if s.wrong == nil || s.repaired {
		s.wrong = &spot.Example{Key: seen.Key, Class: seen.Class()}
		s.repaired, s.since = false, time.Now()
		if !seen.Orphan {
			c.found = append(c.found[max(0, len(c.found)-spotSingles):], time.Now())
			c.wanted = c.wanted || !c.several() && c.more.IsZero() // to learn whether it is the only one
		}
		c.task.spots.locked(func() { c.shared.count(0, 1) })
	}
	s.awaited = false
	if orphan := s.wrong.Class == spot.ClassOrphan; c.wrongCount(orphan) > spotWrongMax {
		c.noteMore(orphan)
		delete(c.suspects, s.Ref.PK)
	}
}

func (c *spotCache) several() bool {
	return len(c.found) > spotSingles && time.Since(c.found[0]) < spotSinglesIn
}

// repair acts on the confirmed differences, if the cache has a schedule that repairs. A few keys get an event each. For
// more, and for keys without a row, whose removal needs approval, the cache is marked for a reconciliation.
func (c *spotCache) repair(ctx context.Context) error {
	schedule := c.record.schedule
	repairs := schedule.Mode != "" && schedule.Mode != fsm.ReconciliationDryRun && schedule.Cap >= spotCapMin
	if !repairs || c.record.byHand || c.repairing {
		return nil
	}
	removesOrphans := schedule.Orphans && c.table.mapping.Spec().OwnsPrefix
	var singles []*spotSuspect
	var rows []fsm.RowRef
	orphans := false
	for _, s := range c.suspects {
		switch {
		case s.wrong == nil || s.repaired:
		case s.wrong.Class == spot.ClassOrphan:
			orphans = orphans || removesOrphans
		case len(s.Ref.PK) <= fsm.PKBytesMax:
			singles, rows = append(singles, s), append(rows, s.Ref)
		}
	}
	if (orphans || len(rows) > 0) && c.task.Damaged != nil { // otherwise a repair would hide a lost trigger for a time
		c.publish()
		c.task.Damaged(ctx, c.record.Name)
	}
	switch {
	case orphans || len(rows) > 0 && (c.several() || !c.more.IsZero()):
		return c.askForReconciliation(ctx)
	case len(rows) == 0:
		return nil
	}
	answer, err := proposeOnce(ctx, c.task.Log, fsm.EnqueueEvents{Events: rows})
	if err != nil || answer.Refused() {
		return err
	}
	c.task.Logger.Warn("a spot check found keys that differ from their rows; they are written again", "mapping", c.record.Name, "keys", len(rows))
	for _, s := range singles {
		s.repaired = true
	}
	return nil
}

func (c *spotCache) askForReconciliation(ctx context.Context) error {
	const cause = "a spot check has found keys that differ from the table"
	if _, err := proposeOnce(ctx, c.task.Log, fsm.ObserveTable{Mapping: c.record.Name, Need: cause}); err != nil {
		return err
	}
	c.task.Logger.Warn(cause+"; the cache is reconciled", "mapping", c.record.Name)
	c.repairing = true
	c.publish()
	c.held, c.more, c.found = true, time.Time{}, nil
	c.forgetSuspects()
	return nil
}

// logExample keeps an example in the state for as long as a difference is left, so that the next leader knows of it.
func (c *spotCache) logExample(ctx context.Context) error {
	wrong := c.isWrong()
	if wrong == c.logged || wrong && c.example == nil {
		return nil
	}
	spotted := &fsm.Spotted{}
	if wrong {
		spotted = &fsm.Spotted{Key: c.example.Key, Class: c.example.Class}
		c.task.Logger.Warn("a spot check found keys that differ from the table", "mapping", c.record.Name,
			"next", fmt.Sprint("quiesce cache repair ", c.record.Name))
	}
	_, err := proposeOnce(ctx, c.task.Log, fsm.ObserveTable{Mapping: c.record.Name, Spotted: spotted})
	if err == nil {
		c.logged, c.loggedAt = wrong, time.Now()
	}
	return err
}
