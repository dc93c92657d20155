package health

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	repairEvery  = time.Second
	advanceEvery = 250 * time.Millisecond
	waitPollMin  = 2 * time.Millisecond // a waiting caller begins with it, and slows down to advanceEvery
)

// Parts has the dependencies of a Task. All are required. Their methods, except those of Log, Check and Reconnect, are called
// within Log.View.
type Parts struct {
	Log    leader.Log
	Logger *slog.Logger
	// Servers is implemented by failover.Task.
	Servers interface {
		Seen(kind fsm.ServerKind, name string) observe.Server
		Nudge(kind fsm.ServerKind, name string)
		Reconnect(ctx context.Context, m fsm.Mapping)
		Room(target string) observe.Room
	}
	// Relays is implemented by relay.Task and capture.Task together.
	Relays interface {
		Mark(source string) uint64
		OutboxDrained(source string, mark uint64) bool // waits for a missing outbox table
		BinlogDrained(source string, mark uint64) bool // does not wait for a broken outbox
		Nudge(source string) bool
		Hurry(source, way string)
		ReadAsOf(source, way string, m fsm.Mapping) (asOf time.Time, stuck bool)
	}
	// Tables is implemented by catalog.TableChecks.
	Tables interface {
		Way(m fsm.Mapping) observe.Way
		Follows(m fsm.Mapping) bool
		Check(ctx context.Context, mapping string)
		Nudge()
		LookForDDL(source string, after time.Time)
	}
	// Deliveries is implemented by outbox.Task.
	Deliveries interface {
		DeliveredSince(row fsm.RowRef, since time.Time) bool
	}
	// Unkeyed is filled by the readers of changes.
	Unkeyed *observe.UnkeyedChanges
	// ParentWork is filled by the readers of the binary logs.
	ParentWork *observe.ParentWork
	// Offers receives what the watermarks may say.
	Offers watermark.Offers
	// Progress receives when a source has been read further, or a delivery has ended.
	Progress <-chan struct{}
	// Blocked returns why the events of a mapping are not delivered, as a code of package outbox, or "".
	Blocked func(mapping string) string
	// Incident and OutboxIncident are implemented by incident.Board.
	Incident       func(kind fsm.ServerKind, server, cache string) *api.Incident
	OutboxIncident func(source string) *api.Incident
	// Delivered returns how many rows of a mapping were delivered so far.
	Delivered func(mapping string) uint64

	// FenceFault is implemented by relay.Task.
	FenceFault func(source string) (why, next string)
	// Rows returns where the values of a cache come from.
	Rows func(m fsm.Mapping) Rows

	// Spots is implemented by reconcile.Task.
	Spots interface {
		SpotChecks(m fsm.Mapping) spot.Report
		AskForSpotCheck(m fsm.Mapping, after time.Time)
	}
	// HeldBack returns a clause on which setting holds a running reconciliation back, or "".
	HeldBack func(reconciliation uint64) string
	// Horizon returns that of a mapping's source at a cluster time.
	Horizon func(m fsm.Mapping, now uint64) observe.Horizon
	// Shared adds what is known about the others that use the servers: Claim, OtherServers, LacksAccount and Denied.
	Shared func(f *Facts)
	// PrefixNote returns why the keys with some prefixes of a target are removed slowly or not at all, or "".
	PrefixNote func(target string, prefixes []string) string
	// Templates is implemented by adopt.Scout.
	Templates interface {
		Note(m fsm.Mapping) string
		OtherSpelling(m fsm.Mapping) spot.Spelling
		Unmatched(m fsm.Mapping) (why, next string)
	}
}

// Task follows the caches while this node leads. Its methods may be called from any goroutine.
type Task struct {
	Parts
	repairs     *Repairer
	wakeRepairs chan struct{}
	wakeBatcher chan struct{}
	history     history
	shards      sync.Map // mapping -> shardFacts

	mu      sync.Mutex           // taken within View, never around it
	caches  map[string]*barriers // by mapping; nil while the task does not run
	arrived []*caller            // for the next batch
}

