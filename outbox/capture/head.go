package capture

import (
	"context"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	waitingMax = 64 // observations; further ones take the place of the last
	restFactor = 4  // the pause after a request for the head, in times that it took
)

// observation is the end of the log, and the tables as they were just before.
type observation struct {
	number  uint32 // of its request for the head; it answers the marks with lower numbers
	at      time.Time
	created map[mapping.TableName]string
	shards  []listing
	head    binlog.Head
	err     error
}

// watch asks for the head until ctx ends: at intervals, and when a mark was taken. It runs beside the session, and only
// uses fields that never change, or are atomic.
func (s *session) watch(ctx context.Context, observations chan<- observation) {
	var shards lister
	every := s.task.config.HeadEvery
	for earlier := s.head; ; {
		// Take the number and the time before any request, or a head from before a mark could answer that mark.
		seen := observation{number: s.state.begun.Add(1), at: time.Now()}
		seen.created, seen.err = s.server.Created(ctx, s.head, *s.tables.Load())
		if seen.err == nil {
			seen.shards, seen.err = s.listDue(ctx, &shards)
		}
		if seen.err == nil {
			// Ask for the head last. All logged DDL that the tables reflect then lies before it, and is not mistaken for an unlogged change.
			seen.head, seen.err = s.server.Look(ctx)
		}
		if seen.err == nil {
			// Offsets of another server, or of a log that has gone back, could look as if the stream had already reached them.
			seen.err, earlier = seen.head.Continues(earlier), seen.head
		}

		rest := min(restFactor*time.Since(seen.at), s.task.config.HeadEvery)
		select {
		case observations <- seen:
		case <-ctx.Done():
			return
		}

		_ = pause.For(ctx, rest) // the select looks at ctx
		select {
		case <-time.After(every - rest):
			every = s.task.config.HeadEvery
		case <-s.state.marked: // the status of the caches takes a mark about as often, and one request can serve both
			every = s.task.config.HeadEvery * 3 / 2
		case <-ctx.Done():
			return
		}
	}
}

// note takes an observation. A server that is slow to answer does not end the session, which may be within a large transaction.
func (s *session) note(ctx context.Context, seen observation) error {
	if errors.Is(seen.err, mysql.ErrUnreachable) {
		fault, remedy := s.warnOnce(seen.err)
		s.state.set(StateFailing, fault, remedy)
		return nil
	}
	if seen.err != nil {
		return seen.err
	}

	for _, found := range seen.shards {
		found.before = seen.head.Offset
		// Keep the older listing. If each new one replaced it, a stream that stays behind would never reach a listing to check.
		if _, waits := s.listings[found.mapping]; !waits {
			s.listings[found.mapping] = found
		}
	}

	s.noteEnd(end{seen.at, seen.head.Offset})
	s.state.update(func() { s.state.partialRows = seen.head.PartialRows() })
	s.waiting = append(s.waiting[:min(len(s.waiting), waitingMax-1)], seen)

	if s.last.Offset.File == "" { // the server has not begun to send
		return nil
	}
	if behind, err := s.server.Between(ctx, s.last.Offset, seen.head); err == nil { // otherwise the next observation tells
		s.state.update(func() {
			s.state.status.BehindBytes, s.state.status.Retention = behind, seen.head.Retention
			if behind > 0 && !s.last.Time.IsZero() && len(s.waiting) > 1 { // it has not reached the observation before, either
				s.state.current = s.last.Time
			}
		})
	}

	s.warnOfPurge()
	return nil
}

func (s *session) warnOfPurge() {
	status := s.state.show()
	if status.nearPurge() && !s.warnedOfPurge {
		s.logger.Warn("MySQL may purge its binary log before it is read; the caches would then need a reconciliation", "reason", status.purgeWarning())
	}
	s.warnedOfPurge = status.nearPurge()
}

// pass answers the marks up to the last observation that the stream has reached.
func (s *session) pass(ctx context.Context) error {
	n := 0
	for n < len(s.waiting) && !s.last.Offset.Before(s.waiting[n].head.Offset) {
		n++
	}
	if n == 0 {
		return nil
	}

	// Of the listings that the stream has reached, the newest counts. An older one may be from before a shard was replaced.
	for _, reached := range s.waiting[:n] {
		for _, found := range reached.shards {
			s.listings[found.mapping] = found
		}
	}

	seen := s.waiting[n-1]
	s.waiting = s.waiting[n:]

	// Reaching the offset is not enough: a mapping, a table or a shard may have changed without a trace in the binary log.
	if err := s.checkAssignment(); err != nil {
		return err
	}
	if err := s.checkTables(ctx, seen); err != nil {
		return err
	}
	if err := s.checkListings(ctx); err != nil {
		return err
	}
	if err := s.logRemoved(ctx); err != nil {
		return err
	}

	s.noteRunning()
	s.verifiedAt = seen.at
	s.state.update(func() {
		if s.state.current = seen.at; len(s.waiting) == 0 {
			s.state.status.BehindBytes = 0
		}
	})

	// Answer the marks only after the checks have logged their needs, or a barrier could pass over a table that was replaced.
	s.state.drained.Store(seen.number)
	s.tablesChecked = true
	s.noteRead(seen.at)
	return nil
}
