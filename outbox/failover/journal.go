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

// Journal is the log of the tasks that write to targets, or log the progress of such writes. A new leader remembers no deliveries, so it
// judges a restarted target by two numbers: the revision Written in the state, and the revision of the marker in Redis.
//
//  1. A delivery writes to Redis while the state is at revision 40.
//  2. The journal adds Written = 41 to the next entry. Entries that follow no write, as while Redis is down, add nothing.
//  3. The leader's next look advances the marker to 41. After a reboot, a lower marker means that Redis may have lost that write.
//  4. If the leader stops before that look, it advances the marker when its term has ended, also for entries that are not committed yet.
//  5. If Redis stops first, and the marker stays at 38, the stopping cluster turns the rows that it has delivered since then into events
//     again, and lowers Written to 38. The next leader then finds the marker high enough, and delivers those rows.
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
	return lastDelivery(s)
}

// lastDelivery returns the revision of the last entry that may have followed writes to any target. Rows that are delivered without events
// only move the position in a binary log, or the cursor of a fill or a fan-out.
//
// All markers advance with it, because the targets share the memory of recent rows, which an old marker would soon outlast. It also
// stands in for the journal of a target that has none yet, as in an old data folder.
func lastDelivery(s *fsm.State) uint64 {
	return max(s.Modified("events"), s.Modified("positions"), s.Modified("reconciliations"), s.Modified("fan_outs"), s.Modified("repeat_batches"))
}
