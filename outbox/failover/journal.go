package failover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// Journal is the log of the tasks that write to targets, or log the progress of such writes. To the first entry after a write, it adds
// the revision that a marker must have to prove that write. A new leader remembers no deliveries, so that revision is all it has to
// judge a restarted target. Entries that follow no write, as while the target is down, require nothing further.
//
// A Journal must not be copied after its first use. Its methods may be called from any goroutine.
type Journal struct {
	leader.Log
	Targets []string
	Writes  func(target string) uint64  // see outbox.Task.Writes
	Leads   func(context.Context) error // see Parts

	mu      sync.Mutex
	entries map[string]*journaled // by target
}

// journaled holds a Journal's counters and revisions for one target.
type journaled struct {
	comparisons uint64 // see NoteComparison; they count as writes
	comparedAt  time.Time

	writes   uint64 // the count that a committed entry covers
	proposed uint64 // the highest revision that an entry requires, which may not be committed yet
	promised uint64 // the revision of the last marker of a term, which later writes must exceed
}

// Propose implements [leader.Log].
func (j *Journal) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	notes, counts := j.notes()
	if len(notes) == 0 {
		return j.Log.Propose(ctx, ops...)
	}

	// An entry that is appended after the quorum has gone commits after the reboot. If the target stops first, no marker can cover it.
	if j.isNodeStopping() {
		if err := j.Leads(ctx); err != nil {
			return nil, fmt.Errorf("%w: %w", leader.ErrNotApplied, err)
		}
	}

	results, err := j.Log.Propose(ctx, slices.Concat(ops, notes)...)
	if err != nil {
		return nil, err
	}
	for target, count := range counts {
		j.update(target, func(x *journaled) { x.writes = max(x.writes, count) })
	}
	return results[:len(ops)], nil
}

// notes returns a command for each target with writes that no committed entry covers, and the counts of these writes.
func (j *Journal) notes() (notes []fsm.Op, counts map[string]uint64) {
	for _, target := range j.Targets {
		count, _ := j.count(target)
		if j.covers(target, count) {
			continue
		}

		// The writes have ended, and no marker has this revision yet. So a server whose marker has it has those writes too.
		note := fsm.NoteWrites{Target: target}
		j.View(func(s *fsm.State) { note.Revision = max(s.Revision(), requiredRevision(s, target)) + 1 })
		j.update(target, func(x *journaled) {
			note.Revision = max(note.Revision, x.promised+1)
			x.proposed = max(x.proposed, note.Revision)
		})

		if counts == nil {
			counts = map[string]uint64{}
		}
		counts[target] = count
		notes = append(notes, fsm.Op{Command: note})
	}
	return notes, counts
}

// NoteComparison records that the next entry relies on what a target has just held, although nothing was written. An older dump may
// bring back keys that the application has deleted.
func (j *Journal) NoteComparison(target string) {
	j.update(target, func(x *journaled) {
		x.comparisons++
		x.comparedAt = time.Now()
	})
}

// count returns the number of a target's writes and comparisons, and the time of the last comparison.
func (j *Journal) count(target string) (count uint64, comparedAt time.Time) {
	count = j.Writes(target)
	j.update(target, func(x *journaled) {
		count += x.comparisons
		comparedAt = x.comparedAt
	})
	return count, comparedAt
}

// isNodeStopping reports whether a node has announced that it stops.
func (j *Journal) isNodeStopping() (isStopping bool) {
	now := j.Now()
	j.View(func(s *fsm.State) {
		s.Nodes(func(n fsm.Node) bool {
			isStopping = n.LeavingUntil > now
			return !isStopping
		})
	})
	return isStopping
}

// covers reports whether committed entries cover the writes of a target up to a count.
func (j *Journal) covers(target string, count uint64) (isCovered bool) {
	j.update(target, func(x *journaled) { isCovered = x.writes >= count })
	return isCovered
}

// promise returns a revision for a marker that is written next. It also satisfies the entries that only a later leader will commit.
func (j *Journal) promise(target string) (revision uint64) {
	j.update(target, func(x *journaled) {
		x.promised = x.proposed
		revision = x.promised
	})
	return revision
}

func (j *Journal) update(target string, change func(*journaled)) {
	j.mu.Lock()
	defer j.mu.Unlock()

	if j.entries == nil {
		j.entries = map[string]*journaled{}
	}
	if j.entries[target] == nil {
		j.entries[target] = &journaled{}
	}
	change(j.entries[target])
}

// requiredRevision returns the revision that the markers of a target must have, if it has all writes on which the state relies.
func requiredRevision(s *fsm.State, target string) uint64 {
	if server, _ := s.Server(fsm.ServerTarget, target); server.Written != 0 {
		return server.Written
	}
	return lastWritten(s)
}

// lastWritten returns the revision of the last entry that may have followed writes to any target. It stands in for the journal of a target
// that has none yet, as in an old data folder. Rows that are delivered without events only move the position in a binary log, or the cursor of a fill or a fan-out.
func lastWritten(s *fsm.State) uint64 {
	return max(s.Modified("events"), s.Modified("positions"), s.Modified("reconciliations"), s.Modified("fan_outs"), s.Modified("repeat_batches"))
}
