package evidence

import (
	"context"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/catalog"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/repeat"
	"github.com/quiescehq/quiesce/internal/spot"
	"github.com/quiescehq/quiesce/outbox"
	"github.com/quiescehq/quiesce/outbox/failover"
)

const (
	advanceEvery = 250 * time.Millisecond
	waitPollMin  = 2 * time.Millisecond // a waiting caller begins with it, and slows down to advanceEvery
)

// Parts has the dependencies of a Task. Their methods, except Check, Reconnect and View, are called within View.
type Parts struct {
	Log interface {
		leader.Log
		Level() int // that all members have
	}
	// Servers is implemented by [failover.Task].
	Servers interface {
		Seen(kind fsm.ServerKind, name string) failover.Sighting
		Nudge(kind fsm.ServerKind, name string)
		Reconnect(ctx context.Context, m fsm.Mapping)
		PostponedFor(need fsm.Need) string
	}
	// Relays is implemented by relay.Task.
	Relays interface {
		Mark(source string) uint64
		Drained(source string, mark uint64) bool
		Nudge(source string) bool
	}
	// Tables is implemented by [catalog.TableChecks].
	Tables interface {
		Way(m fsm.Mapping) catalog.Way
		Check(ctx context.Context, mapping string)
	}
	// Deliveries is implemented by outbox.Task.
	Deliveries interface {
		DeliveredSince(row fsm.RowRef, since time.Time) bool
		Share(mapping string) outbox.MappingStats
	}
	// Spots is implemented by reconcile.Task.
	Spots interface {
		SpotChecks(m fsm.Mapping) spot.Report
		AskForSpotCheck(m fsm.Mapping, after time.Time)
	}
	// Repeats is implemented by [repeat.Task]. It may be nil.
	Repeats interface {
		Report(m fsm.Mapping) repeat.Report
		MayRepair(m fsm.Mapping, need fsm.Need, now uint64) (begin, early bool)
	}
	// Templates is implemented by adopt.Scout. It may be nil.
	Templates interface {
		Unmatched(m fsm.Mapping) (why, next string)
	}
}

// Task follows the caches while this node leads. Its methods may be called from any goroutine.
type Task struct {
	Parts

	mu     sync.Mutex           // taken within View, never around it
	caches map[string]*progress // by mapping; nil while the task does not run
}

// progress is what is known of one revision of a mapping.
type progress struct {
	revision uint64
	current  time.Time // of the last barrier that passed
	next     *barrier
	passed   []passed // the last one that has settled, and later ones
}

// New returns a task, and starts nothing.
func New(parts Parts) *Task { return &Task{Parts: parts} }

// Name is the task's name in logs.
func (t *Task) Name() string { return "evidence" }

// Run moves the barriers until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	t.locked(func(view) { t.caches = map[string]*progress{} })
	defer t.locked(func(view) { t.caches = nil })
	leader.Every(ctx, advanceEvery, nil, func(context.Context) { t.locked(t.advanceAll) })
	return nil
}

// view is the state with the present cluster time.
type view struct {
	*fsm.State
	now   uint64
	level int // of the log
}

func (t *Task) locked(f func(view)) {
	now, level := t.Log.Now(), t.Log.Level()
	t.Log.View(func(s *fsm.State) {
		t.mu.Lock()
		defer t.mu.Unlock()
		f(view{s, max(now, s.Now()), level})
	})
}

func (t *Task) advanceAll(v view) {
	for name := range t.caches {
		if _, exists := v.Mapping(name); !exists {
			delete(t.caches, name)
		}
	}
	v.Mappings("", func(m fsm.Mapping) bool {
		if p := t.progressOf(m); t.advance(v, m, p.next) {
			p.next = t.newBarrier(m)
		}
		return true
	})
}

func (t *Task) progressOf(m fsm.Mapping) *progress {
	p := t.caches[m.Name]
	if p == nil || p.revision != m.Revision {
		p = &progress{revision: m.Revision, next: t.newBarrier(m)}
		if t.caches != nil {
			t.caches[m.Name] = p
			t.nudge(m)
		}
	}
	return p
}

// nudge asks for the observations that a new barrier needs.
func (t *Task) nudge(m fsm.Mapping) {
	t.Servers.Nudge(fsm.ServerTarget, m.Target)
	t.Servers.Nudge(fsm.ServerSource, m.Source)
	t.Relays.Nudge(m.Source)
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
			way := t.Tables.Way(m)
			if hopeless = !exists || t.caches == nil || way.Name == api.WayDirect; hopeless {
				return
			}
			if own == nil {
				own = t.newBarrier(m)
				t.nudge(m)
			}
			t.advance(v, m, own)
			current = !t.progressOf(m).current.Before(moment) && !way.Checked.Before(moment) && t.fault(v, m) == nil
			current = current && t.spotChecked(m, moment)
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

// spotChecked reports whether a look that began after a moment has found nothing. If there was none, it asks for one.
func (t *Task) spotChecked(m fsm.Mapping, moment time.Time) bool {
	report := t.Spots.SpotChecks(m)
	if report.Off == "" && report.Settled.Before(moment) {
		t.Spots.AskForSpotCheck(m, moment)
		return false
	}
	return !report.Wrong || onlyForeign(m, report)
}