// New returns a task, and starts nothing.
func New(parts Parts) *Task {
	t := &Task{Parts: parts, wakeRepairs: make(chan struct{}, 1), wakeBatcher: make(chan struct{}, 1)}
	t.repairs = &Repairer{Log: parts.Log, Logger: parts.Logger, Policy: DefaultPolicy(), Observe: t.observe, CheckTable: parts.Tables.Check}
	return t
}

// ReadyRepairs is [Repairer.ReadyRepairs].
func (t *Task) ReadyRepairs() map[string]time.Time { return t.repairs.ReadyRepairs() }

// Name is the task's name in logs.
func (t *Task) Name() string { return "health" }

// Run moves the barriers and proposes repairs until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	t.locked(func(view) { t.caches = map[string]*barriers{} })
	barrierBatcher := &barrierBatcher{Task: t}
	defer t.locked(func(view) {
		t.caches = nil
		barrierBatcher.dropCallers()
	})
	t.repairs.Forget()
	defer t.repairs.Forget()

	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { barrierBatcher.serve(ctx) })
	running.Go(func() { leader.Every(ctx, repairEvery, t.wakeRepairs, t.repairs.Look) })
	running.Go(func() { leader.Every(ctx, repairEvery, nil, t.storeAges) })

	defer t.history.forget()
	defer t.Offers.Replace(nil) // a later term proves nothing about these barriers
	leader.Every(ctx, advanceEvery, nil, func(context.Context) {
		t.locked(t.advanceAll)
		t.locked(func(v view) { t.Offers.Replace(t.freshness(v)) })
		t.sampleIfDue()
	})
	return nil
}

func (t *Task) locked(f func(view)) {
	t.repairs.view(func(v view) {
		t.mu.Lock()
		defer t.mu.Unlock()
		f(v)
	})
}

func (t *Task) advanceAll(v view) {
	for name := range t.caches {
		if _, exists := v.Mapping(name); !exists {
			delete(t.caches, name)
			t.shards.Delete(name)
			t.Unkeyed.Forget(name)
			t.ParentWork.Forget(name)
		}
	}

	sharedStart := newBarrierStart()
	v.Mappings("", func(m fsm.Mapping) bool {
		t.advanceNext(v, m, sharedStart)
		return true
	})
}

// advanceNext moves the barrier that a cache always has on its way.
func (t *Task) advanceNext(v view, m fsm.Mapping, start barrierStart) *barriers {
	all := t.barriersOf(m)
	if t.advance(v, m, all.next) {
		all.next = t.newBarrier(m, start)
		if !all.hasPassed { // the first barrier of a term begins too early to yield a watermark
			t.nudge(m)
		}
		all.hasPassed = true
	}
	return all
}

// Status returns the cache of one mapping, or for "" those of all.
func (t *Task) Status(name string) []api.Cache {
	all := []api.Cache{}
	t.locked(func(v view) {
		sharedStart := newBarrierStart()
		v.Mappings(name, func(m fsm.Mapping) bool {
			if name == "" || name == m.Name {
				progress := t.advanceNext(v, m, sharedStart).progress(v, m)
				f := t.repairs.facts(v, m)
				f.progress = progress
				t.observeIncidents(f)
				all = append(all, t.withRows(Decide(f).Status, f))
			}
			return name == ""
		})
	})
	return all
}

// basicFacts returns the facts that a barrier needs: whether changes may be missing, and whether keys are known to be wrong. The
// caller holds mu.
func (t *Task) basicFacts(v view, m fsm.Mapping) *Facts {
	f := v.factsOf(m, t.barriersOf(m).spec)
	t.observeBasics(f)
	return f
}

func (t *Task) observeBasics(f *Facts) {
	f.Way = t.Tables.Way(f.Mapping)
	f.Room = t.Servers.Room(f.Mapping.Target)
	f.Spots = t.Spots.SpotChecks(f.Mapping)
	f.shards = t.shardsOf(f.State, f.Mapping)
	f.FenceFault.Why, f.FenceFault.Next = t.FenceFault(f.Mapping.Source)
	f.OtherSpelling = t.Templates.OtherSpelling(f.Mapping)
	t.Shared(f)
}

