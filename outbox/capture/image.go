package capture

import (
	"cmp"
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A server logs a commit before it makes it visible. Suppose that it was asked at some time where its log ends, and that a batch
// reaches to there. Then the last image of a row in that batch is at least as new as anything that was read before that time.
// So a delivery can treat the images like rows that were read at that time.

func (s *session) takesImages() bool { return !s.task.ReadsRows[s.name] }

// deliverImages delivers the rows of a visible batch, and returns those that need events.
func (s *session) deliverImages(ctx context.Context, b binlog.Batch, rows []fsm.RowRef) (rest []fsm.RowRef) {
	images := make([]*mapping.Image, 0, len(rows))
	for _, k := range b.Keys {
		if _, exists := s.assignment.mappings[k.Mapping]; exists { // as in rows
			images = append(images, k.Image)
		}
	}

	// Images count as read when the log ended at or before this offset. With the present time, they could overwrite newer values.
	rest, outdated := s.task.DeliverImages(ctx, rows, images, s.asOf(b.Offset))
	if !outdated || len(b.Keys) == fsm.EventsBatchMax { // after a full batch, the next one would not reach the end either
		return rest
	}

	// A row was read because an earlier read may have been newer than its image. Without an end that is later than this read, the same
	// would happen at its next change.
	asked := time.Now()
	offset, err := s.server.End(ctx, s.head)
	if err == nil && !offset.Before(b.Offset) { // otherwise the next observation finds out what is wrong
		s.noteEnd(end{asked, offset})
	}
	return rest
}

// noteEnd remembers an end of the log. It forgets those before the last one that the session has reached.
func (s *session) noteEnd(e end) {
	s.asOf(s.last.Offset)
	s.ends = append(s.ends[:min(len(s.ends), waitingMax-1)], e)
}

// asOf returns the latest time at which the log is known to have ended at or before an offset. It is zero if there is none. No
// later call may name an earlier offset.
func (s *session) asOf(offset binlog.Offset) time.Time {
	reached := func(i int) bool { return i < len(s.ends) && !offset.Before(s.ends[i].offset) }
	if !reached(0) {
		return time.Time{}
	}

	for reached(1) {
		if s.ends[0].asked.After(s.ends[1].asked) { // an observation may arrive after a later end
			s.ends[1].asked = s.ends[0].asked
		}
		s.ends = s.ends[1:]
	}
	return s.ends[0].asked
}

// WhyRead returns why the changed rows of a mapping are read, or "" if they are taken from the binary log. known is false if this
// node has yet to begin reading that log for the mapping.
func (t *Task) WhyRead(m fsm.Mapping) (why string, known bool) {
	p := t.states[m.Source]
	if p == nil || !captured(m) {
		return "its changes do not come from the binary log", true
	}
	if t.ReadsRows[m.Source] {
		return "sources." + m.Source + ".binlog.read_rows is set", true
	}

	p.update(func() {
		known = p.whyRead != nil && p.readFor[m.Name] == m.Revision
		if known {
			why = cmp.Or(p.whyRead(m.Name), p.partialRows)
		}
	})
	return why, known
}
