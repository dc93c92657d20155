package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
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
	*suspect
	due     time.Time // for the next reading
	looks   int       // readings without a verdict
	seen    *sandwich // the reading that waits for the relay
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
	all := c.suspectsFor(keys)
	c.task.Log.View(func(state *fsm.State) {
		all = slices.DeleteFunc(all, func(s *suspect) bool {
			_, pending := state.Event(s.ref)
			_, dead := state.DeadLetter(s.ref)
			return pending || dead || state.RowPrepared(s.ref) || c.suspects[s.ref.PK] != nil
		})
	})
	var fresh []*spotSuspect
	for _, s := range all {
		if c.wrongCount(orphans) >= spotWrongMax {
			c.noteMore(orphans) // confirming it would change nothing
			break
		}
		if len(c.suspects) < spotSuspectsMax {
			c.suspects[s.ref.PK] = &spotSuspect{suspect: s}
			fresh = append(fresh, c.suspects[s.ref.PK])
		}
	}
	return c.readAgain(ctx, fresh)
}

// wrongCount counts either the confirmed keys without a row, or the other differences. They have separate limits, because
// the first may never be repaired.
func (c *spotCache) wrongCount(orphans bool) (n int) {
	for _, s := range c.suspects {
		if s.wrong != nil && (s.wrong.Class == classOrphan) == orphans {
			n++
		}
	}
	return n
}

