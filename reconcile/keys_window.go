package reconcile

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// keyPart has the keys of one scan, and its cursor.
type keyPart struct {
	cursor fsm.KeyCursor
	counts fsm.KeyCounts // of this part only
	open   int           // suspects without an outcome
	found  []extraKey

	// An adopted cache has these in place of found.
	decided fsm.OrphanCounts
	samples []fsm.Difference
}

// extraKey is a confirmed key without a row.
type extraKey struct {
	ref     fsm.RowRef
	sample  *fsm.Difference
	written bool // its value has the form that Quiesce writes

	isApproved bool
}

// keyWindow has the parts that are not logged yet, in the order of the scans.
type keyWindow struct {
	parts []*keyPart
	anew  bool // the next logged part is the first one of another Life
}

// add appends a part. A part without suspects is merged into the previous one if that has none either.
func (w *keyWindow) add(part *keyPart) {
	if n := len(w.parts); n > 0 {
		if last := w.parts[n-1]; last.open+len(last.found)+part.open+len(part.found) == 0 {
			addCounts(&last.counts, part.counts)
			last.cursor = part.cursor
			return
		}
	}
	w.parts = append(w.parts, part)
}

// closed reports whether a part can be logged.
func (w *keyWindow) closed() bool { return len(w.parts) > 0 && w.parts[0].open == 0 }

// take removes and returns parts that can be logged: the first one, and more as long as their orphan keys fit into one
// checkpoint.
func (w *keyWindow) take() (taken []*keyPart) {
	found := 0
	for len(w.parts) > 0 && w.parts[0].open == 0 {
		if found += len(w.parts[0].found); found > fsm.RepairsBatchMax && len(taken) > 0 {
			break
		}
		taken, w.parts = append(taken, w.parts[0]), w.parts[1:]
	}
	return taken
}

// splitFirst makes a part of as many orphan keys as fit into one checkpoint, if the first part has more. The new part gets the
// cursor from before their scan, so that the next leader would still find the rest.
func (w *keyWindow) splitFirst(before fsm.KeyCursor) {
	const n = fsm.RepairsBatchMax
	rest := w.parts[0]
	if len(rest.found) <= n {
		return
	}
	first := &keyPart{cursor: before, counts: fsm.KeyCounts{Looked: n, Matched: n, Orphan: n}, found: rest.found[:n]}
	rest.found = rest.found[n:]
	rest.counts.Looked -= n
	rest.counts.Matched -= n
	rest.counts.Orphan -= n
	w.parts = slices.Insert(w.parts, 0, first)
}

// orphans returns the number of orphan keys that can be logged.
func (w *keyWindow) orphans() (n int) {
	for _, part := range w.parts {
		if part.open > 0 {
			break
		}
		n += len(part.found)
	}
	return n
}

func addCounts(sum *fsm.KeyCounts, part fsm.KeyCounts) {
	sum.Looked += part.Looked
	sum.Matched += part.Matched
	sum.Foreign += part.Foreign
	sum.InFlight += part.InFlight
	sum.Orphan += part.Orphan
	sum.Removed += part.Removed
}

// checkpointIfDue logs completed parts every CheckpointEvery, as soon as a checkpoint's removals are full, and without
// delay at the end.
func (k *keyPhase) checkpointIfDue(ctx context.Context, over bool) error {
	for k.window.closed() {
		if !over && k.window.orphans() < fsm.RepairsBatchMax && time.Since(k.saved) < k.config.CheckpointEvery {
			return nil
		}
		if err := k.checkpointKeys(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (k *keyPhase) checkpointKeys(ctx context.Context) error {
	record, err := k.mappingRecord()
	if err != nil {
		return err
	}
	approvedMoreThanFit := k.logged.Removals > k.logged.Keys.Removed+fsm.RepairsBatchMax
	if approvedMoreThanFit {
		k.window.splitFirst(k.logged.Scan)
	}
	parts := k.window.take()
	if err := k.noteLeftOrphans(ctx, record, parts); err != nil {
		return err
	}
	c := fsm.CheckpointKeys{ID: k.logged.ID, From: k.logged.Scan, Scan: parts[len(parts)-1].cursor, Counts: k.logged.Keys}
	c.Decided = k.logged.Decided
	if k.window.anew {
		c.Decided.Kept = 0
		c.Counts = fsm.KeyCounts{Orphan: c.Counts.Removed, Removed: c.Counts.Removed}
		k.window.anew = false
	}
	for _, part := range parts {
		addCounts(&c.Counts, part.counts)
		k.removals(&c, part.found)
		c.Decided.Deleted += part.decided.Deleted
		c.Decided.Kept += part.decided.Kept
		c.Samples = append(c.Samples, part.samples...)
	}
	return k.logKeys(ctx, c)
}

// removals adds orphan keys to a checkpoint: as examples, and to be removed if that is approved. One event
// removes all keys of one row.
func (k *keyPhase) removals(c *fsm.CheckpointKeys, found []extraKey) {
	for _, x := range found {
		if x.sample != nil {
			c.Samples = append(c.Samples, *x.sample)
		}
		if x.isApproved {
			c.Counts.Removed++
			c.Orphans = append(c.Orphans, x.ref)
		}
	}
}

func (k *keyPhase) logKeys(ctx context.Context, c fsm.CheckpointKeys) error {
	answer, err := k.propose(ctx, c)
	if err != nil {
		return err
	}
	if answer.Refused() {
		return fmt.Errorf("%w: %s", errMoved, answer.Detail)
	}
	k.logged.Phase, k.logged.Scan, k.logged.Keys = fsm.ReconciliationKeys, c.Scan, c.Counts
	k.logged.Decided = c.Decided
	k.saved = time.Now()
	return nil
}
