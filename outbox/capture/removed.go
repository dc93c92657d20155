package capture

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
)

// The keys of an adopted cache are removed without events, but their rows need repeats. The session collects these rows, and logs them
// with its next position. If it ends before that, the next session reads them again.

// removedBytesMax is the size of the collected keys from which on they are logged at once.
const removedBytesMax = 128 << 10

// removed has the rows whose keys were removed since the last entry.
type removed struct {
	keys  map[string][]string // by mapping
	bytes int
}

func (r *removed) add(row fsm.RowRef) {
	if r.keys == nil {
		r.keys = map[string][]string{}
	}
	r.keys[row.Mapping] = append(r.keys[row.Mapping], row.PK)
	r.bytes += len(row.PK)
}

func (r *removed) packs() (all []fsm.RowPack) {
	for _, name := range slices.Sorted(maps.Keys(r.keys)) {
		all = append(all, fsm.PackRows(name, r.keys[name])...)
	}
	return all
}

// remove removes the keys of the adopted caches among some changes. It returns the other changes, and the changes of adopted caches that
// need events.
func (s *session) remove(ctx context.Context, keys []binlog.Key) (others, rest []binlog.Key) {
	isAdopted := func(k binlog.Key) bool {
		fitsPack := len(k.Key) <= fsm.PKBytesMax
		return fitsPack && s.rules[k.Mapping] != nil && s.rules[k.Mapping].OnlyRemoves()
	}
	if !slices.ContainsFunc(keys, isAdopted) {
		return keys, nil
	}

	rows := make([]fsm.RowRef, 0, len(keys))
	for _, k := range keys {
		if isAdopted(k) {
			rows = append(rows, fsm.RowRef{Mapping: k.Mapping, PK: k.Key})
		} else {
			others = append(others, k)
		}
	}

	undelivered := s.task.Remove(ctx, rows)
	delivered := without(rows, undelivered)
	s.noteDelivered(len(delivered))

	name, repeats := "", false
	for _, row := range delivered {
		if row.Mapping != name { // the rows of one mapping usually stand together
			name = row.Mapping
			repeats = s.rules[name].Spec().RepeatAfter() > 0
		}

		// An application that has read the old row may still store it after this invalidation. The repeat removes that stale value.
		if repeats {
			s.removed.add(row)
		}
	}
	return others, keysOf(undelivered)
}

// removedAreDue reports whether the removed rows should be logged now, even within a transaction.
func (s *session) removedAreDue() bool {
	return s.removed.bytes >= removedBytesMax || (s.removed.bytes > 0 && time.Since(s.loggedAt) >= deliveredEvery)
}

// whenRemovedAreDue returns a channel that receives at that time, or nil if no row waits.
func (s *session) whenRemovedAreDue() <-chan time.Time {
	if s.removed.bytes == 0 {
		return nil
	}
	return time.After(deliveredEvery - time.Since(s.loggedAt))
}

// logRemoved logs the removed rows at once, so that the status and the comparisons know that repeats will follow.
func (s *session) logRemoved(ctx context.Context) error {
	if s.removed.bytes == 0 {
		return nil
	}
	return s.log(ctx, s.last, nil, nil)
}
