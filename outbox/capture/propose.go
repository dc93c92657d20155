package capture

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// This file turns the batches of a session into commands of the Raft log.

// log proposes a batch with the needs of mappings. The tables of those in identify, which must be among them, are identified
// anew: the need covers whatever happened to them until now.
func (s *session) log(ctx context.Context, b binlog.Batch, needs map[string]fsm.Harm, identify []string) error {
	rows, parents := splitParents(b.Keys)
	read := fsm.LogRead{Source: s.name, From: s.loggedPosition, To: b.Position}
	c := fsm.CaptureChanges{Read: read, Events: s.rows(rows)}
	if len(parents) > 0 {
		c.Parents = s.rows(parents)
	}
	for _, h := range b.Held {
		c.Held = append(c.Held, fsm.Held{XID: h.XID, Rows: s.rows(h.Keys), Whole: h.Whole})
	}
	c.LongKeys = fsm.HasLongKeys(c.Events) || slices.ContainsFunc(c.Held, func(h fsm.Held) bool { return fsm.HasLongKeys(h.Rows) })
	c.VeryLongKeys = fsm.HasVeryLongKeys(c.Events)

	var created map[mapping.TableName]string
	if len(identify) > 0 {
		var err error
		if created, err = s.server.Created(ctx, s.head, s.tablesOf(identify)); err != nil {
			return err
		}
	}
	deletedParents := s.deletedParents(ctx, b)
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		m := s.assignment.mappings[name]
		t := fsm.CapturedTable{Mapping: name, Revision: m.Revision, Need: needs[name].Cause, Damage: needs[name].Damage, DeletedParents: deletedParents[name]}
		if slices.Contains(identify, name) {
			t.Captured = s.identity(created, m).String()
			s.identified[name] = time.Now()
		}
		c.Tables = append(c.Tables, t)
	}

	// The removed rows go into the same command as the position. Otherwise the next leader would never invalidate them a second time.
	c.Removed = s.removed.packs()
	s.addRevisions(&c)
	if err := s.proposeUntilAccepted(ctx, &c); err != nil {
		return err
	}

	// The command is committed, so the session's copy of the state can follow it.
	s.loggedPosition = c.Read.To
	s.loggedAt = time.Now()
	s.delivered = false
	s.removed = removed{}

	raised := 0
	for _, t := range c.Tables {
		m := s.assignment.mappings[t.Mapping]
		m.Captured = cmp.Or(t.Captured, m.Captured)
		s.assignment.mappings[t.Mapping] = m
		if t.Need != "" {
			raised++
		}
	}

	s.state.update(func() {
		s.state.status.Keys += uint64(len(c.Events))
		s.state.status.Needs += uint64(raised)
	})
	return nil
}

// deletedParents returns the lines for [fsm.Need].DeletedParents by mapping, as many as fit into one command.
func (s *session) deletedParents(ctx context.Context, b binlog.Batch) map[string]string {
	parents, err := s.server.DeletedParents(ctx, b)
	if err != nil && ctx.Err() == nil {
		s.logger.Warn("cannot check the parent rows of a cascade, so its repair may ask about their keys", "error", err)
	}

	lines := map[string][]string{}
	bytesLeft := fsm.DeletedParentsBytesMax
	for _, parent := range parents {
		line := orphan.ParentLine(parent.Columns, parent.Values)
		if bytesLeft -= len(line); bytesLeft >= 0 {
			lines[parent.Mapping] = append(lines[parent.Mapping], line)
		}
	}

	joined := map[string]string{}
	for name, own := range lines {
		joined[name] = strings.Join(own, "")
	}
	return joined
}

// addRevisions adds the revisions by which a command names its rows, so that the state refuses it after a change of their mapping.
func (s *session) addRevisions(c *fsm.CaptureChanges) {
	add := func(name string) {
		if !slices.ContainsFunc(c.Tables, func(t fsm.CapturedTable) bool { return t.Mapping == name }) {
			c.Tables = append(c.Tables, fsm.CapturedTable{Mapping: name, Revision: s.assignment.mappings[name].Revision})
		}
	}

	for _, row := range slices.Concat(c.Events, c.Parents) {
		add(row.Mapping)
	}
	for _, pack := range c.Removed {
		add(pack.Mapping)
	}
}

// rows leaves out the keys of held transactions whose mapping is gone.
func (s *session) rows(keys []binlog.Key) []fsm.RowRef {
	rows, known := make([]fsm.RowRef, 0, len(keys)), ""
	for _, k := range keys {
		if k.Mapping != known {
			if _, exists := s.assignment.mappings[k.Mapping]; !exists {
				continue
			}
			known = k.Mapping
		}
		rows = append(rows, fsm.RowRef{Mapping: k.Mapping, PK: k.Key})
	}
	return rows
}

// proposeUntilAccepted proposes a command until the outbox has room for it. It removes the events of mappings that are stuck.
func (s *session) proposeUntilAccepted(ctx context.Context, c *fsm.CaptureChanges) error {
	for {
		if err := s.dropStuckEvents(ctx, c); err != nil {
			return err
		}

		result, err := s.propose(ctx, *c)
		switch {
		case err != nil:
			return err
		case !result.Refused():
			s.valve.Accepted()
			if len(c.Events) > 0 {
				s.noteRunning()
			}
			return nil
		case !s.isStillAssigned(s.assignment):
			return errReassigned
		case result.Code != fsm.CodeOutboxFull && result.Code != fsm.CodeStateFull:
			return fmt.Errorf("%w: %s", errNotLogged, result.Detail)
		}

		s.valve.Full()
		s.state.set(StateFull, "", "")
		s.warnOfPurge()
		if err := pause.For(ctx, s.task.config.FullWait); err != nil {
			return err
		}
	}
}

// dropStuckEvents leaves out the events of stuck mappings, and requests a reconciliation of those mappings instead.
func (s *session) dropStuckEvents(ctx context.Context, c *fsm.CaptureChanges) error {
	kept, marks := s.valve.Sift(c.Events)
	// Log the needs before the position passes the dropped events, or a leader that dies in between would leave their keys stale.
	for _, mark := range marks {
		result, err := s.propose(ctx, mark)
		if err != nil {
			return err
		}
		if result.Refused() {
			return fmt.Errorf("%w: %s", errNotLogged, result.Detail)
		}
	}

	c.Events = kept
	return nil
}
