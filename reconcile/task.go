package reconcile

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// Parts has the dependencies of a Task. All but Forms and Exact are required: see [WithoutCluster]. Sources and Targets are keyed
// by the names that mappings use, and must not change after New.
type Parts struct {
	Log          leader.Log
	Logger       *slog.Logger
	Sources      map[string]Source
	Targets      map[string]Target
	Shards       *shard.Reader // reads the rows of sharded mappings
	Acknowledged Acknowledgements
	Relays       Relays
	BinlogRelays Relays           // replaces Relays for the mappings that follow the binary log
	Incidents    *incident.Board  // is told while MySQL denies a reconciliation its rows
	Mappings     *mapping.Cache   // shared with other users of compiled mappings
	Clock        func() time.Time // wall clock for schedules and their windows

	Forms *forms.Rules // for a cache that another program writes; nil: values are the bytes that Quiesce writes
	Exact bool         // without Forms: that also holds for values that readers have stored

	// Tables compares a mapping's record with its table, and reports whether the record has changed.
	Tables func(ctx context.Context, mapping string) (moved bool)
	// OfOthers returns those of a mapping's keys without a row that belong to another cache.
	OfOthers func(ctx context.Context, mapping string, keys []string) (map[string]bool, error)
	// AdoptedByOthers returns those of a mapping's keys that have a row in another adopted cache.
	AdoptedByOthers func(ctx context.Context, mapping string, keys []string) ([]string, error)
	// Holds reports whether a cache must leave its keys alone for now. It is called within Log.View.
	Holds func(fsm.Mapping) bool
	// Deleted is called after keys of a target were deleted without an event.
	Deleted func(target string)
	// Compared is called before an entry that helps to end a doubt, and so relies on the keys that a target has held.
	Compared func(target string)
	// Found is told of the differences that spot checks have confirmed, and decides on their repair.
	Found func(ctx context.Context, mapping string, found spot.Found) (spot.Remedy, error)
	// ReadyRepairs returns the caches whose repair will look for keys without a row, and has begun or only waits for others to end.
	// Each has the time since when that is so. It is not called within Log.View.
	ReadyRepairs func() map[string]time.Time
	// DeliverRead fills keys without events if it can, and returns the other rows: see outbox.Task.DeliverRead.
	DeliverRead func(ctx context.Context, read mapping.Read, rows []fsm.RowRef, reconciliation uint64) (rest []fsm.RowRef)
}

// Task runs the reconciliations of the replicated state while its node leads.
type Task struct {
	config Config
	Parts

	shared    *rate.Limiter              // for the keys that all reconciliations read; nil: no limit
	removals  *rate.Limiter              // for the keys that they remove without being asked; nil: no limit
	passes    map[string]*keyscan.Passes // by target
	limits    serverLimits
	gauge     *gauge
	agreement *agreement
	spots     *spots
	values    values

	mu       sync.Mutex
	under    map[uint64]*progress // working reconciliations
	standing map[uint64]Progress  // running reconciliations that do not work at present

	relapses map[uint64]*compare.Relapses // by the revision of a mapping
	memories map[uint64]*recollection     // by unfinished reconciliation
}

// New returns a task. It checks the configuration, and starts nothing.
func New(config Config, parts Parts) (*Task, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}

	isSaturated := func(ctx context.Context, target string) bool { return parts.Targets[target].IsSaturated(ctx) }
	return &Task{config: config, Parts: parts, shared: newLimiter(uint64(config.KeysPerSecond)), removals: newLimiter(uint64(config.RemovalsPerSecond)),
		passes:   parts.newPasses(),
		gauge:    &gauge{config: config, log: parts.Log, isSaturated: isSaturated, latencies: map[string][]latencyReading{}},
		relapses: map[uint64]*compare.Relapses{}, memories: map[uint64]*recollection{},
		under: map[uint64]*progress{}, agreement: newAgreement(config.SamplesPerSecond), spots: newSpots(parts.Sources)}, nil
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "reconcile" }

// Run runs all reconciliations that the state lists as running, from their last checkpoints, until ctx ends. Then it
// returns nil. It is called again in each term of this node, but never twice at once.
func (t *Task) Run(ctx context.Context) error {
	wake, stop := t.Log.Watch("reconciliations", "")
	defer stop()
	defer t.forgetEnded(nil)
	defer t.forgetUnexpectedKeys()
	group, ctx := errgroup.WithContext(ctx)
	s := &supervisor{task: t, group: group, ended: make(chan ending), active: map[uint64]context.CancelFunc{},
		asking: map[uint64]context.CancelFunc{}, windows: windows{}}
	group.Go(func() error { return s.run(ctx, wake) })
	group.Go(func() error { return newScheduler(t).run(ctx) })
	group.Go(func() error { return t.watchAgreement(ctx, time.Second) })
	group.Go(func() error { return t.dropStoredValues(ctx) })
	t.runSpots(ctx, group)
	return group.Wait()
}

