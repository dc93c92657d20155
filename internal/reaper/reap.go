package reaper

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// reaper cleans up after every lost or forced instance. Its fields belong to the goroutine of run.
type reaper struct {
	term  *run
	task  *Task
	under map[string]*reaping // by id
	news  chan struct{}
}

// reaping is the clean-up after one instance. The state has its completed steps; a new leader starts the others again.
type reaping struct {
	id          string
	incarnation uint64
	name        string
	sources     []string
	keys        bool // done
	jobs        map[string]*job
	noted       bool // the state has what it waits for

	prepared int       // prepared transactions that were open when this leader began
	fences   bool      // its prepared transactions are resolved, or the wait for them is over
	until    time.Time // end of that wait
	failures int
	retry    time.Time // nothing is proposed before this time
}

func newReaper(r *run) *reaper {
	return &reaper{term: r, task: r.task, under: map[string]*reaping{}, news: make(chan struct{}, 1)}
}

func (a *reaper) run(ctx context.Context) error {
	instances, stop := a.task.Log.Watch("instances", "")
	defer stop()
	prepared, stopPrepared := a.task.Log.Watch("prepared", "")
	defer stopPrepared()
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	for ctx.Err() == nil {
		a.adjust()
		alarm.Reset(a.step(ctx))
		select {
		case <-ctx.Done():
		case <-instances:
		case <-prepared:
		case <-a.news:
		case <-alarm.C:
		}
	}
	return nil
}

// adjust removes completed reapings and begins new ones.
func (a *reaper) adjust() {
	listed := map[string]bool{}
	a.task.Log.View(func(s *fsm.State) {
		s.Unreaped(func(v fsm.Instance) bool {
			listed[v.ID] = true
			if a.under[v.ID] == nil {
				a.under[v.ID] = begin(v, s.PreparedOf(v.ID), a.task.config)
			}
			return true
		})
	})
	for id, x := range a.under {
		if !listed[id] {
			a.forget(x)
		}
	}
}

func begin(v fsm.Instance, prepared int, config Config) *reaping {
	x := &reaping{id: v.ID, incarnation: v.Incarnation, name: v.Name, jobs: map[string]*job{}, prepared: prepared, fences: prepared == 0,
		until: time.Now().Add(config.UnreachableMax)}
	for _, c := range v.Connections {
		if len(c.IDs) > 0 && !slices.Contains(x.sources, c.Source) {
			x.sources = append(x.sources, c.Source)
		}
	}
	// Steps that an earlier leader logged are not repeated.
	x.keys = slices.ContainsFunc(v.Reaping, func(step fsm.ReapingStep) bool { return step.Step == fsm.ReapKeys })
	x.noted = slices.ContainsFunc(v.Reaping, func(step fsm.ReapingStep) bool { return step.Step == fsm.ReapTransactions })
	return x
}

func (a *reaper) forget(x *reaping) {
	for source, j := range x.jobs {
		a.term.watchers[source].drop(j)
	}
	delete(a.under, x.id)
}

// step takes all steps that are possible now, and returns the time until the next attempt.
func (a *reaper) step(ctx context.Context) time.Duration {
	next := time.Hour
	for _, id := range slices.Sorted(maps.Keys(a.under)) {
		x := a.under[id]
		if wait := time.Until(x.retry); wait > 0 {
			next = min(next, wait)
			continue
		}
		if err := a.advance(ctx, x); err != nil && ctx.Err() == nil {
			x.failures++
			wait := a.task.config.backoff(x.failures)
			x.retry = time.Now().Add(wait)
			next = min(next, wait)
			if x.failures == 1 {
				a.task.Logger.Warn("could not record a cleanup step of an ended instance, retrying", "instance", x.id, "error", err)
			}
		}
		if !x.fences {
			next = min(next, max(time.Until(x.until), 0))
		}
	}
	return next
}

