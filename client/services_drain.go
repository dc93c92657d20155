package client

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// unreachableFor is how long a drain tries to reach the cluster before it continues without. A failover takes about as
// long.
const unreachableFor = 2 * time.Second

// drain is one stop of an instance, phase by phase. No step can prevent the later ones: errors count as unfinished
// work, and the time of each step is limited. Its contexts do not derive from App.Context, which has ended by then.
//
// Until the point of no return it can be undone: ctx ends with ErrUndone, the running step returns, and completed steps
// are undone.
type drain struct {
	app     *App
	why     *StopError
	servers *servers
	reports *reporter
	phase   atomic.Value    // Phase
	force   context.Context // ends when the process must exit now
	ctx     context.Context // ends with force, and when the drain is undone
	end     context.CancelCauseFunc
	pace    *pace
	running running
	said    sync.WaitGroup // last messages on hijacked connections

	mu        sync.Mutex
	committed bool // past the point of no return
	left      int  // number of unfinished things
	started   []*task
}

func (a *App) newDrain(force context.Context, why *StopError, s *servers) *drain {
	d := &drain{app: a, why: why, servers: s, pace: newPace(a.budget)}
	d.force = force
	d.pace.plan = a.plan
	d.reports = newReporter(d)
	d.ctx, d.end = context.WithCancelCause(d.force)
	// A broken instance must not serve until the budget has room, and a fenced one must not serve until its last
	// request has ended.
	if why.Signal != nil || !why.until.IsZero() || why.failed || why.Fenced {
		d.hurry(why)
	}
	return d
}

// run goes through the phases. It returns early if another signal ends the process now, or if the drain is undone: then
// the instance serves again.
func (d *drain) run() {
	defer d.end(context.Canceled)
	d.goThrough()
	if d.wasUndone() {
		d.app.log.Info("the drain was undone: serving on")
		d.reports.cancel()
		d.takeBack()
		d.servers.resume()
		d.app.serveOn()
		d.app.forgetStops()
		d.app.member.drainOver()
	}
}

func (d *drain) goThrough() {
	d.announce()
	d.awaitRuns()
	if d.ctx.Err() != nil {
		return
	}
	d.app.beginDrain(d.why)
	d.app.joined.Go(d.remind)
	if !d.why.Fenced && d.app.isReady.Load() { // an instance that was never ready gets no traffic
		d.step(PhaseLameDuck, "balancers", d.waitForBalancers)
	} else {
		d.step(PhaseLameDuck, "", nil)
	}
	d.step(PhaseReject, TaskRequests, d.reject)
	d.step(PhaseConsumers, TaskBackground, d.endBackground)
	d.step(PhaseTransactions, "", nil)
	d.step(PhaseFlush, "", nil)
	d.step(PhaseLocks, TaskLocks, d.giveLocksBack)
	d.step(PhaseClose, TaskServers, d.closeServers)
	d.step(PhaseLeave, "", d.leave)
}

// step runs one phase: the drain's own work and the tasks.
func (d *drain) step(p Phase, name string, own func(context.Context) (int, error)) {
	if p == cmp.Or(d.app.options.noUndoFrom, PhaseLocks) {
		d.commit(p)
	}
	if d.ctx.Err() != nil {
		return
	}
	list := d.app.tasks.begin(p)
	if own != nil {
		list = append(list, &task{phase: p, name: name, run: own, own: true})
	}
	if p == PhaseLameDuck && len(list) == 0 {
		return
	}
	d.enter(p)
	d.pace.begin(p)
	ctx, cancel := d.pace.context(d.ctx, whole)
	defer cancel()
	d.runTasks(ctx, list)
}

func (d *drain) enter(p Phase) {
	d.app.leftovers.setRunning(nil) // of the previous phase
	if d.notePhase(p) {
		d.reports.add(report{phase: p})
	}
}

// notePhase marks a phase as begun. It returns false if it was marked before, because the point of no return is
// reported before it is passed.
func (d *drain) notePhase(p Phase) bool {
	if d.phase.Swap(p) == p {
		return false
	}
	d.app.log.Info("drain", "phase", p, "in_flight", d.app.gate.inFlight.Load())
	return true
}

