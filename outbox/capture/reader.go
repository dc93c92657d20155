package capture

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/overflow"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

var (
	errRestartSession = errors.New("a cache or a table has changed")
	errReassigned     = fmt.Errorf("%w: the reader has other orders", errRestartSession)
	errNotLogged      = errors.New("the log did not take the changes")
)

// reader follows one source during one term. Its fields belong to the goroutine of run.
type reader struct {
	task   *Task
	name   string
	server *binlog.Server
	state  *sourceState
	logger *slog.Logger

	mappings, pauses <-chan struct{}

	ways           map[string]way    // of the source's mappings
	loggedPosition string            // the last position that this reader has logged
	schema         binlog.Schema     // as of loggedPosition
	followed       map[string]string // the tables of the mappings whose changes are logged up to it
	gapReason      string            // why the next session must begin at the head
	retryDelay     time.Duration     // before the next session, if the last one failed
	lastWarning    string            // empty while the log is being read
	valve          overflow.Valve
	endedStream    *binlog.Stream // whose snapshots the next session takes over; nil if there is none
	verifiedAt     time.Time      // when no table had been replaced outside the log; zero after a pause or a failure

	unidentified map[string]fsm.Harm // by mapping, with the causes of its repairs meanwhile; see session.identifiable
}

// way saves reading the specification of a mapping again.
type way struct {
	revision uint64
	captured bool
}

// assignment holds the part of the replicated state that tells a reader what to capture, and from which position.
type assignment struct {
	mappings map[string]fsm.Mapping
	paused   bool
	position string
	held     []fsm.Held
}

func newReader(t *Task, name string) *reader {
	logger := t.Logger.With("source", name)
	return &reader{task: t, name: name, server: t.Sources[name], state: t.states[name], logger: logger,
		valve: overflow.Valve{Log: t.Log, Logger: logger, Wait: t.config.StuckAfter}}
}

func (r *reader) run(ctx context.Context) {
	var stopMappings, stopPauses func()
	r.mappings, stopMappings = r.task.Log.Watch("mappings", "")
	defer stopMappings()
	r.pauses, stopPauses = r.task.Log.Watch("pauses", "")
	defer stopPauses()

	defer r.state.set("", "", "")
	defer r.closeEndedStream()

	for ctx.Err() == nil {
		if err := r.step(ctx); err != nil && !errors.Is(err, errRestartSession) && ctx.Err() == nil {
			r.fail(ctx, err)
		}
	}
}

// step runs one session, or waits until there may be something to do.
func (r *reader) step(ctx context.Context) error {
	// Take the number before reading the state, or an idle reader could answer a mark that was taken after a mapping was added.
	number := r.state.begun.Add(1)
	assigned := r.currentAssignment()
	marked := r.state.marked

	if len(assigned.mappings) == 0 || assigned.paused {
		r.closeEndedStream()
	}

	switch {
	case len(assigned.mappings) == 0:
		r.state.set(StateIdle, "", "")
		r.state.drained.Store(number)
		if err := r.forget(ctx, "no cache is captured"); err != nil {
			return err
		}
	case assigned.paused:
		r.state.set(StatePaused, "", "")
		marked = nil // a paused reader can answer no mark
		r.verifiedAt = time.Time{}
	default:
		return r.session(ctx, assigned)
	}

	select {
	case <-ctx.Done():
	case <-r.mappings:
	case <-r.pauses:
	case <-marked:
	}
	return nil
}

// retire takes the stream of a session that has ended, which may be nil. It stays open only if the assignment has changed, because the
// next session then follows at once.
func (r *reader) retire(stream *binlog.Stream, cause error) {
	r.closeEndedStream()
	r.endedStream = stream
	if !errors.Is(cause, errReassigned) {
		r.closeEndedStream()
	}
}

func (r *reader) closeEndedStream() {
	if r.endedStream != nil {
		r.endedStream.Close()
		r.endedStream = nil
	}
}

func (r *reader) currentAssignment() (assigned assignment) {
	assigned.mappings = map[string]fsm.Mapping{}
	ways := make(map[string]way, len(r.ways))

	r.task.Log.View(func(s *fsm.State) {
		assigned.paused = s.RelayPaused(r.name)
		assigned.position = s.LogPosition(r.name)
		assigned.held = s.HeldAt(r.name)

		s.Mappings("", func(m fsm.Mapping) bool {
			if !m.Uses(r.name) {
				return true
			}
			m.Captured = m.CapturedAt(r.name)
			w := r.ways[m.Name]
			if w.revision != m.Revision {
				w = way{m.Revision, captured(m)}
			}
			ways[m.Name] = w
			if w.captured {
				assigned.mappings[m.Name] = m
			}
			return true
		})
	})
	r.ways = ways
	return assigned
}

