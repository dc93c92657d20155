package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Parts has the dependencies of a Task. All are required. Sources are keyed by the names in the configuration, and must not
// change after New.
type Parts struct {
	Log     leader.Log
	Mapper  Mapper
	Sources map[string]Source
	Logger  *slog.Logger
	// Unused reports whether no mapping needs the outbox table of a source, so that it may be missing.
	Unused func(source string) bool
	// Incidents is told the result of each reading of an outbox table.
	Incidents *incident.Board
	// Progress gets a signal, if it has room, when [Task.ReadAsOf] has advanced.
	Progress chan<- struct{}
	// NoteUnkeyed is told of a changed row that cannot have a key.
	NoteUnkeyed func(name string, row mapping.UnkeyedRow)
}

// Task relays the outbox tables of its sources and checks their fences, while its node leads. Its methods may be called
// from any goroutine; only one may call Run at a time.
type Task struct {
	config Config
	Parts
	states map[string]*sourceState
}

// New returns a task. It checks the configuration, and starts nothing.
func New(config Config, parts Parts) (*Task, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	t := &Task{config: config, Parts: parts, states: map[string]*sourceState{}}
	for name := range parts.Sources {
		t.states[name] = newSourceState(name)
	}
	return t, nil
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "relay" }

// Run relays until ctx ends, and then returns nil. It is called again in each term of this node, but never twice at
// once.
func (t *Task) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { <-ctx.Done(); return nil }) // also without sources, because a task that returns is started again
	for _, name := range slices.Sorted(maps.Keys(t.Sources)) {
		t.states[name].begin()
		defer t.states[name].end()
		group.Go(func() error { return newMover(t, name).run(ctx) })
		group.Go(func() error { return newProber(t, name).run(ctx) })
		group.Go(func() error { return newPurger(t, name).run(ctx) })
	}
	return group.Wait()
}

// Serves reports whether the source has a relay, which also checks its fences.
func (t *Task) Serves(source string) bool { return t.states[source] != nil }

// Nudge makes the relay of a source read its table now. It returns false if there is no relay.
func (t *Task) Nudge(source string) bool {
	p, ok := t.states[source]
	if ok {
		p.nudge()
	}
	return ok
}

// Mark returns a mark for the present moment. See [Task.Drained].
func (t *Task) Mark(source string) uint64 {
	if p, ok := t.states[source]; ok {
		return p.begun.Load()
	}
	return 0
}

// Drained reports whether all rows that were visible in a source's outbox table at the time of the mark have become
// events or were refused. It needs a reading that began later and reached the end of the table, with all its rows in
// the log.
//
// The rows of a transaction become visible together. So read a table first, then take the mark: when Drained returns
// true, all events of what was read are in the log. A source without a relay has no such rows, and Drained returns
// true. While a relay is paused, fails, or fills a batch with each reading, it returns false.
func (t *Task) Drained(source string, mark uint64) bool {
	p, ok := t.states[source]
	return !ok || p.drained.Load() > mark
}

// ReadAsOf returns a time such that all rows that were visible then in a source's outbox table have become events or were refused.
// It is zero if there is none. stuck means that the table is not being read.
func (t *Task) ReadAsOf(source string) (asOf time.Time, stuck bool) {
	p, ok := t.states[source]
	if !ok {
		return time.Time{}, true
	}
	p.update(func(s *Status) {
		asOf = p.readAsOf
		stuck = s.State == StateFull || s.State == StateFailing
	})
	return asOf, stuck
}

// Absent reports whether a reading after the mark found that the source has no outbox table.
func (t *Task) Absent(source string, mark uint64) bool {
	p, ok := t.states[source]
	return ok && p.absent.Load() > mark
}

// Failed reports whether an attempt to relay the rows of a source has begun after the mark, and has failed.
func (t *Task) Failed(source string, mark uint64) bool {
	p, ok := t.states[source]
	return ok && p.failed.Load() > mark
}

// IsFailing reports whether the last attempt to relay the rows of a source has failed.
func (t *Task) IsFailing(source string) bool {
	p, ok := t.states[source]
	return ok && p.show().State == StateFailing
}

// propose logs one command in an entry. A refusal is a result, not an error.
func (t *Task) propose(ctx context.Context, command fsm.Command) (fsm.Result, error) {
	results, err := leader.Propose(ctx, t.Log, t.config.ProposeTimeout, command)
	if err != nil {
		return fsm.Result{}, err
	}
	if len(results) != 1 {
		return fsm.Result{}, fmt.Errorf("relay: %d results for one command", len(results))
	}
	return results[0], nil
}

// pausedFor returns how long the relay of a source, and the checks of its fences, may sleep, or 0 if they should work. The end of a
// pause wakes them. They also rest while they would take rows that the cluster of a restored backup may still need.
func (t *Task) pausedFor(source string) (sleep time.Duration) {
	t.Log.View(func(s *fsm.State) {
		switch {
		case s.RelayPaused(source):
			sleep = aLongTime
		case s.IsIdle(source):
			sleep = time.Second
		}
	})
	return sleep
}

// missesUnusedTable reports whether an error only means that a source lacks the tables, which no mapping needs.
func (t *Task) missesUnusedTable(source string, err error) bool {
	return errors.Is(err, mysql.ErrNoTables) && t.Unused(source)
}

// complaint logs a failure once, and again only if it changes.
type complaint struct {
	logger   *slog.Logger
	what     string
	said     string
	failures int
}

func (c *complaint) fail(reason string, err error) {
	c.failures++
	if c.said != reason {
		c.said = reason
		c.logger.Warn(c.what, "reason", reason, "error", err)
	}
}

func (c *complaint) recover() {
	if c.said != "" {
		c.logger.Info(c.what + ": over")
	}
	c.said, c.failures = "", 0
}

// aLongTime is the wait of a goroutine that something else will wake.
const aLongTime = time.Hour
