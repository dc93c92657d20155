package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/overflow"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// mover relays one outbox table. Its fields belong to the goroutine of run.
type mover struct {
	task   *Task
	name   string
	source Source
	state  *sourceState
	logger *slog.Logger

	fails  complaint
	logged []uint64 // rows that were logged and may still be in the table, where they only need to be deleted; at most those of one reading
	limit  int      // rows in the next reading
	poll   time.Duration

	isWithinBacklog bool // the last reading that was relayed did not reach the end of the table

	logTook   time.Duration // of the last step, for its log entry
	valve     overflow.Valve
	tableless bool // the last reading found no table
	table     tableMemory
}

func newMover(t *Task, name string) *mover {
	logger := t.Logger.With("source", name)
	return &mover{task: t, name: name, source: t.Sources[name], state: t.states[name], logger: logger, limit: t.config.RowsMax, poll: t.config.PollMin,
		valve: overflow.Valve{Log: t.Log, Logger: logger, Wait: t.config.StuckAfter},
		fails: complaint{logger: logger, what: "cannot relay the rows of the outbox table"}}
}

// run relays rows until ctx ends. A nudge ends a wait early, but not after a failure of the server or the log.
func (m *mover) run(ctx context.Context) error {
	pauses, stop := m.task.Log.Watch("pauses", "")
	defer stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		nudged := m.state.nudged
		if m.fails.failures > 0 && !m.tableless {
			nudged = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-pauses:
		case <-nudged:
			m.poll = m.task.config.PollMin
		case <-timer.C:
		}
		timer.Reset(m.step(ctx))
	}
}

var errFull = errors.New("the outbox is full: it holds its maximum of pending events")

// step relays one batch, and returns the time until the next.
func (m *mover) step(ctx context.Context) time.Duration {
	if sleep := m.task.pausedFor(m.name); sleep > 0 {
		m.state.update(func(s *Status) { s.State, s.Detail = StatePaused, "" })
		return sleep
	}
	began := time.Now()
	m.logTook = 0
	read, whole, err := m.move(ctx)
	isUnused := m.tableless && m.task.missesUnusedTable(m.name, err)
	m.noteIncident(err, isUnused)
	switch {
	case ctx.Err() != nil:
		return aLongTime
	case errors.Is(err, errFull):
		m.fails.recover()
		m.valve.Full()
		m.limit = max(m.limit/2, 1) // there may be room for fewer rows
		m.state.update(func(s *Status) { s.State, s.Detail = StateFull, "" })
		return m.task.config.FullWait
	case isUnused:
		m.fails.recover()
		m.state.update(func(s *Status) { s.State, s.Detail = StateRunning, "there is no outbox table, and no cache needs one" })
		return min(m.task.config.RetryMax, time.Second)
	case err != nil:
		m.fails.fail(reason(err), err)
		m.state.update(func(s *Status) { s.State, s.Detail = StateFailing, reason(err) })
		m.state.failed.Store(m.state.begun.Load())
		wait := pause.Doubled(m.task.config.RetryMin, m.task.config.RetryMax, m.fails.failures-1)
		_, isTableAtFault := errors.AsType[*mysql.TableError](err)
		if errors.Is(err, mysql.ErrNotPrimary) || m.tableless || isTableAtFault || errors.Is(err, mysql.ErrLocked) {
			return min(wait, time.Second) // however long a planned switch or the setup takes, rows must not wait after it
		}
		return wait
	}
	m.fails.recover()
	m.valve.Accepted()
	m.limit = min(2*m.limit, m.task.config.RowsMax)
	m.state.update(func(s *Status) { s.State, s.Detail = StateRunning, "" })
	return m.pace(read, whole, time.Since(began))
}

// errOutboxLocked is an incident, unlike the lock on a cached table, because the barriers of several caches wait for the relay.
var errOutboxLocked = &incident.Diagnosis{
	Cause: "another MySQL session holds a lock on the table quiesce_outbox, as LOCK TABLES does; end that session, or let it unlock its tables",
}

// noteIncident reports the result of a step. A failure that is not the server's counts as a success.
func (m *mover) noteIncident(err error, isUnused bool) {
	for _, other := range []error{errFull, errNotLogged, errMapper} {
		if isUnused || errors.Is(err, other) {
			err = nil
		}
	}
	if errors.Is(err, mysql.ErrLocked) {
		err = errOutboxLocked
	}
	m.task.Incidents.Note(incident.Attempt{Kind: fsm.ServerSource, Server: m.name, Activity: incident.ReadingOutbox}, err)
}

// pace returns the time until the next reading: none after a full batch, a short one after any rows, and an increasing
// one otherwise. Reading is slow if there are deleted rows that cannot be purged because a transaction may see them.
// Then the server's statements take at most half of the time. The wait for the log is part of that pause.
func (m *mover) pace(read int, whole bool, took time.Duration) time.Duration {
	switch {
	case !whole:
		return 0
	case read > 0:
		m.poll = m.task.config.PollMin
	default:
		m.poll = min(2*m.poll, m.task.config.PollMax)
	}
	server := took - m.logTook
	return max(0, m.poll-took, min(server-m.logTook, m.task.config.RetryMax))
}