// supervisor has one goroutine for each running reconciliation. Its fields belong to the goroutine of run.
type supervisor struct {
	task    *Task
	group   *errgroup.Group
	ended   chan ending
	asking  map[uint64]context.CancelFunc // the reconciliations that await keys without a row, by the Index of their question
	active  map[uint64]context.CancelFunc
	windows windows
}

// ending is the result of the goroutine of a running reconciliation.
type ending struct {
	id    uint64
	asked []string
}

func (s *supervisor) run(ctx context.Context, wake <-chan struct{}) error {
	defer s.task.stand(nil)
	var last ending
	for {
		s.followQuestions(ctx, last)
		last = ending{}

		var look <-chan time.Time
		timer := time.NewTimer(windowEvery)
		if s.adjust(ctx) {
			look = timer.C
		}
		select {
		case <-ctx.Done():
			timer.Stop()
			return nil
		case <-wake:
		case <-look:
		case last = <-s.ended:
			s.active[last.id]()
			delete(s.active, last.id)
		}
		timer.Stop()
	}
}

// adjust stops reconciliations that the state no longer lists as running, or whose window has closed, and starts
// the others. timed reports whether adjust must be repeated even if the state does not change.
func (s *supervisor) adjust(ctx context.Context) (timed bool) {
	running := s.task.running()
	now, standing := s.task.Clock(), map[uint64]Progress{}
	open := make([]fsm.Reconciliation, 0, len(running))
	for _, p := range running {
		windowed, isOpen := s.windows.open(s.task.Log, p, now)
		timed = timed || windowed
		if isOpen {
			open = append(open, p)
		} else {
			standing[p.ID] = Progress{Reconciliation: p.ID, Mapping: p.Mapping, Phase: p.Phase, Estimate: p.Estimate, Throttled: throttledWindow}
		}
	}
	for id, stop := range s.active {
		if !slices.ContainsFunc(open, func(p fsm.Reconciliation) bool { return p.ID == id }) {
			stop()
		}
	}
	for _, p := range open {
		switch {
		case s.active[p.ID] != nil:
		case len(s.active) < fsm.ReconciliationsRunningMax: // approvals can queue more than that
			s.start(ctx, p)
		default:
			standing[p.ID] = Progress{Reconciliation: p.ID, Mapping: p.Mapping, Phase: p.Phase, Estimate: p.Estimate, Waiting: waitTurn}
		}
	}
	s.task.stand(standing)
	return timed
}

// followQuestions keeps one goroutine for each reconciliation that asks about keys without a row. It does not count for the limit.
func (s *supervisor) followQuestions(ctx context.Context, last ending) {
	open := map[uint64]fsm.Reconciliation{}
	var unfinished []uint64
	s.task.Log.View(func(state *fsm.State) {
		state.Reconciliations(0, func(p fsm.Reconciliation) bool {
			if p.State == fsm.ReconciliationRunning || p.State == fsm.ReconciliationPaused || p.State == fsm.ReconciliationAwaitingApproval {
				unfinished = append(unfinished, p.ID)
			}
			if asksAboutOrphans(p) && s.active[p.ID] == nil { // otherwise its keys are still to be handed over
				open[p.Index] = p
			}
			return true
		})
	})

	s.task.forgetEnded(unfinished)
	s.task.forgetUnexpectedKeys()

	for index, cancel := range s.asking {
		if _, isOpen := open[index]; !isOpen {
			cancel()
			delete(s.asking, index)
		}
	}

	for index, p := range open {
		if s.asking[index] != nil {
			continue
		}
		var keys []string
		if p.ID == last.id {
			keys = last.asked
		}

		own, cancel := context.WithCancel(ctx)
		s.asking[index] = cancel
		s.group.Go(func() error {
			s.task.awaitOrphans(own, p, keys)
			return nil
		})
	}
}

// stand stores the running reconciliations that do not work at present.
func (t *Task) stand(reconciliations map[uint64]Progress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.standing = reconciliations
}

func (s *supervisor) start(ctx context.Context, p fsm.Reconciliation) {
	own, cancel := context.WithCancel(ctx)
	s.active[p.ID] = cancel
	s.group.Go(func() error {
		defer cancel()
		asked := s.task.runReconciliation(own, p)
		select {
		case s.ended <- ending{p.ID, asked}:
		case <-ctx.Done():
		}
		return nil
	})
}

// running returns the reconciliations that should run, oldest first.
func (t *Task) running() []fsm.Reconciliation {
	var out []fsm.Reconciliation
	t.Log.View(func(s *fsm.State) {
		s.Reconciliations(0, func(p fsm.Reconciliation) bool {
			if p.State == fsm.ReconciliationRunning {
				out = append(out, p)
			}
			return true
		})
	})
	return out
}

// sourceOf returns nil if this node cannot read the rows of a mapping.
func (p Parts) sourceOf(m fsm.Mapping) Source {
	if m.Sharded() {
		return p.Shards.Tables(m.Name)
	}
	return p.Sources[m.Source]
}
