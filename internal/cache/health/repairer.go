package health

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

const (
	// When a person adds a cache again, its triggers may be replaced after the fill has begun. The leader then sees them go
	// and come back, and the person should not wait for either.
	startsAfterFill = 2

	// While a new cache waits for its changes to arrive, or a repair for others to end, it is looked at this often, for at most eagerFor.
	eagerEvery = 50 * time.Millisecond
	eagerFor   = 5 * time.Second
	eagerRest  = 4 // the pause after a step, in times that it took
)

// Policy has the settings of automatic repairs.
type Policy struct {
	Retry          time.Duration // before another reconciliation is started after an unsuccessful one
	ConfirmMs      uint64        // for the reconciliations
	ProposeTimeout time.Duration
}

// DefaultPolicy returns the settings for production.
func DefaultPolicy() Policy {
	return Policy{Retry: tempo.Of(30 * time.Second), ConfirmMs: 2_000, ProposeTimeout: 10 * time.Second}
}

// Repairer proposes the repairs that [Decide] returns. Only one goroutine may call Look or Step.
type Repairer struct {
	Log    leader.Log
	Logger *slog.Logger
	Policy Policy

	Observe    func(*Facts)                              // adds what the watchers report; called within Log.View
	CheckTable func(ctx context.Context, mapping string) // looks for the cause of damage before that is repaired

	mu     sync.Mutex        // taken within Log.View, never around it
	starts map[string]starts // by mapping
	ready  map[string]readiness

	awaitedFill uint64    // the newest fill that has waited for its changes to arrive
	eagerUntil  time.Time // until when it is looked at more often

	rechecks rechecks
}

// starts describes the reconciliations that this leader has started for one mapping.
type starts struct {
	recent []time.Time // within startsWindow
	spare  int         // further ones that need no pause

	// Of the last one.
	last  time.Time
	id    uint64
	index uint64 // of the mapping's record
	fill  uint64 // of the need
}

// Forget drops what was started in an earlier term.
func (r *Repairer) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.starts, r.ready = nil, nil
}

// Look takes the next step with each cache. While one of them waits to begin, it goes on for some seconds.
func (r *Repairer) Look(ctx context.Context) {
	for began := time.Now(); r.Step(ctx) && time.Now().Before(r.eagerUntil); began = time.Now() {
		rest := min(eagerRest*time.Since(began), repairEvery) // a step with hundreds of caches takes a while
		if pause.For(ctx, max(eagerEvery, rest)) != nil {
			return
		}
	}
}

// Step takes the next step with each cache. It reports whether a fill waits for its changes to arrive, or a repair for others to end.
func (r *Repairer) Step(ctx context.Context) (waiting bool) {
	r.mu.Lock()
	maps.DeleteFunc(r.starts, func(_ string, s starts) bool { return time.Since(s.last) > startsWindow })
	r.mu.Unlock()

	r.joinCauses(ctx)

	var commands []fsm.Command
	ready := map[string]readiness{}
	r.view(func(v view) {
		names, freeSlots := candidates(v.State)
		for _, name := range names {
			m, _ := v.Mapping(name)
			need, _ := v.NeedOf(name)
			repair := Decide(r.facts(v, m)).Repair
			if repair.AwaitsChanges {
				waiting = true
				r.hurryFor(need)
			}

			if since, isReady := r.readinessOf(v.State, name, repair.Command); isReady {
				ready[name] = since
			}

			_, isStart := repair.Command.(fsm.StartReconciliation)
			if isStart {
				freeSlots--
			}
			mustQueue := isStart && freeSlots < 0
			waiting = waiting || mustQueue
			if repair.Command != nil && !mustQueue {
				commands = append(commands, repair.Command)
			}
		}
	})

	r.mu.Lock()
	r.ready = ready
	r.mu.Unlock()

	// Propose outside the view, because no entry of the log is applied while the state is being read.
	for _, command := range commands {
		result, err := r.propose(ctx, command) // after an error, the next step decides again
		if start, isStart := command.(fsm.StartReconciliation); isStart {
			r.noteStart(start.Mapping, result, err)
		}
	}

	r.recheckIfDue(ctx)
	return waiting
}

// joinCauses turns on the rules of [fsm.Damage] once the cluster has a cache.
func (r *Repairer) joinCauses(ctx context.Context) {
	isDue := false
	r.Log.View(func(s *fsm.State) {
		s.Mappings("", func(fsm.Mapping) bool {
			isDue = !s.JoinsCauses()
			return false
		})
	})

	if isDue {
		_, _ = r.propose(ctx, fsm.JoinCauses{}) // after an error, the next step tries again
	}
}

