package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"
)

// Errors of tasks that did not finish.
var (
	errLeftBehind = errors.New("client: it ignored the end of its context and was abandoned")
	errNoTime     = errors.New("client: the phase ended before it could start")
	errStillRuns  = errors.New("client: it is still running from an earlier drain")
)

// phaseMargin determines how much time the tasks of a phase have to finish after their contexts have ended, up to
// marginMax.
const (
	phaseMargin = 8 // limit / phaseMargin
	marginMax   = 2 * time.Second
)

// outcome is the result of a task.
type outcome struct {
	task *task
	left int
	err  error
}

// runTasks runs the tasks of a phase in parallel, except those that wait for others. It returns when all have ended or
// are left behind. ctx ends the phase.
func (d *drain) runTasks(ctx context.Context, list []*task) {
	open := map[string]int{} // name -> number of running or waiting tasks
	for _, t := range list {
		open[t.name]++
	}
	for _, t := range list {
		for _, name := range t.after {
			if open[name] == 0 {
				d.app.log.Warn("a task would wait for one that does not exist", "task", t.name, "after", name)
			}
		}
	}
	outcomes := make(chan outcome, len(list))
	waiting, running := list, 0
	for len(waiting) > 0 || running > 0 {
		var still []*task
		for _, t := range waiting {
			if t.mustWait(open) {
				still = append(still, t)
				continue
			}
			running++
			go func() { outcomes <- d.runTask(ctx, t) }()
		}
		waiting = still
		if running == 0 { // only possible if tasks wait for each other, which add refuses
			return
		}
		o := <-outcomes
		running--
		open[o.task.name]--
		if d.ctx.Err() == nil {
			d.leftOver(o.task.name, o.left, o.err)
		}
	}
}

func (t *task) mustWait(open map[string]int) bool {
	for _, name := range t.after {
		if open[name] > 0 {
			return true
		}
	}
	return false
}

// runTask runs one task. It returns at the end of the phase at the latest, except for the drain's own tasks, which
// always end.
func (d *drain) runTask(ctx context.Context, t *task) outcome {
	defer d.running.begin(t)()
	if t.own {
		left, err := t.run(ctx)
		return outcome{t, left, err}
	}
	own, cancel := d.pace.context(ctx, inOrder)
	defer cancel()
	within := t.within
	if end, _ := d.pace.end(whole); within == 0 && t.ofPool && end.IsZero() {
		within = d.app.budget.limit[t.phase]
	}
	if within > 0 {
		own, cancel = context.WithTimeout(own, within)
		defer cancel()
	}
	if own.Err() != nil {
		return outcome{t, 1, errNoTime}
	}
	if !t.running.CompareAndSwap(false, true) {
		return outcome{t, 1, errStillRuns}
	}
	d.noteStarted(t)
	ended := make(chan outcome, 1)
	go func() {
		left, err := d.protected(own, t)
		t.running.Store(false)
		ended <- outcome{t, left, err}
	}()
	select {
	case o := <-ended:
		return o
	case <-own.Done():
	}
	patience := time.NewTimer(d.pace.patience(orDefault(t.within, d.app.budget.limit[t.phase])))
	defer patience.Stop()
	select {
	case o := <-ended:
		return o
	case <-patience.C:
	case <-d.force.Done():
	}
	return outcome{t, 1, errLeftBehind}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// protected calls a task, logs a panic with its stack, and returns it as an error.
func (d *drain) protected(ctx context.Context, t *task) (left int, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
			logPanic(d.app.log, fmt.Sprintf("%s task %q", t.phase, t.name), p)
		}
	}()
	if !t.ofPool {
		d.app.tasks.running.Add(1)
		defer d.app.tasks.running.Add(-1)
	}
	return t.run(ctx)
}

// logPanic puts the stack into the message, because most log handlers keep its lines there.
func logPanic(log *slog.Logger, what string, p any) {
	log.Error(fmt.Sprintf("%s panicked: %v\n%s", what, p, debug.Stack()))
}

// takeBack undoes the tasks that have begun, the last one first.
func (d *drain) takeBack() {
	d.pace.begin("")
	for _, t := range slices.Backward(d.startedTasks()) {
		if t.undo == nil || d.force.Err() != nil {
			continue
		}
		again := &task{phase: t.phase, name: t.name, within: orDefault(t.within, d.app.budget.limit[t.phase]),
			run: func(ctx context.Context) (int, error) { return 0, t.undo(ctx) }}
		if o := d.runTask(d.force, again); o.err != nil {
			d.app.log.Error("could not undo a task", "task", t.name, "phase", t.phase, "error", o.err)
		}
	}
}
