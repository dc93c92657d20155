package outbox

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// WrittenSince returns the rows of a target whose keys this node may have written since the given time: settled since then,
// or in a running delivery. covered is false if some may have been forgotten, and for the zero time. Events
// for these rows restore the writes that a target has lost. Do not call it within Log.View.
func (t *Task) WrittenSince(target string, since time.Time) (rows []fsm.RowRef, covered bool) {
	t.mu.Lock()
	r := t.current
	mayKnowAll := since.After(t.endedAt) && !t.unlisted[target].After(since)
	t.mu.Unlock()
	if r == nil || !mayKnowAll {
		return nil, mayKnowAll
	}
	if since.Before(r.began) { // this node has delivered nothing in between
		since = r.began.Add(time.Nanosecond)
	}

	revisions := map[string]uint64{}
	t.parts.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Target == target {
				revisions[m.Name] = m.Revision
			}
			return true
		})
	})
	rows, covered = r.ledger.writtenSince(since, func(row fsm.RowRef) bool { return revisions[row.Mapping] != 0 })
	return rows, covered && !r.ledger.revisedSince(since, revisions)
}

// NoteUnlistedWrite records that a target has just received a write which no event can repeat. If the target loses it,
// [Task.WrittenSince] does not claim to know all lost writes.
func (t *Task) NoteUnlistedWrite(target string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unlisted[target] = time.Now()
	t.writes[target]++
}

// Writes returns a number that rises after each successful write to a target, and before any entry that relies on that write is proposed.
func (t *Task) Writes(target string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.writes[target]
}

func (t *Task) countWrite(target string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writes[target]++
}

// DeliveredSince reports whether a delivery of a row has ended that began after the given time. Its keys then hold
// nothing older, even if a newer event is pending. It may be called within Log.View.
func (t *Task) DeliveredSince(row fsm.RowRef, since time.Time) bool {
	t.mu.Lock()
	r := t.current
	t.mu.Unlock()
	if r == nil {
		return false
	}
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	return r.ledger.last(row).begun.After(since)
}

func (l *ledger) writtenSince(since time.Time, wanted func(fsm.RowRef) bool) (rows []fsm.RowRef, covered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := map[fsm.RowRef]bool{}
	for row := range l.claims {
		found[row] = wanted(row)
	}
	for i := range l.ring {
		if s := &l.ring[i]; !s.at.Before(since) {
			found[s.row] = wanted(s.row)
		}
	}
	for row, of := range found {
		if of {
			rows = append(rows, row)
		}
	}
	return rows, since.After(l.since)
}

// revisedSince reports whether a former revision of one of some mappings has written a row since a time. The name of that row may
// mean another row now.
func (l *ledger) revisedSince(since time.Time, revisions map[string]uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.ring, func(s settlement) bool { return !s.at.Before(since) && s.rule < revisions[s.row.Mapping] })
}
