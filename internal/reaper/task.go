package reaper

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// Source is one MySQL server, with the settings for its observation.
type Source struct {
	Reader Reader
	Watch  Watch
}

// Parts has the dependencies of a Task. Sources and Targets are keyed by the names in the configuration, and must not
// change after New.
type Parts struct {
	Log     leader.Log
	Sources map[string]Source
	Targets map[string]Target
	Logger  *slog.Logger

	// ClaimedElsewhere reports whether a key belongs to a cache of another cluster or target, so that no cleanup removes it.
	ClaimedElsewhere func(target, key string) bool
	// HasReadClaims reports whether ClaimedElsewhere knows the claims of a target. Cleanups wait for that.
	HasReadClaims func(target string) bool
}

// Task cleans up after ended instances while its node leads. Its methods may be called from any goroutine; only one may
// call Run at a time.
type Task struct {
	config Config
	Parts

	killed map[string]*atomic.Uint64 // by source, since the process started

	mu      sync.Mutex
	current *run // nil if none is running
}

// New returns a task. It checks the configuration, and starts nothing.
func New(config Config, parts Parts) (*Task, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	t := &Task{config: config, Parts: parts, killed: map[string]*atomic.Uint64{}}
	for name, source := range parts.Sources {
		if err := source.Watch.Validate(); err != nil {
			return nil, fmt.Errorf("source %s: %w", name, err)
		}
		t.killed[name] = new(atomic.Uint64)
	}
	return t, nil
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "reaper" }

// Run observes transactions, cleans up after ended instances and runs cleanups until ctx ends. It then returns nil. It
// is called again in each term of this node, but never twice at once.
func (t *Task) Run(ctx context.Context) error {
	r := newRun(t)
	t.become(r)
	defer t.become(nil)
	return r.run(ctx)
}

func (t *Task) become(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = r
}

func (t *Task) running() *run {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

// run is one term of the task.
type run struct {
	task     *Task
	roster   *roster
	watchers map[string]*watcher // constant after newRun
	ended    chan struct{}       // closed when the watchers answer no more requests
}

func newRun(t *Task) *run {
	r := &run{task: t, roster: &roster{log: t.Log}, watchers: map[string]*watcher{}, ended: make(chan struct{})}
	for name := range t.Sources {
		r.watchers[name] = newWatcher(t, name, r.roster)
	}
	return r
}

func (r *run) run(ctx context.Context) error {
	defer close(r.ended)
	instances, stop := r.task.Log.Watch("instances", "")
	defer stop()
	r.roster.changed = instances
	group, ctx := errgroup.WithContext(ctx)
	for _, name := range slices.Sorted(maps.Keys(r.watchers)) {
		group.Go(func() error { return r.watchers[name].run(ctx) })
	}
	group.Go(func() error { return newReaper(r).run(ctx) })
	group.Go(func() error { return newNotices(r.task.Log, r.task.Logger).run(ctx) })
	group.Go(func() error { return r.task.watchCrashLoops(ctx) })
	group.Go(func() error { return newCleaner(r.task, group).run(ctx) })
	return group.Wait()
}

// propose writes the commands into one entry. A refusal is a result, not an error.
func (t *Task) propose(ctx context.Context, commands ...fsm.Command) ([]fsm.Result, error) {
	return leader.Propose(ctx, t.Log, t.config.ProposeTimeout, commands...)
}