// beginSettling notes a look that was asked for. It is settled when its suspects have their verdicts.
func (c *spotCache) beginSettling(began time.Time) {
	c.wanted, c.answered, c.settling = false, began, began
	for _, s := range c.suspects {
		if s.awaited = s.wrong == nil; !s.open {
			s.due = time.Time{}
		}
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
	var due, waiting []*spotSuspect
	for _, s := range c.unexplained() {
		switch {
		case s.seen != nil:
			waiting = append(waiting, s)
		case !time.Now().Before(s.due):
			due = append(due, s)
		}
	}
	c.judge(waiting)
	if err := c.readAgain(ctx, due); err != nil {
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

// unexplained drops the open suspects whose event has turned up since, and those whose repair has become a dead letter, which
// the status reports by itself. It returns the others.
func (c *spotCache) unexplained() []*spotSuspect {
	c.task.Log.View(func(state *fsm.State) {
		maps.DeleteFunc(c.suspects, func(_ string, s *spotSuspect) bool { _, dead := state.DeadLetter(s.ref); return dead })
	})
	all := slices.Collect(maps.Values(c.suspects))
	questions := make([]question, len(all))
	for i, s := range all {
		questions[i] = question{ref: s.ref, since: s.suspect.since}
	}
	var left []*spotSuspect
	for i, moved := range c.p.ask(questions) {
		if s := all[i]; s.open && s.wrong == nil && (moved.pending || moved.touched) {
			delete(c.suspects, s.ref.PK)
		} else {
			left = append(left, s)
		}
	}
	return left
}

// readAgain reads the rows of suspects, their keys, and the rows again, and judges them.
func (c *spotCache) readAgain(ctx context.Context, suspects []*spotSuspect) error {
	for some := range slices.Chunk(suspects, c.window(spotSuspectsMax)) {
		seen, err := c.p.reread(ctx, bareSuspects(some))
		if err != nil {
			return err
		}
		for i, s := range some {
			if seen[i].row == nil {
				if err := c.withoutRow(s, &seen[i]); err != nil {
					return err
				}
			}
			s.seen, s.due = &seen[i], time.Now()
		}
		c.judge(some)
	}
	return nil
}

func bareSuspects(suspects []*spotSuspect) []*suspect {
	out := make([]*suspect, len(suspects))
	for i, s := range suspects {
		out[i] = s.suspect
	}
	return out
}

// noRow stands for a row that does not exist, so that its keys are judged by the same rules as others.
var noRow = &mapping.Row{}

func (c *spotCache) withoutRow(s *spotSuspect, v *sandwich) error {
	v.row, v.steady, v.look = noRow, true, look{verdict: mapping.Equal}
	for i, actual := range v.actual {
		kind, err := c.p.classify(s.key, actual)
		if err != nil {
			return err
		}
		if kind == keyOrphan {
			v.look = look{verdict: mapping.Stale, at: i}
		}
	}
	return nil
}

// judge applies the rules of a reconciliation to the last readings of suspects.
func (c *spotCache) judge(suspects []*spotSuspect) {
	seen := make([]sandwich, len(suspects))
	for i, s := range suspects {
		seen[i] = *s.seen
	}
	c.p.interrogate(bareSuspects(suspects), seen)
	for i, s := range suspects {
		judge := s.rule
		if s.open {
			judge = s.confirm
		}
		ruled := judge(seen[i])
		if ruled == ruledWait && time.Since(s.due) < c.task.config.RelayWait {
			continue
		}
		s.seen = nil
		switch {
		case ruled == ruledConfirmed:
			c.confirm(s, seen[i])
		case ruled == ruledOpen:
			s.due = time.Now().Add(max(c.task.config.SpotConfirm, s.recheckAfter()))
		case ruled == ruledAgain && s.looks < looksMax:
			s.looks++
		case ruled != ruledMatch && s.wrong != nil: // it stays wrong until it is seen to be right
			s.open, s.rearms, s.due = false, 0, time.Now().Add(s.recheckAfter())
		default:
			delete(c.suspects, s.ref.PK)
		}
	}
}

// recheckAfter returns the time until a confirmed difference is read again. It grows with the age of the difference.
func (s *spotSuspect) recheckAfter() time.Duration {
	if s.wrong == nil {
		return 0
	}
	return min(max(time.Since(s.since)/2, spotRecheckMin), spotRest)
}

// confirm notes a difference. One that was known counts again only if its repair has not helped.
func (c *spotCache) confirm(s *spotSuspect, v sandwich) {
	if s.wrong == nil || s.repaired {
		class := v.look.verdict.String()
		if v.row == noRow {
			class = classOrphan
		}
		s.wrong = &spot.Example{Key: c.p.mapping.Keys(s.key)[v.look.at], Class: class}
		s.repaired, s.since = false, time.Now()
		if class != classOrphan {
			c.found = append(c.found[max(0, len(c.found)-spotSingles):], time.Now())
			c.wanted = c.wanted || !c.several() && c.more.IsZero() // to learn whether it is the only one
		}
		c.task.spots.locked(func() { c.shared.count(0, 1) })
	}
	s.open, s.awaited, s.rearms, s.due = false, false, 0, time.Now().Add(s.recheckAfter())
	if orphan := s.wrong.Class == classOrphan; c.wrongCount(orphan) > spotWrongMax {
		c.noteMore(orphan)
		delete(c.suspects, s.ref.PK)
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
	removesOrphans := schedule.Orphans && c.p.mapping.Spec().OwnsPrefix
	var singles []*spotSuspect
	var rows []fsm.RowRef
	orphans := false
	for _, s := range c.suspects {
		switch {
		case s.wrong == nil || s.repaired:
		case s.wrong.Class == classOrphan:
			orphans = orphans || removesOrphans
		case len(s.ref.PK) <= fsm.PKBytesMax:
			singles, rows = append(singles, s), append(rows, s.ref)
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
	answer, err := c.p.proposeOnce(ctx, fsm.EnqueueEvents{Events: rows})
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
	if _, err := c.p.proposeOnce(ctx, fsm.ObserveTable{Mapping: c.record.Name, Need: cause}); err != nil {
		return err
	}
	c.task.Logger.Warn(cause+"; the cache is reconciled", "mapping", c.record.Name)
	c.repairing = true
	c.publish()
	c.held, c.more, c.found = true, time.Time{}, nil
	clear(c.suspects)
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
	_, err := c.p.proposeOnce(ctx, fsm.ObserveTable{Mapping: c.record.Name, Spotted: spotted})
	if err == nil {
		c.logged, c.loggedAt = wrong, time.Now()
	}
	return err
}
