package reconcile

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	spotWindowBytes  = 256 << 10 // about the largest size of the rows in one window
	spotWindowShrink = 8         // a timeout divides the rows of a window by this
)

// mappingSpotChecks has the spot checks of one revision of a mapping. It belongs to the goroutine of its source.
type mappingSpotChecks struct {
	task      *Task
	shared    *spotShared
	record    spotRecord
	table     table
	queue     compare.Queue // its Comparer is nil if the mapping cannot be used here
	suspended bool          // the cache is known to be wrong for another reason, so it is not looked at
	sweep     sweep

	rowsTurn, keysTurn time.Time
	pausedUntil        time.Time
	failures           int // in a row
	rowBytes           int // average size in the last window
	bytesRead          int // since the last turn was charged
	windowMax          int // rows in one window; see shrinkWindow

	wanted          bool      // something has happened that calls for a look now
	answered        time.Time // when the last such look began
	confirmingSince time.Time // the same, while its suspects have no verdict

	suspects           map[string]*spotSuspect // by the row's key
	confirmedAt        []time.Time             // when the latest differences were confirmed
	untrackedAt        time.Time               // when a difference was last seen that is not among the suspects; zero if none is left
	untrackedOrphansAt time.Time               // the same for keys without a row
	example            *spot.Example
	repairing          bool // the leader has asked for a reconciliation
	exampleLogged      bool // the state has, or was asked to have, an example of a difference

	notComparable   string
	notComparablePK []string
	notComparableAt time.Time

	otherMembers []string  // see spot.Report
	relapsedAt   time.Time // when a difference was last seen that a removal does not mend

	kept   string // see spot.Report
	keptAt time.Time
}

func newMappingSpotChecks(t *Task, record spotRecord) *mappingSpotChecks {
	c := &mappingSpotChecks{task: t, shared: &spotShared{revision: record.Revision, target: record.Target}, wanted: true,
		sweep: newSweep(record.Compared.Rows), suspects: map[string]*spotSuspect{}, windowMax: spotWindowMax}
	c.queue = compare.Queue{ConfirmMs: uint64(t.config.SpotConfirm.Milliseconds()), RelayWait: t.config.RelayWait, WaitingMax: spotSuspectsMax}
	c.queue.Relapses = t.relapsesOf(record.Revision)
	c.record.Compared = record.Compared

	if x := record.Spotted; x != nil { // an earlier leader has found it, and perhaps others
		c.exampleLogged = true
		c.example = &spot.Example{Key: x.Key, Class: x.Class}
		c.noteUntracked(x.Class == spot.ClassOrphan)
		c.shared.report.Wrong = true
		c.shared.report.Example = c.example
	}

	t.spots.locked(func() { t.spots.caches[record.Name] = c.shared })
	return c
}

// follow takes over what the state says now. Anything that has happened to the table or to its servers calls for a look.
func (c *mappingSpotChecks) follow(now spotRecord) {
	was := c.record
	c.record = now

	lostResidue := was.Residue != nil && now.Residue == nil
	if now.Index != was.Index || lostResidue {
		c.queue.Comparer = c.task.valueComparer(now.Mapping) // it does not retry, so that one cache does not hold up the others
	}
	usable := c.queue.Comparer != nil
	if usable {
		c.table.mapping = c.queue.Comparer.Mapping
		c.table.source = c.task.sourceOf(now.Mapping)
	}

	wasSuspended := c.suspended
	c.suspended = now.needed || now.Changed != "" || !usable

	compared := now.Compared.Reconciliation != was.Compared.Reconciliation
	if compared { // it has seen all that the spot checks have seen before
		c.sweep = newSweep(now.Compared.Rows)
		c.untrackedAt = time.Time{}
		c.confirmedAt = nil
		c.notComparable = ""
		c.exampleLogged = now.Spotted != nil
	}
	if compared && now.Compared.Orphans {
		c.untrackedOrphansAt = time.Time{}
	}
	if (wasSuspended && !c.suspended) || compared {
		c.repairing = false
	}

	if c.suspended {
		c.forgetSuspects()
		c.confirmingSince = time.Time{}
	}

	tableChanged := now.Index != was.Index || now.Origin != was.Origin || now.Captured != was.Captured
	c.wanted = c.wanted || tableChanged || compared || wasSuspended || now.servers != was.servers
	if !usable {
		c.noteHindrance("this node cannot use the cache, or its source or target")
	}
	if tableChanged || compared || wasSuspended != c.suspended {
		c.publish()
	}
}

// urgent reports whether the cache should be looked at without waiting for its turn: because somebody has asked for that, or
// because something has happened to it.
func (c *mappingSpotChecks) urgent() (asked, wanted bool) {
	if !c.confirmingSince.IsZero() || time.Now().Before(c.pausedUntil) {
		return false, false
	}
	c.task.spots.locked(func() { asked = c.shared.asked.After(c.answered) })
	return asked, c.wanted
}

func (c *mappingSpotChecks) heavy() bool { return c.rowBytes > spotRowBytes }

// window returns how many rows to read at once, at most the given number.
func (c *mappingSpotChecks) window(most int) int {
	return max(1, min(most, c.windowMax, spotWindowBytes/max(1, c.rowBytes)))
}

// shrinkWindow makes the next reads smaller after a timeout. A value with a list can have thousands of rows, and only a read that
// succeeds reveals its size. Without lists, a timeout is the server's fault, and smaller reads would only delay the checks.
func (c *mappingSpotChecks) shrinkWindow() {
	if len(c.table.mapping.Lists()) > 0 {
		c.windowMax = max(1, c.window(spotWindowMax)/spotWindowShrink)
	}
}