// observe adds what the watchers report.
func (t *Task) observe(f *Facts) {
	m := f.Mapping
	t.observeBasics(f)
	t.observeUnkeyed(f)
	if len(f.Spec.Parents) > 0 {
		f.busyParent = t.ParentWork.Busy(m.Name, m.Revision)
	}
	f.Follows = t.Tables.Follows(m)

	for _, source := range m.AllSources() {
		if f.Source.Unverified == "" {
			f.Source = t.Servers.Seen(fsm.ServerSource, source)
		}
		if f.Way.Name == api.WayBinlog && !f.CatchesUp {
			asOf, stuck := t.Relays.ReadAsOf(source, f.Way.Name, m)
			f.CatchesUp = asOf.IsZero() && !stuck
		}
	}
	f.Target = t.Servers.Seen(fsm.ServerTarget, m.Target)

	if f.Unfinished.ID != 0 {
		f.HeldBack = t.HeldBack(f.Unfinished.ID)
	}
	f.Horizon = t.Horizon(m, f.NowMs)
	f.PrefixNote = t.PrefixNote(m.Target, f.Spec.Prefixes)
	f.Unmatched.Why, f.Unmatched.Next = t.Templates.Unmatched(m)
	f.TemplateNote = t.Templates.Note(m)
}

func (t *Task) barriersOf(m fsm.Mapping) *barriers {
	p := t.caches[m.Name]
	if p == nil || p.revision != m.Revision {
		p = &barriers{revision: m.Revision, since: time.Now(), next: t.newBarrier(m, newBarrierStart())}
		p.spec = mapping.SpecOf(m.Spec)
		if former := t.caches[m.Name]; former != nil { // a deploy does not make a late cache younger
			p.currentMs = former.currentMs
		}
		if t.caches != nil {
			t.caches[m.Name] = p
			t.nudge(m)
		}
	}
	return p
}

// nudge asks for the observations that a new barrier needs, and for the repairs that it may wait for.
func (t *Task) nudge(m fsm.Mapping) {
	t.Servers.Nudge(fsm.ServerTarget, m.Target)
	for _, source := range m.AllSources() {
		t.Servers.Nudge(fsm.ServerSource, source)
		t.Relays.Nudge(source)
	}
	leader.Wake(t.wakeRepairs)
}

// Wait reports whether a cache became current as of a moment that is not in the future. It returns false when ctx ends,
// and at once if waiting cannot help.
func (t *Task) Wait(ctx context.Context, mapping string, moment time.Time) (current bool) {
	var record fsm.Mapping
	t.locked(func(v view) { record, _ = v.Mapping(mapping) })
	t.Servers.Reconnect(ctx, record) // an address may lead to another server by now
	t.Tables.Check(ctx, mapping)     // a migration may have replaced the table a moment ago

	var own *barrier
	for pause := waitPollMin; ; pause = min(pause+pause/4, advanceEvery) {
		hopeless := true
		t.locked(func(v view) {
			m, exists := v.Mapping(mapping)
			if !exists || t.caches == nil {
				return
			}

			f := t.basicFacts(v, m)
			hopeless = f.Way.Name == api.WayDirect
			if hopeless {
				return
			}

			if own == nil {
				own = t.newBarrier(m, newBarrierStart())
				t.nudge(m)
			}
			t.advance(v, m, own)

			all := t.barriersOf(m)
			delivered := !all.delivered.Before(moment)
			checked := !f.Way.Checked.Before(moment)
			obstacles := f.obstacles(Repair{})
			spotChecked := delivered && checked && obstacles.blocking() == nil && t.spotChecked(f, moment) // which may clear wrong keys
			current = spotChecked && obstacles.first() == nil && !all.current.Before(moment)
		})

		if current || hopeless {
			return current
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
	}
}

// spotChecked reports whether a look that began after a moment has ended. If there was none, it asks for one.
func (t *Task) spotChecked(f *Facts, moment time.Time) bool {
	if f.Spots.Off == "" && f.Spots.Settled.Before(moment) {
		t.Spots.AskForSpotCheck(f.Mapping, moment)
		return false
	}
	return true
}