// isStillAssigned reports whether the state still gives a session the same assignment.
func (r *reader) isStillAssigned(assigned assignment) bool {
	now := r.currentAssignment()
	if now.paused || !maps.EqualFunc(assigned.mappings, now.mappings, r.sameRule) {
		return false
	}
	for name, m := range now.mappings { // so that they need not be compared again
		m.Captured = assigned.mappings[name].Captured
		assigned.mappings[name] = m
	}
	return true
}

// sameRule reports whether two records of a mapping make the same keys of the same rows. A record changes with each column of
// its table, which must not interrupt the capture of all others.
func (r *reader) sameRule(a, b fsm.Mapping) bool {
	return a.Index == b.Index || (a.Revision == b.Revision && slices.Equal(r.keyColumns(a), r.keyColumns(b)))
}

// keyColumns returns the key columns of all tables of a mapping, or nil if this version cannot use it.
func (r *reader) keyColumns(m fsm.Mapping) []mapping.Column {
	rule, err := r.task.compiled.Compile(m.Name, m.Revision, m.Spec, m.Columns)
	if err != nil {
		return nil
	}
	all := rule.KeyColumns()
	for _, l := range rule.Watched() {
		all = slices.Concat(all, l.Rows.KeyColumns(), l.Referring, l.Referred)
	}
	return all
}

// fail notes why a session has ended, and waits before the next one.
func (r *reader) fail(ctx context.Context, err error) {
	fault, remedy := r.warnOnce(err)
	r.noteIncident(err)
	r.verifiedAt = time.Time{}

	if errors.Is(err, binlog.ErrLost) {
		r.gapReason = err.Error()
	}
	if unfit, ok := errors.AsType[*binlog.UnfitError](err); ok && unfit.Unlogged {
		_ = r.forget(ctx, "the server does not log all changes") // the next session fails in the same way, and tries again
	}

	r.state.set(StateFailing, fault, remedy)
	r.retryDelay = min(max(2*r.retryDelay, r.task.config.RetryMin), r.task.config.RetryMax)
	_ = pause.For(ctx, r.retryDelay) // run looks at ctx
}

// noteIncident reports how a session has ended, or with nil that one works. A failure that is not the server's counts as a success.
func (r *reader) noteIncident(err error) {
	if unfit, ok := errors.AsType[*binlog.UnfitError](err); ok {
		err = &incident.Diagnosis{Cause: unfit.Why, Next: unfit.Mend}
	}

	// The probes of the source report an outage. If they see none, the reader's own fault says more than this class does.
	unanswered := errors.Is(err, mysql.ErrUnreachable) && mysql.ErrorNumber(err) == 0
	if unanswered || errors.Is(err, errNotLogged) || errors.Is(err, binlog.ErrLost) {
		err = nil
	}
	r.task.Incidents.Note(incident.Attempt{Kind: fsm.ServerSource, Server: r.name, Activity: incident.ReadingBinlog}, err)
}

// warnOnce logs a failure, unless it is the one before. It returns its text for users.
func (r *reader) warnOnce(err error) (fault, remedy string) {
	fault = "the binary log of source " + r.name + " is not read: "
	if unfit, ok := errors.AsType[*binlog.UnfitError](err); ok {
		fault += unfit.Why
		remedy = unfit.Mend
	} else if errors.Is(err, errNotLogged) {
		fault += err.Error()
	} else {
		fault += binlog.Reason(err)
	}

	if r.lastWarning != fault {
		r.lastWarning = fault
		r.logger.Warn("cannot read the binary log; retrying", "error", err)
	}
	return fault, remedy
}

// noteRunning notes that the log is being read.
func (r *reader) noteRunning() {
	if r.lastWarning != "" {
		r.logger.Info("the binary log is read again")
		r.noteIncident(nil)
	}
	r.lastWarning = ""
	r.retryDelay = 0
	r.state.set(StateRunning, "", "")
}

// forget deletes the position, if there is one.
func (r *reader) forget(ctx context.Context, reason string) error {
	known := false
	r.task.Log.View(func(s *fsm.State) { known = s.LogPosition(r.name) != "" })
	if !known {
		return nil
	}

	_, err := r.propose(ctx, fsm.ForgetPosition{Source: r.name, Reason: reason, WallMs: uint64(time.Now().UnixMilli())})
	return err
}

// propose logs one command in an entry. A refusal is a result, not an error.
func (r *reader) propose(ctx context.Context, command fsm.Command) (fsm.Result, error) {
	results, err := leader.Propose(ctx, r.task.Log, r.task.config.ProposeTimeout, command)
	if err != nil {
		return fsm.Result{}, fmt.Errorf("%w: %w", errNotLogged, err)
	}
	return results[0], nil
}

// id returns the reader's server id. People give small numbers to their servers, so it is a large one.
func (r *reader) id() uint32 {
	sum := fnv.New32a()
	sum.Write([]byte(r.task.Log.ClusterID() + "\x00" + r.name))
	return sum.Sum32() | 1<<31
}