// growWindow doubles the limit of a window after a turn that has succeeded quickly.
func (c *mappingSpotChecks) growWindow(took time.Duration) {
	if took < spotQuickTurn {
		c.windowMax = min(2*c.windowMax, spotWindowMax)
	}
}

// compareRows compares rows with their keys, and suspects those that differ.
func (c *mappingSpotChecks) compareRows(ctx context.Context, rows []mapping.Row) error {
	bytes := mapping.BytesOf(rows) * c.table.mapping.KeyCount()
	c.bytesRead += bytes
	if len(rows) > 0 {
		c.rowBytes = bytes / len(rows)
	}

	results, err := c.queue.Comparer.Rows(ctx, rows)
	if err != nil {
		return err
	}
	c.noteOtherMembers(rows, results)

	var differing [][]string
	for i, result := range results {
		switch {
		case result.Differs():
			differing = append(differing, rows[i].Key)
		case result.Verdict == mapping.NotComparable && !result.LeftOut:
			c.noteNotComparable(result.Why, &rows[i])
		}
	}
	return c.suspect(ctx, differing, false)
}

// noteNotComparable notes a row that can have no key or no value. The row may be nil.
func (c *mappingSpotChecks) noteNotComparable(why string, row *mapping.Row) {
	c.notComparable, c.notComparablePK, c.notComparableAt = why, nil, time.Now()
	if row != nil {
		c.notComparablePK = row.PK
	}
}

// looked notes a look at rows of the table that has succeeded.
func (c *mappingSpotChecks) looked(began time.Time, rows int) {
	c.failures = 0
	c.task.spots.locked(func() {
		c.shared.report.Looked = began
		c.shared.report.Hindrance = ""
		c.shared.count(rows, 0)
	})
}

// noteHindrance notes why the cache is not looked at, and reports whether that is new.
func (c *mappingSpotChecks) noteHindrance(why string) (fresh bool) {
	c.task.spots.locked(func() {
		fresh = c.shared.report.Hindrance != why
		c.shared.report.Hindrance = why
		c.shared.scanned = nil // the scan must not wait for this cache
	})
	return fresh
}

// isWrong reports whether a confirmed difference is left that nobody repairs, or may be left.
func (c *mappingSpotChecks) isWrong() bool {
	for _, s := range c.suspects {
		if s.wrong != nil && !s.repaired {
			return true
		}
	}
	return !c.untrackedAt.IsZero() || !c.untrackedOrphansAt.IsZero()
}

// awaitsVerdict reports whether a suspect is neither confirmed nor dismissed yet.
func (c *mappingSpotChecks) awaitsVerdict() bool {
	for _, s := range c.suspects {
		if s.wrong == nil {
			return true
		}
	}
	return false
}

// noteUntracked notes a difference that is not kept among the suspects.
func (c *mappingSpotChecks) noteUntracked(orphan bool) {
	if orphan {
		c.untrackedOrphansAt = time.Now()
	} else {
		c.untrackedAt = time.Now()
	}
}

// isBetterExample reports whether a difference is a better example than another one. A wrong value is worse than a key without a row.
func isBetterExample(a, b *spot.Example) bool {
	if b == nil || (a.Class == spot.ClassOrphan) != (b.Class == spot.ClassOrphan) {
		return b == nil || b.Class == spot.ClassOrphan
	}
	return a.Key < b.Key
}

// publish shows the cache's state to other goroutines.
func (c *mappingSpotChecks) publish() {
	seenSince := c.sweep.seenSince()
	if seenSince.After(c.notComparableAt) {
		c.notComparable = ""
	}

	values, orphans := c.wrongCount(false), c.wrongCount(true)
	var example *spot.Example
	for _, s := range c.suspects {
		if s.wrong != nil && isBetterExample(s.wrong, example) {
			example = s.wrong
		}
	}

	relapsed := c.relapsedColumns()
	decided := !c.awaitsVerdict() // a suspect may be the very difference that was noted, also by an earlier leader
	c.task.spots.locked(func() {
		if decided && values == 0 && seenSince.After(c.untrackedAt) {
			c.untrackedAt = time.Time{}
		}
		// A scan must have passed all keys, and the last of them must have had their turn. Without SCAN, nothing could show more.
		scannedSince := c.shared.scannedSince.After(c.untrackedOrphansAt) || c.shared.report.Unseen != ""
		hadTurn := time.Since(c.untrackedOrphansAt) > max(c.shared.keysWithin, spotRest)
		if decided && orphans == 0 && scannedSince && hadTurn {
			c.untrackedOrphansAt = time.Time{}
		}

		wrong := example != nil || c.repairing || c.isWrong()
		keepsValue := !c.untrackedAt.IsZero() && c.example != nil && example != nil && example.Class == spot.ClassOrphan
		if (example != nil && !keepsValue) || !wrong {
			c.example = example
		}

		r := &c.shared.report
		r.Wrong = wrong
		r.Repairing = c.repairing || (wrong && !c.isWrong())
		r.Example = c.example
		r.NotComparable, r.NotComparablePK = c.notComparable, c.notComparablePK
		if decided {
			r.SeenSince = seenSince
		}
		r.Relapsed = relapsed
		if time.Since(c.keptAt) > 2*max(c.shared.keysWithin, spotRest) {
			c.kept = ""
		}
		r.Kept = c.kept
		r.OtherMembers = c.otherMembers

		c.shared.rule = nil
		c.shared.rows = c.sweep.total
		if c.suspended {
			c.shared.scanned = nil
		} else {
			c.shared.rule = c.table.mapping
		}
	})
}