// move reads the first rows, logs their events, and deletes them, in this order. So after any failure rows may be
// relayed again, but none is lost. whole is false if there may be more rows.
func (m *mover) move(ctx context.Context) (read int, whole bool, err error) {
	reading := m.state.begun.Add(1) // before the statement begins, so that a mark that was taken before is followed by a later reading
	if err := m.forget(ctx); err != nil {
		return 0, false, err
	}
	limit := m.limit
	began := time.Now()
	batch, err := m.source.Read(ctx, limit)
	m.tableless = errors.Is(err, mysql.ErrNoTables)
	if err != nil && !m.tableless {
		return 0, false, err
	}
	if err := m.noteTable(ctx, m.tableless); err != nil { // before a barrier can pass with this reading
		return 0, false, err
	}
	if m.tableless {
		m.state.absent.Store(reading)
		return 0, false, err
	}
	m.state.update(func(s *Status) { s.Oldest = batch.Oldest })
	sorted, err := m.sort(ctx, batch.Rows)
	if err != nil {
		return 0, false, err
	}
	kept, marks := m.valve.Sift(sorted.rows)
	for refs := range slices.Chunk(kept, fsm.EventsBatchMax) { // only rows with an unknown name, or with UUIDs, can exceed one entry
		if err := m.enqueue(ctx, refs); err != nil {
			return 0, false, err
		}
	}
	if err := m.need(ctx, sorted, marks); err != nil {
		return 0, false, err
	}
	m.logged = sorted.accepted
	if err := m.refuse(ctx, sorted.refused); err != nil {
		return 0, false, err
	}
	whole = len(batch.Rows) < limit
	m.isWithinBacklog = !whole
	if whole {
		m.state.reached(reading, began)
		leader.Wake(m.task.Progress)
	}
	m.state.update(func(s *Status) { s.RelayedTotal += uint64(len(sorted.accepted)) })
	return len(batch.Rows), whole, m.forget(ctx)
}

// enqueue enqueues events for rows, in one log entry.
func (m *mover) enqueue(ctx context.Context, rows []fsm.RowRef) error {
	began := time.Now()
	result, err := m.task.propose(ctx, fsm.EventsOf(rows))
	m.logTook = time.Since(began)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errNotLogged, err)
	case result.Code == fsm.CodeOutboxFull, result.Code == fsm.CodeStateFull:
		return errFull
	case result.Refused(): // a mapping was deleted meanwhile, which the next reading notices
		return fmt.Errorf("%w: %s: %s", errNotLogged, result.Code, result.Detail)
	}
	return nil
}

// need logs the mappings of which it is unknown which rows have changed, after those that are stuck. Those with a refused row only remember it:
// an application that writes invalid keys must not cause one reconciliation after another.
func (m *mover) need(ctx context.Context, rows sorted, marks []fsm.ObserveTable) error {
	for _, name := range slices.Sorted(maps.Keys(rows.whole)) {
		marks = append(marks, observe.RepairNeeded(name, fsm.CauseDescribed.With(rows.whole[name])))
	}
	for _, name := range slices.Sorted(maps.Keys(rows.missed)) {
		marks = append(marks, observe.GapWithDeletions(name, fsm.CauseDescribed.With(rows.missed[name])))
	}
	for _, mark := range marks {
		result, err := m.task.propose(ctx, mark)
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", errNotLogged, err)
		case result.Refused() && result.Code != fsm.CodeMappingNotFound:
			return fmt.Errorf("%w: %s: %s", errNotLogged, result.Code, result.Detail)
		}
	}
	return nil
}

// forget deletes the logged rows.
func (m *mover) forget(ctx context.Context) error {
	if len(m.logged) == 0 {
		return nil
	}
	// After a drop, the ids belong to other rows, and the next reading must notice that the table is missing.
	if err := m.source.Delete(ctx, m.logged); err != nil && !errors.Is(err, mysql.ErrNoTables) {
		return err
	}
	m.logged = nil
	return nil
}

// refuse moves rows that cannot become events to quiesce_refused.
func (m *mover) refuse(ctx context.Context, refused []mysql.Refusal) error {
	if len(refused) == 0 {
		return nil
	}
	if err := m.source.Refuse(ctx, refused); err != nil {
		return err
	}
	m.logger.Warn("rows of the outbox table cannot be used; they were moved to quiesce_refused", "rows", len(refused), "first", refused[0].ID, "reason", refused[0].Reason)
	m.state.update(func(s *Status) { s.RefusedTotal += uint64(len(refused)) })
	return nil
}

var errNotLogged = errors.New("the log did not take the rows")

// reason returns a class of failure for the status. It never contains a driver's text.
func reason(err error) string {
	for _, known := range []error{mysql.ErrNoTables, mysql.ErrLocked, mysql.ErrTooSlow, mysql.ErrUnreachable,
		mysql.ErrDenied, mysql.ErrNotPrimary, mysql.ErrTableChanged, errNotLogged, errMapper} {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	return "failed"
}
