package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// tasksMax is the largest number of tasks of one instance.
const tasksMax = 256

// Names of the drain's own tasks, for [After].
const (
	TaskRequests   = "requests"   // in phase reject: ends streams and hijacked connections, waits for requests
	TaskBackground = "background" // in phase consumers: ends what [App.Go] started
	TaskLocks      = "locks"      // in phase locks: releases the locks
	TaskServers    = "servers"    // in phase close: closes the HTTP servers
)

// task is a function that runs in one phase of a drain.
type task struct {
	phase  Phase
	name   string
	run    func(ctx context.Context) (left int, err error)
	within time.Duration // 0: until the end of the phase
	ofPool bool          // it waits for a database pool, at most for the phase's limit even if the drain has no deadline
	after  []string
	undo   func(ctx context.Context) error
	own    bool // the drain's own task: it may use the whole phase, and always returns

	running atomic.Bool // it may have been left behind by an earlier drain
}

// TaskOption configures a task.
type TaskOption func(*task)

// Within limits a task to less time than its phase has.
func Within(d time.Duration) TaskOption { return func(t *task) { t.within = d } }

// After makes a task wait until other tasks of its phase have ended, successfully or not. An unknown name is logged and
// ignored.
func After(names ...string) TaskOption {
	return func(t *task) { t.after = append(t.after, names...) }
}

// Undo sets a function that undoes the task if the drain is undone, for example by starting again what the task has
// stopped. Tasks are undone one after the other, the last one first. Each has as much time as the task itself.
func Undo(run func(ctx context.Context) error) TaskOption { return func(t *task) { t.undo = run } }

// On adds a task to a phase from lameduck to close. The tasks of a phase run in parallel, and beside the phase's own
// work; see After. Its context ends a little before the phase does. Up to phase flush it does not end if the drain has
// no deadline. An error or a panic makes the exit code ExitLeftovers, and does not stop the drain. A task that ignores
// its context is left behind at the end of the phase. If the drain is undone, the task runs again in the next one.
//
// ErrStopping means that the phase has already begun. ErrConfig means that there is no such phase, that tasks would
// wait for each other, or that there are already 256.
func (a *App) On(p Phase, name string, run func(ctx context.Context) error, opts ...TaskOption) error {
	t := &task{phase: p, name: name, run: func(ctx context.Context) (int, error) { return 0, run(ctx) }}
	for _, opt := range opts {
		opt(t)
	}
	return a.tasks.add(t)
}

// Flush adds a task to phase flush, which runs after the last request and before the locks are released. run returns
// how many things it could not save; if that is not 0, the process ends with ExitLeftovers. Otherwise see [App.On].
func (a *App) Flush(name string, run func(ctx context.Context) (left int, err error), opts ...TaskOption) {
	t := &task{phase: PhaseFlush, name: name, run: run}
	for _, opt := range opts {
		opt(t)
	}
	if err := a.tasks.add(t); err != nil {
		a.log.Error("a flush task was added too late and will not run", "task", name, "error", err)
	}
}

// tasks has the tasks of an instance.
type tasks struct {
	running atomic.Int32 // tasks of the application that have begun and not returned

	mu    sync.Mutex
	list  []*task
	begun int // number of phases that the present drain has begun
}

func (ts *tasks) add(t *task) error {
	rank := t.phase.rank()
	if rank < 0 {
		return fmt.Errorf("%w: task %q: a task cannot run in phase %q", ErrConfig, t.name, t.phase)
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	switch {
	case rank < ts.begun:
		return fmt.Errorf("%w: task %q: phase %s has begun", ErrStopping, t.name, t.phase)
	case len(ts.list) >= tasksMax:
		return fmt.Errorf("%w: task %q: there are %d already", ErrConfig, t.name, tasksMax)
	case ts.leadsToLocked(t.phase, t.after, t.name, tasksMax):
		return fmt.Errorf("%w: task %q would wait for itself", ErrConfig, t.name)
	}
	ts.list = append(ts.list, t)
	return nil
}

// leadsToLocked reports whether one of the names is to, or waits for it directly or indirectly. A chain without a cycle
// has no more steps than there are tasks.
func (ts *tasks) leadsToLocked(p Phase, names []string, to string, steps int) bool {
	seen := map[string]bool{}
	for ; len(names) > 0 && steps >= 0; steps-- {
		var next []string
		for _, name := range names {
			if name == to {
				return true
			}
			if seen[name] {
				continue
			}
			seen[name] = true
			for _, t := range ts.list {
				if t.phase == p && t.name == name {
					next = append(next, t.after...)
				}
			}
		}
		names = next
	}
	return false
}

// begin returns the tasks of a phase. From then on, no tasks can be added to this phase and earlier ones.
func (ts *tasks) begin(p Phase) []*task {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.begun = max(ts.begun, p.rank()+1)
	return slices.DeleteFunc(slices.Clone(ts.list), func(t *task) bool { return t.phase != p })
}

// renew allows all phases to begin again.
func (ts *tasks) renew() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.begun = 0
}

// kinds reports whether a phase has a task of the application, and whether it has one of a database pool.
func (ts *tasks) kinds(p Phase) (ofApplication, ofPool bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range ts.list {
		if t.phase == p {
			ofApplication = ofApplication || !t.ofPool
			ofPool = ofPool || t.ofPool
		}
	}
	return ofApplication, ofPool
}

// Abandoned reports whether requests, background work or tasks of earlier phases are still running. A task of phase
// close should then leave open what they may use, because the process is about to exit anyway.
func (a *App) Abandoned() bool {
	if a.gate.inFlight.Load() > 0 || a.background.count() > 0 {
		return true
	}
	a.tasks.mu.Lock()
	defer a.tasks.mu.Unlock()
	return slices.ContainsFunc(a.tasks.list, func(t *task) bool { return t.phase != PhaseClose && t.running.Load() })
}
