package repeat

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

const (
	soonAfter  = 500 * time.Millisecond
	earlyAfter = time.Second

	stepEvery     = 50 * time.Millisecond
	idleLookEvery = 30 * time.Second // so that the status knows of a missing privilege before the first change
	proposeWithin = 10 * time.Second

	// backlogMax is the number of a mapping's pending events from which on it gets no repeated ones, which would delay its
	// first removals.
	backlogMax = 2 * fsm.EventsBatchMax
)

// Remove delivers the rows of a batch, and returns those that need events: see outbox.Task.RemoveAgain.
type Remove func(ctx context.Context, rows []fsm.RowRef) (rest []fsm.RowRef)

// Task repeats deliveries while this node leads. Its methods may be called from any goroutine, also within Log.View.
type Task struct {
	log     leader.Log
	servers map[string]Source
	remove  Remove
	logger  *slog.Logger

	sources atomic.Pointer[map[string]*source] // of the present term
	delays  sync.Map                           // mapping name -> delay
}

// delay caches a setting of one revision of a mapping, because reading a specification takes longer than all else here.
type delay struct {
	revision uint64
	after    time.Duration
}

// New returns a task, and starts nothing.
func New(log leader.Log, sources map[string]Source, remove Remove, logger *slog.Logger) *Task {
	t := &Task{log: log, servers: sources, remove: remove, logger: logger}
	t.sources.Store(&map[string]*source{})
	return t
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "repeat" }

// Run watches the sources and proposes steps until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	t.delays.Clear()
	sources := map[string]*source{}
	for name, servers := range t.servers {
		sources[name] = newSource(name, servers, t.log.Now)
	}
	t.sources.Store(&sources)
	var running sync.WaitGroup
	for name, s := range sources {
		running.Go(func() { t.watch(ctx, name, s) })
	}
	batches := &batchSteps{Task: t, taken: map[stepOf]cursor{}}
	for ctx.Err() == nil {
		t.whileIdle(ctx, func() bool { return !t.step(ctx) })
		if more := batches.take(ctx); !more {
			_ = pause.For(ctx, stepEvery) // the loop looks at ctx
		}
	}
	running.Wait()
	return nil
}

// whileIdle calls idle, and if it returns true waits until there may be work.
func (t *Task) whileIdle(ctx context.Context, idle func() bool) {
	repeats, stopRepeats := t.log.Watch("repeats", "")
	defer stopRepeats()
	batches, stopBatches := t.log.Watch("repeat_batches", "")
	defer stopBatches()
	needs, stopNeeds := t.log.Watch("needs", "")
	defer stopNeeds()
	mappings, stopMappings := t.log.Watch("mappings", "")
	defer stopMappings()
	if !idle() {
		return
	}
	select {
	case <-ctx.Done():
	case <-repeats:
	case <-batches:
	case <-needs:
	case <-mappings:
	case <-time.After(idleLookEvery):
	}
}

// watch follows the horizon of a source while something waits for it.
func (t *Task) watch(ctx context.Context, name string, s *source) {
	defer s.release()
	var looked time.Time
	for ctx.Err() == nil {
		var used, awaited bool
		t.whileIdle(ctx, func() bool {
			used, awaited = t.interestIn(name)
			awaited = awaited || (used && time.Since(looked) >= idleLookEvery)
			return !awaited
		})
		if !awaited {
			_ = pause.For(ctx, stepEvery) // the rows of other sources may wake it all the time
			continue
		}
		looked = time.Now()
		s.look(ctx)
		_ = pause.For(ctx, mysql.TransactionReadsEvery-time.Since(looked)) // a reading that fails may not have waited
	}
}

// interestIn reports whether a source has a mapping with repeats, and whether one of these waits for its horizon.
func (t *Task) interestIn(source string) (used, awaited bool) {
	t.log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if !m.Uses(source) || t.delayOf(m) == 0 {
				return true
			}
			rows, _ := s.Repeats(m.Name)
			need, needed := s.NeedOf(m.Name)
			used, awaited = true, rows > 0 || (needed && need.Reconciliation == 0)
			return !awaited
		})
	})
	return used, awaited
}

