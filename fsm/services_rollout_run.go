package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// How a rollout advances. advanceRollout is called whenever anything about a service has changed. It only looks at the
// present state, so it does not matter what happened in between, or how often it is called.
//
// It hands a restart over to services_restart.go. The rest of this file stops the targets of a shutdown one by one. The restarts of
// older logs share these steps (see old_restart_run.go), so a change here needs a new field of the rollout too.

// advanceRollout takes all steps of a service's rollout that are possible now. It reports whether it asked for a drain;
// the caller must then examine the drain queue.
func (s *services) advanceRollout(service string) (asked bool) {
	id := s.working[service]
	if id == 0 {
		return false
	}
	was, _ := s.rollouts.get(id)
	if was.Step >= len(was.Steps) || was.Steps[was.Step].Service != service {
		return false // another service's turn
	}
	if was.Counts {
		return s.advanceRestart(was)
	}
	p := was.own()
	run := rolloutRun{s: s, p: &p, step: &p.Steps[p.Step]}
	if p.Rules.Intent == RolloutRestart {
		return run.advanceOldRestart()
	}

	if p.State == RolloutRunning && !run.step.Begun {
		run.begin(nil)
	}
	run.look()
	if run.halt() {
		return false
	}
	return run.conclude(p.State == RolloutRunning && run.move())
}

// rolloutRun is one pass over the current step. It has its own copy of the rollout and its targets.
type rolloutRun struct {
	s       *services
	p       *Rollout
	step    *RolloutStep
	changed bool
}

// halt ends the rollout if it has reached its limit of failures, and reports whether it did.
func (r *rolloutRun) halt() bool {
	if r.failures() < int(r.p.Rules.HaltAfter) {
		return false
	}
	r.s.endRollout(r.s.withdraw(*r.p, false), RolloutFailed, r.reason())
	return true
}

// conclude stores the rollout, and ends its step if that is through. It reports whether drains that were asked for still matter.
func (r *rolloutRun) conclude(asked bool) bool {
	s, p := r.s, r.p
	if r.changed {
		s.putRollout(*p)
	}
	switch {
	case p.State == RolloutRunning && p.Stage != StageObserving && r.giveUpLost():
		return false
	case p.State != RolloutRunning || !r.through():
		return asked
	case p.Step == len(p.Steps)-1:
		s.endRollout(*p, RolloutSucceeded, cmp.Or(sayUnreached(p.Unreached()), p.sayUncleanEnds()))
		return false
	}

	p.Step, p.Stage, p.Strays, p.ObserveTo = p.Step+1, "", 0, 0
	p.Failure, p.VacancyDueAt = "", 0
	s.putRollout(*p)
	s.reconsider(p.Steps[p.Step].Service)
	return false
}

// begin selects the instances to stop, in the order of their registration. Failing and crashing ones come first,
// because they use the budget that the others need.
func (r *rolloutRun) begin(crashing map[string]bool) {
	r.changed, r.step.Begun = true, true
	for _, failing := range []bool{true, false} {
		r.s.Members(r.step.Service, func(v Instance) bool {
			if (v.Failing != "" || crashing[v.Name]) == failing && len(r.step.Targets) < RolloutTargetsMax {
				r.step.Targets = append(r.step.Targets, RolloutTarget{ID: v.ID, Name: v.Name, State: TargetPending})
			}
			return true
		})
	}
	total := len(r.step.Targets)
	r.step.Canary = share(r.p.Rules.Canary, r.p.Rules.CanaryPercent, total)
	r.step.Wave = share(r.p.Rules.Wave, r.p.Rules.WavePercent, total)
	r.p.Stage = StageWaves
	if r.step.Canary > 0 && (r.step.Canary < total || r.p.FollowsReplacements) {
		r.p.Stage = StageCanary
	}
	if total == 0 && len(crashing) > 0 {
		r.failCrashedService()
	}
	if r.p.AwaitsLost {
		r.addLost()
	}
	if r.p.Stage == StageWaves && len(r.step.Targets) > total {
		r.step.Canary = 0 // it has all live instances, and must not count as a first wave before the lost ones
	}
}

// share returns n, or else percent of the total rounded up, or 0 if both are 0.
func share(n, percent uint32, total int) int {
	if percent > 0 {
		return (total*int(percent) + 99) / 100
	}
	return min(int(n), total)
}

// look updates the targets from their instances.
func (r *rolloutRun) look() {
	for i := range r.step.Targets {
		t := &r.step.Targets[i]
		now := *t
		switch {
		case r.follows(i):
			now = r.follow(i)
		case !t.State.through():
			now = r.target(*t)
		}
		if now != *t {
			*t, r.changed = now, true
		}
	}
}

func (r *rolloutRun) target(t RolloutTarget) RolloutTarget {
	v, known := r.s.instances.get(t.ID)
	switch {
	case t.lost():
		return r.lostTarget(t)
	case t.State == TargetPending:
		if !known || !v.State.Live() {
			t.State = TargetSkipped
			if known && v.State != InstanceLeft {
				t.State, t.Why = TargetFailed, string(v.State)
			}
		}
		return t
	case !known:
		t.State, t.Why = TargetFailed, "its successor did not come while its place was kept"
		return t
	}
	switch v.State {
	case InstanceQueued:
		t.State = TargetQueued
	case InstanceDraining, InstanceDrained:
		t.State = TargetDraining
	case InstanceLeft:
		if r.p.Rules.Intent == RolloutRestart {
			return r.awaitSuccessor(t, v)
		}
		t.State = TargetDone
	case InstanceLost, InstanceForced:
		t.State, t.Why = TargetFailed, fmt.Sprintf("%s in phase %s", v.State, v.Phase)
	default:
		t.State = TargetUndone
	}
	return t
}