// RepairSpotted is told of the differences that a spot check has confirmed, and returns what was done about them.
func (r *Repairer) RepairSpotted(ctx context.Context, name string, found spot.Found) (spot.Remedy, error) {
	var command fsm.Command
	r.view(func(v view) {
		m, _ := v.Mapping(name)
		f := r.facts(v, m)
		f.Found = &found
		command = Decide(f).Repair.Command
	})
	if command == nil {
		return spot.Reported, nil
	}

	r.CheckTable(ctx, name) // otherwise a repair would hide a lost trigger for a time
	if _, err := r.propose(ctx, command); err != nil {
		return spot.Reported, err
	}

	if events, rewrites := command.(fsm.EnqueueEvents); rewrites {
		r.Logger.Warn("a spot check found keys that differ from their rows; they are written again", "mapping", name, "keys", len(events.Events))
		return spot.Rewritten, nil
	}
	r.Logger.Warn(spottedWrong+"; the cache is reconciled", "mapping", name)
	return spot.Reconciled, nil
}

// candidates returns the mappings that have a need, a running reconciliation, too few or too many keys, a residue or rows to retry,
// and how many more reconciliations may run.
func candidates(s *fsm.State) (names []string, freeSlots int) {
	freeSlots = fsm.ReconciliationsRunningMax
	s.Reconciliations(0, func(p fsm.Reconciliation) bool {
		if p.State == fsm.ReconciliationRunning {
			freeSlots--
		}
		if p.State == fsm.ReconciliationRunning || p.ApprovalFor == fsm.ApproveOrphans {
			names = append(names, p.Mapping)
		}
		return true
	})

	s.Mappings("", func(m fsm.Mapping) bool {
		hasOrphans := doubt.HasOrphansLeft(m) || (m.Compared != nil && m.Compared.OrphansLeft > 0)
		if doubt.LacksKeys(m) || m.HasResidueInValues() || hasOrphans || hasWrongTypeLetters(s, m.Name) {
			names = append(names, m.Name)
		}
		return true
	})

	s.Needs(func(need fsm.Need) bool {
		names = append(names, need.Mapping)
		return true
	})

	slices.Sort(names)
	return slices.Compact(names), freeSlots
}

// view is the state with the present cluster time.
type view struct {
	*fsm.State
	now  uint64
	runs func() doubt.Runs // it goes through the history only once
}

func newView(s *fsm.State, now uint64) view {
	return view{State: s, now: max(now, s.Now()), runs: sync.OnceValue(func() doubt.Runs { return doubt.RunsOf(s) })}
}

// factsOf returns the facts of a cache that come from the state.
func (v view) factsOf(m fsm.Mapping, spec mapping.Spec) *Facts {
	return &Facts{NowMs: v.now, Record: v.runs().Record(v.State, m, spec)}
}

func (r *Repairer) view(f func(view)) {
	now := r.Log.Now()
	r.Log.View(func(s *fsm.State) { f(newView(s, now)) })
}

// facts returns all facts on which a repair depends.
func (r *Repairer) facts(v view, m fsm.Mapping) *Facts {
	f := v.factsOf(m, mapping.SpecOf(m.Spec))
	f.Now = time.Now()
	f.policy = r.Policy

	r.mu.Lock()
	f.starts = r.starts[m.Name]
	r.mu.Unlock()

	r.Observe(f)
	return f
}

func (r *Repairer) hurryFor(need fsm.Need) {
	if need.Fill > r.awaitedFill {
		r.awaitedFill = need.Fill
		r.eagerUntil = time.Now().Add(eagerFor)
	}
}

// propose returns a refusal as an error.
func (r *Repairer) propose(ctx context.Context, command fsm.Command) (fsm.Result, error) {
	results, err := leader.Propose(ctx, r.Log, r.Policy.ProposeTimeout, command)
	if err != nil {
		return fsm.Result{}, err
	}
	if results[0].Refused() {
		return fsm.Result{}, fmt.Errorf("refused: %s: %s", results[0].Code, results[0].Detail)
	}
	return results[0], nil
}

func (r *Repairer) noteStart(name string, result fsm.Result, err error) {
	if err != nil {
		r.Logger.Warn("a cache needs reconciliation, but it could not be started; retrying", "mapping", name, "error", err)
		return
	}

	r.eagerUntil = time.Now().Add(eagerFor) // if it is short, the next one should follow at once
	next := starts{last: time.Now(), id: result.Reconciliation.ID}
	r.Logger.Info("a cache needs reconciliation; it was started", "mapping", name, "reconciliation", next.id)
	onlySomeShards := false
	r.Log.View(func(s *fsm.State) {
		started, _ := s.Reconciliation(next.id)
		onlySomeShards = started.Shards != ""
		m, _ := s.Mapping(name)
		next.index = m.Index
		if need, _ := s.NeedOf(name); need.Reconciliation == next.id {
			next.fill = need.Fill
		}
	})

	r.mu.Lock()
	defer r.mu.Unlock()
	former := r.starts[name]
	next.recent = slices.Clone(former.recent)
	if !onlySomeShards {
		next.recent = append(next.recent, next.last)
	}
	next.recent = slices.DeleteFunc(next.recent, func(at time.Time) bool { return time.Since(at) > startsWindow })

	next.spare = max(0, former.spare-1)
	if next.fill > former.fill && former.id != 0 {
		next.spare = startsAfterFill
	}

	if r.starts == nil {
		r.starts = map[string]starts{}
	}
	r.starts[name] = next
}
