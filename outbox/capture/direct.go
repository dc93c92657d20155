package capture

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
)

// deliveredEvery is the least time between two entries that only move the position past delivered rows. The next leader
// delivers the rows after the logged position again.
const deliveredEvery = 200 * time.Millisecond

// deliver delivers the keys of a visible batch without events where that is possible, and returns the others.
func (s *session) deliver(ctx context.Context, b binlog.Batch) []binlog.Key {
	onlyKeys := len(b.Whole)+len(b.Reshaped) == 0 && b.Dependencies == nil
	if !onlyKeys {
		return b.Keys
	}

	var unremoved []binlog.Key
	b.Keys, unremoved = s.remove(ctx, b.Keys)
	return append(s.write(ctx, b), unremoved...)
}

// write is deliver for the caches that Quiesce writes.
func (s *session) write(ctx context.Context, b binlog.Batch) []binlog.Key {
	if len(b.Keys) == 0 || s.isCrowded() {
		return b.Keys
	}

	rows := s.rows(b.Keys)
	var rest []fsm.RowRef
	if s.takesImages() {
		rest = s.deliverImages(ctx, b, rows)
	} else {
		rest = s.task.Deliver(ctx, rows, 0)
	}

	s.noteDelivered(len(without(rows, rest)))
	return keysOf(rest)
}

func (s *session) noteDelivered(rows int) {
	if rows == 0 {
		return
	}
	s.delivered = true
	s.state.update(func() { s.state.status.Keys += uint64(rows) })
	s.noteRunning()
}

func keysOf(rows []fsm.RowRef) []binlog.Key {
	keys := make([]binlog.Key, len(rows))
	for i, row := range rows {
		keys[i] = binlog.Key{Mapping: row.Mapping, Key: row.PK}
	}
	return keys
}

// without returns the rows that are not among the rest, which may name a repeated row only once.
func without(rows, rest []fsm.RowRef) []fsm.RowRef {
	if len(rest) == 0 {
		return rows
	}

	left := make(map[fsm.RowRef]bool, len(rest))
	for _, row := range rest {
		left[row] = true
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row fsm.RowRef) bool { return left[row] })
}

// positionDue reports whether the position after a batch should be logged although nothing else is.
func (s *session) positionDue(b binlog.Batch) bool {
	every := s.task.config.PositionEvery
	if s.delivered {
		every = min(every, deliveredEvery)
	}

	urgent := b.Urgent || b.Dependencies != nil || s.last.Unfinished // or the next session would read that transaction again
	return b.Position != s.loggedPosition && (urgent || time.Since(s.loggedAt) >= every)
}

// logDelivered logs the position after rows that were delivered without events, at the end of a session. If that fails, the next
// session delivers them again.
func (s *session) logDelivered(ctx context.Context) {
	if s.delivered && s.last.Position != s.loggedPosition && ctx.Err() == nil {
		_ = s.log(ctx, s.last, nil, nil)
	}
}