func (t *Task) delayOf(m fsm.Mapping) time.Duration {
	if known, ok := t.delays.Load(m.Name); ok && known.(delay).revision == m.Revision {
		return known.(delay).after
	}
	after := tempo.Of(mapping.SpecOf(m.Spec).RepeatAfter())
	t.delays.Store(m.Name, delay{m.Revision, after})
	return after
}

// step proposes the steps that are due. It reports whether any row waits.
func (t *Task) step(ctx context.Context) (waiting bool) {
	var due []fsm.Command
	now := t.log.Now()
	t.log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			rows, _ := s.Repeats(m.Name)
			waiting = waiting || rows > 0
			if rows == 0 || hasBacklog(s, m) {
				return true
			}
			for _, c := range t.stepsOf(m, now) {
				if s.RepeatsDue(c) {
					due = append(due, c)
				}
			}
			return true
		})
	})
	t.propose(ctx, due)
	return waiting
}

func hasBacklog(s *fsm.State, m fsm.Mapping) bool {
	return s.Pending(m.Name) >= backlogMax || s.Crowded(m.Name)
}

// propose logs some commands, if there are any. After a failure, they are due again.
func (t *Task) propose(ctx context.Context, due []fsm.Command) {
	if len(due) == 0 {
		return
	}
	if _, err := leader.Propose(ctx, t.log, proposeWithin, due...); err != nil && ctx.Err() == nil {
		t.logger.Warn("a delayed second invalidation failed; retrying", "error", err)
		_ = pause.For(ctx, time.Second) // the caller looks at ctx
	}
}

// stepsOf returns the steps that may be due. The later ones come first, so that a row skips those that they make needless.
func (t *Task) stepsOf(m fsm.Mapping, now uint64) []fsm.RepeatEvents {
	after := t.delayOf(m)
	if after == 0 { // the setting was turned off while rows were waiting
		return []fsm.RepeatEvents{{Mapping: m.Name, Step: fsm.RepeatLast, Before: now}}
	}
	held := t.horizon(m, now, 0)
	return []fsm.RepeatEvents{
		{Mapping: m.Name, Step: fsm.RepeatLast, Before: t.horizon(m, now, after)},
		{Mapping: m.Name, Step: fsm.RepeatSoon, Before: t.horizon(m, now, soonAfter)},
		{Mapping: m.Name, Step: fsm.RepeatOverdue, From: held, Before: before(now, tempo.Of(mapping.OverdueAfter))},
		{Mapping: m.Name, Step: fsm.RepeatEarly, From: held, Before: before(now, earlyAfter)},
	}
}

// horizon returns the earliest one of a mapping's sources.
func (t *Task) horizon(m fsm.Mapping, now uint64, ago time.Duration) uint64 {
	earliest := uint64(math.MaxUint64)
	for _, name := range m.AllSources() {
		s := (*t.sources.Load())[name]
		if s == nil {
			return 0
		}
		earliest = min(earliest, s.horizon(now, ago))
	}
	return earliest
}

// Report returns what is known about the sources of a mapping, of which the one counts that is furthest behind.
func (t *Task) Report(m fsm.Mapping, now uint64) observe.Horizon {
	all := t.reportOf(m.Source, m, now)
	for _, source := range m.AllSources()[1:] {
		next := t.reportOf(source, m, now)
		if next.Now < all.Now {
			all.Now = next.Now
			all.HeldBy = next.HeldBy
		}
		all.Earlier = min(all.Earlier, next.Earlier)
		all.Blind = cmp.Or(all.Blind, next.Blind)
		all.Grant = cmp.Or(all.Grant, next.Grant)
	}
	return all
}

func (t *Task) reportOf(source string, m fsm.Mapping, now uint64) observe.Horizon {
	s := (*t.sources.Load())[source]
	if s == nil {
		return observe.Horizon{HeldBy: "source " + source + ", which the leader's configuration lacks"}
	}
	earlier := s.horizon(now, t.delayOf(m))
	s.mu.Lock()
	defer s.mu.Unlock()
	r := observe.Horizon{Earlier: earlier, HeldBy: s.heldBy, Blind: s.blind, Grant: s.grant}
	if n := len(s.history); n > 0 {
		r.Now = s.history[n-1].horizon
	}
	return r
}