// announce asks for a drain, and serves until it is granted or the remaining phases need the time. A drain does not
// depend on the cluster: without an answer it continues.
func (d *drain) announce() {
	if d.why.Fenced || d.why.granted || !d.app.member.reachable() {
		return
	}
	ctx, cancel := context.WithCancel(d.ctx)
	defer cancel()
	if until := d.pace.waitUntil(); !until.IsZero() {
		ctx, cancel = context.WithDeadline(ctx, until)
		defer cancel()
	}
	status, err := d.app.member.askDrain(ctx, d.request())
	if err != nil {
		d.app.log.Warn("cannot reach Quiesce; draining without a grant", "error", err)
		return
	}
	if status.State != api.StateQueued || d.app.options.dev {
		return
	}
	d.enter(PhaseAnnounce)
	d.app.log.Info("waiting for the grant", "position", status.Position, "why", status.Why.Line())
	d.waitForGrant()
}

// waitForGrant waits until a keepalive returns the grant.
func (d *drain) waitForGrant() {
	hurried := d.pace.hurried
	for {
		queued, changed := d.app.member.isQueued()
		if !queued {
			return
		}
		ctx, cancel := d.ctx, context.CancelFunc(func() {})
		if until := d.pace.waitUntil(); !until.IsZero() {
			ctx, cancel = context.WithDeadline(d.ctx, until)
			hurried = nil
		}
		select {
		case <-changed:
		case <-hurried:
		case <-ctx.Done():
		}
		late := ctx.Err() != nil
		cancel()
		if late && d.ctx.Err() == nil {
			d.app.log.Warn("draining without a grant: the platform's grace period would run out")
		}
		if late {
			return
		}
	}
}

// request returns the request for a drain, with the remaining time.
func (d *drain) request() api.DrainInstance {
	ask := api.DrainInstance{Intent: string(d.app.options.intent), Reason: cut(d.why.Reason, api.ReasonBytesMax), Crash: d.why.crash()}
	if d.why.intent != "" {
		ask.Intent = string(d.why.intent)
	}
	if killAt, signalled := d.pace.killed(); signalled {
		// The slack is for the cluster's clock: the cluster must grant the drain before this process continues without
		// a grant.
		ask.KillInMs = max(1, millis(time.Until(killAt)-d.app.budget.slack()))
	}
	return ask
}

// hurry handles a platform's signal during a drain. It returns false if the drain is being undone: then the signal
// starts another one.
func (d *drain) hurry(why *StopError) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.wasUndone() {
		return false
	}
	killAt := why.at.Add(d.app.options.grace)
	if !why.until.IsZero() {
		killAt = earlier(killAt, why.until)
	}
	d.pace.hurry(killAt, true)
	return true
}

// askAgain reports the platform's signal to the cluster, during a drain that did not begin with it.
func (d *drain) askAgain() {
	ctx, cancel := context.WithTimeout(d.ctx, unreachableFor)
	defer cancel()
	if !d.app.member.reachable() {
		return
	}
	if _, err := d.app.member.askDrain(ctx, d.request()); err != nil {
		d.app.log.Warn("could not tell Quiesce that the platform has signalled", "error", err)
	}
}

// undo ends the drain if it can be undone: not after the point of no return, and never if the platform will kill the
// process. It reports whether the drain has ended.
func (d *drain) undo() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, signalled := d.pace.killed(); !d.committed && !signalled && !d.why.Fenced {
		d.end(ErrUndone)
	}
	return d.wasUndone()
}

func (d *drain) wasUndone() bool { return errors.Is(context.Cause(d.ctx), ErrUndone) }

// commit passes the point of no return. If the drain can be undone, it asks the cluster first, which refuses if an
// operator has just undone the drain. If the cluster does not answer, the instance leaves anyway.
func (d *drain) commit(p Phase) {
	if d.ctx.Err() != nil {
		return
	}
	if _, signalled := d.pace.killed(); !signalled && d.app.member.drainKnown() {
		d.notePhase(p)
		err := d.reports.ask(d.ctx, p)
		if refused := (*Error)(nil); errors.As(err, &refused) && refused.Code == api.CodeInstanceState {
			d.undo()
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.committed = true // otherwise the drain was undone, and no further phase runs
}

func (d *drain) leftOver(what string, n int, err error) {
	if n <= 0 && err == nil {
		return
	}
	d.mu.Lock()
	d.left += max(n, 1)
	d.mu.Unlock()
	phase, _ := d.phase.Load().(Phase)
	log := d.app.log.With("phase", phase, "what", what, "count", n)
	if err != nil {
		log = log.With("error", err)
	}
	log.Error("left over")
	d.app.leftovers.note(noteOf(phase, what, n, err))
}

func (d *drain) noteStarted(t *task) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.started = append(d.started, t)
}

func (d *drain) startedTasks() []*task {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.started
}

func (d *drain) exitCode() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.why.failed:
		return ExitFailed
	case d.left > 0 || d.app.leftovers.count() > 0 || d.app.member.isFenced():
		return ExitLeftovers
	}
	return ExitClean
}