func (r *rolloutRun) failures() int {
	n := r.p.Strays
	for _, t := range r.step.Targets {
		if t.State == TargetFailed {
			n++
		}
	}
	return n
}

func (r *rolloutRun) reason() string {
	if r.p.Failure != "" {
		return r.lastFailure()
	}
	for _, t := range r.step.Targets {
		if t.State == TargetFailed {
			return text.Clip(fmt.Sprintf("%d of %s failed, such as %s: %s", r.failures(), r.step.Service, t.Name, t.Why), ErrorBytesMax)
		}
	}
	return fmt.Sprintf("%d instances of %s were lost or forced", r.failures(), r.step.Service)
}

func (r *rolloutRun) through() bool {
	if r.p.FollowsReplacements && r.p.Stage != StageWaves { // a canary is observed even if no instance follows it
		return false
	}
	return r.step.Begun && !slices.ContainsFunc(r.step.Targets, func(t RolloutTarget) bool { return !t.State.through() })
}

// move asks for the drains that the current stage allows. It reports whether it asked for any.
func (r *rolloutRun) move() (asked bool) {
	switch r.p.Stage {
	case StageCanary:
		if !r.done(0, r.step.Canary) {
			return r.ask(0, r.step.Canary)
		}
		r.stage(StageObserving)
		r.p.ObserveTo = r.s.counters.Now + r.p.Rules.ObserveMs
		return r.move()
	case StageObserving:
		needsSignOfLife := r.p.JudgesNew && r.p.Rules.ObserveMs > 0
		if r.s.counters.Now < r.p.ObserveTo || needsSignOfLife && !r.canariesAlive() {
			return false
		}
		r.stage(StageWaves)
		r.p.ObserveTo = 0
		if r.p.Rules.PauseAfter {
			r.p.State, r.p.Why = RolloutPaused, whyCanaryThrough
			return false
		}
		return r.move()
	}
	return r.waves()
}

func (r *rolloutRun) stage(to string) { r.p.Stage, r.changed = to, true }

// waves asks for the drains of the current wave at once. Without a wave size, it asks for as many as the budget has
// room for.
func (r *rolloutRun) waves() (asked bool) {
	total := len(r.step.Targets)
	if r.step.Wave == 0 {
		return r.askWithinRoom()
	}
	for from := 0; from < total; {
		to := min(total, from+r.step.Wave)
		if r.step.Canary > 0 && r.step.Canary < total && from == 0 {
			to = r.step.Canary
		}
		if !r.done(from, to) {
			return r.ask(from, to)
		}
		from = to
	}
	return false
}

// done reports whether a wave is through. A lost instance does not hold up the waves behind it.
func (r *rolloutRun) done(from, to int) bool {
	return !slices.ContainsFunc(r.step.Targets[from:to], func(t RolloutTarget) bool {
		isSetAside := t.lost() && t.State != TargetWaiting
		return !t.State.through() && !isSetAside
	})
}

func (r *rolloutRun) ask(from, to int) (asked bool) {
	for i := from; i < to; i++ {
		if t := r.step.Targets[i]; t.State == TargetPending && !t.lost() && !r.awaitsSuspects(i) {
			asked = r.askOne(i) || asked
		}
	}
	return asked
}

// askWithinRoom asks for drains only while the budget has room, because a queued instance could no longer be exchanged
// for another one.
func (r *rolloutRun) askWithinRoom() (asked bool) {
	for i := range r.step.Targets {
		if t := r.step.Targets[i]; t.State != TargetPending || t.lost() {
			continue
		}
		v, _ := r.s.instances.get(r.step.Targets[i].ID)
		isBehindOthers := v.Failing == "" && r.s.drains.count(r.step.Service) > 0
		wouldQueue := v.State == InstanceReady && (!r.s.mayTake(v) || isBehindOthers)
		if r.awaitsSuspects(i) || wouldQueue {
			return asked
		}
		asked = r.askOne(i) || asked
	}
	return asked
}

// askOne asks for the drain of one target and examines the queue at once, so that the next call sees the new state. It
// reports whether it asked.
func (r *rolloutRun) askOne(i int) bool {
	t := &r.step.Targets[i]
	v, _ := r.s.instances.get(t.ID)
	intent := IntentRestart
	if r.p.Rules.Intent == RolloutShutdown {
		intent = IntentRemove
	}
	if v.State == InstanceReady || v.State == InstanceRegistered || v.State == InstancePaused {
		r.s.takeTicket(v, DrainInstance{Intent: intent, Reason: r.p.Rules.Reason, rollout: r.p.ID})
		r.s.grantQueued(v.Service)
	}
	r.changed = true
	*t = r.target(RolloutTarget{ID: t.ID, Name: t.Name, State: TargetQueued})
	return true
}

// rolloutSawEnd counts the failure of an instance that is no target, such as a replacement that crashed.
func (s *services) rolloutSawEnd(v Instance) {
	id := s.working[v.Service]
	if id == 0 || v.State == InstanceLeft {
		return
	}
	p, _ := s.rollouts.get(id)
	if p.FollowsReplacements {
		if v.Crash == "" { // a crash was counted when it was reported
			s.rolloutSawFailure(v)
		}
		return
	}
	if p.Step >= len(p.Steps) || p.Steps[p.Step].Service != v.Service || !p.Steps[p.Step].Begun {
		return
	}
	if slices.ContainsFunc(p.Steps[p.Step].Targets, func(t RolloutTarget) bool { return t.ID == v.ID || t.Successor == v.ID && t.State == TargetWaiting }) {
		return
	}
	p.Strays++
	s.putRollout(p)
}