// advance takes the steps in order. Killing transactions begins at once, because their row locks must not last until
// the keys are done.
func (a *reaper) advance(ctx context.Context, x *reaping) error {
	a.startJobs(x)
	if !x.keys {
		if err := a.log(ctx, x, fsm.ReapInstance{Step: fsm.ReapKeys}); err != nil {
			return err
		}
		x.keys = true
	}
	if err := a.lookAtFences(ctx, x); err != nil {
		return err
	}
	details, waiting, done := a.outcome(x)
	switch {
	case done && x.fences:
		if err := a.log(ctx, x, fsm.ReapInstance{Step: fsm.ReapTransactions, Detail: text.Clip(details, fsm.ErrorBytesMax)}, fsm.ReapInstance{Step: fsm.ReapDone, Detail: "reaped"}); err != nil {
			return err
		}
		a.task.Logger.Info("cleaned up after an ended instance", "instance", x.id, "name", x.name, "transactions", details)
		a.forget(x)
	case waiting != "" && !x.noted:
		if err := a.log(ctx, x, fsm.ReapInstance{Step: fsm.ReapTransactions, Detail: text.Clip(waiting, fsm.ErrorBytesMax)}); err != nil {
			return err
		}
		x.noted = true
	}
	x.failures = 0
	return nil
}

// lookAtFences waits for the relays, which find out whether the instance's prepared transactions have ended.
func (a *reaper) lookAtFences(ctx context.Context, x *reaping) error {
	if x.fences {
		return nil
	}
	open := 0
	a.task.Log.View(func(s *fsm.State) { open = s.PreparedOf(x.id) })
	detail := fmt.Sprintf("%d transactions that it had announced are over", x.prepared)
	switch {
	case open > 0 && time.Now().Before(x.until):
		return nil
	case open > 0:
		detail = fmt.Sprintf("gave up waiting for %d transactions that it had announced; their events are delivered when they are over", open)
	}
	if err := a.log(ctx, x, fsm.ReapInstance{Step: fsm.ReapPrepared, Detail: detail}); err != nil {
		return err
	}
	x.fences = true
	return nil
}

func (a *reaper) startJobs(x *reaping) {
	for _, source := range x.sources {
		if w := a.term.watchers[source]; w != nil && x.jobs[source] == nil {
			x.jobs[source] = w.reap(x.id, a.tell)
		}
	}
}

// outcome combines the results of the sources.
func (a *reaper) outcome(x *reaping) (details, waiting string, done bool) {
	if len(x.sources) == 0 {
		return "no connections were reported", "", true
	}
	var answers, waits []string
	for _, source := range x.sources {
		j := x.jobs[source]
		if j == nil {
			answers = append(answers, source+": this node's configuration names no such source")
			continue
		}
		switch done, detail, waiting := a.term.watchers[source].state(j); {
		case done:
			answers = append(answers, source+": "+detail)
		case waiting != "":
			waits = append(waits, source+": "+waiting)
		}
	}
	if len(waits) > 0 {
		waiting = "waiting for " + strings.Join(waits, "; ")
	}
	return strings.Join(answers, "; "), waiting, len(answers) == len(x.sources)
}

// tell wakes the reaper.
func (a *reaper) tell() {
	select {
	case a.news <- struct{}{}:
	default:
	}
}

// log proposes steps. It is no error if the reaping has already ended, because then an earlier proposal of the same
// steps succeeded.
func (a *reaper) log(ctx context.Context, x *reaping, steps ...fsm.ReapInstance) error {
	commands := make([]fsm.Command, len(steps))
	for i, step := range steps {
		step.ID, step.Incarnation = x.id, x.incarnation
		commands[i] = step
	}
	results, err := a.task.propose(ctx, commands...)
	if err != nil {
		return err
	}
	for i, r := range results {
		if r.Refused() && r.Code != fsm.CodeInstanceState && r.Code != fsm.CodeInstanceNotFound {
			return fmt.Errorf("step %s refused: %s: %s", steps[i].Step, r.Code, r.Detail)
		}
	}
	return nil
}
