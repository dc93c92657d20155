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
// It hands a restart over to services_restart.go. The rest of this file stops the targets of a shutdown one by one. It also runs the
// restarts of older logs, with the files services_legacy_*.go, so its branches for a restart are frozen too.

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
	begin, look := run.begin, run.look
	if p.JudgesNew {
		begin, look = run.beginRestart, run.lookAtPlaces
	}
	if p.State == RolloutRunning && !run.step.Begun {
		begin()
	}
	look()
	if run.failures() >= int(p.Rules.HaltAfter) {
		s.endRollout(s.withdraw(p, false), RolloutFailed, run.reason())
		return false
	}
	run.requireCanary()
	if p.State == RolloutRunning {
		asked = run.move() || run.makeRoom()
	}
	if run.changed {
		s.putRollout(p)
	}
	switch {
	case p.State == RolloutRunning && p.Stage != StageObserving && run.giveUpLost():
		return false
	case p.State != RolloutRunning || !run.through():
		return asked
	case p.Step == len(p.Steps)-1:
		s.endRollout(p, RolloutSucceeded, cmp.Or(sayUnreached(p.Unreached()), p.sayUncleanEnds()))
		return false
	}
	p.Step, p.Stage, p.Strays, p.ObserveTo = p.Step+1, "", 0, 0
	p.Failure, p.VacancyDueAt = "", 0
	s.putRollout(p)
	s.reconsider(p.Steps[p.Step].Service)
	return false
}

// rolloutRun is one pass over the current step. It has its own copy of the rollout and its targets.
type rolloutRun struct {
	s       *services
	p       *Rollout
	step    *RolloutStep
	changed bool
}

// begin selects the instances to stop, in the order of their registration. Failing and crashing ones come first,
// because they use the budget that the others need.
func (r *rolloutRun) begin() {
	r.changed, r.step.Begun = true, true
	crashing := r.crashingNames()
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
		return r.left(t, v)
	case InstanceLost, InstanceForced:
		t.State, t.Why = TargetFailed, fmt.Sprintf("%s in phase %s", v.State, v.Phase)
	default:
		t.State = TargetUndone
	}
	return t
}

// left updates a target whose instance has ended. In a restart, the target is done when its successor is available.
func (r *rolloutRun) left(t RolloutTarget, v Instance) RolloutTarget {
	if r.p.Rules.Intent == RolloutShutdown {
		t.State = TargetDone
		return t
	}
	t.State, t.Successor = TargetWaiting, v.Successor
	next, known := r.s.instances.get(v.Successor)
	switch {
	case v.Abandoned && r.p.FollowsReplacements:
		return r.failUnreplaced(t)
	case v.Abandoned:
		t.State, t.Why = TargetFailed, "its successor did not come while its place was kept"
	case v.Successor == "" && v.AwaitedUntil == 0:
		t.State = TargetDone // no replacement is awaited: no instance is missing
	case v.Successor == "":
	case !known || next.State == InstanceLost || next.State == InstanceForced:
		t.State, t.Why = TargetFailed, "its successor was lost"
	case next.Available() || !next.State.Live() || next.State == InstanceDraining || next.State == InstanceDrained:
		t.State = TargetDone // or the successor is already being stopped for another reason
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
	switch failures := r.failures(); {
	case r.p.Failure != "" && failures == 1:
		return r.p.Failure
	case r.p.Failure != "":
		return text.Clip(fmt.Sprintf("in the last of %d failures, %s", failures, r.p.Failure), ErrorBytesMax)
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

// Estimate is the longest time that a rollout may take.
type Estimate struct {
	WorstMs uint64
	Steps   []StepEstimate // in the order of the rollout
}

// StepEstimate is the part of one service.
type StepEstimate struct {
	Service            string
	Instances, AtATime int
	Rounds             int
	DrainMs, RestartMs uint64 // assumed for each instance
	Canary             int    // with the suspects that join it
	SuspectsIn         string // the later service at which an unsuccessful rollout stopped, after it had got through this one
	OnRecord           int    // drains on which the estimate is based; 0 if it is based on the phase limits
	WorstMs            uint64
}

// Outline returns the draft that the rules would produce, without storing it.
func (s *services) Outline(rules RolloutRules) (Rollout, Result) { return s.draft(rules) }

// Estimate returns how long a rollout that starts now may take if each drain and each restart takes as long as the
// longest on record.
func (s *services) Estimate(p Rollout) Estimate {
	var out Estimate
	for i, step := range p.Steps {
		plan := s.planStep(p.Rules, step.Service, 0)
		e := s.estimateStep(p.Rules, step.Service, plan)
		if plan.wasPassed {
			e.SuspectsIn = s.firstWithSuspects(p.Rules, p.Steps[i+1:])
		}
		out.WorstMs += e.WorstMs
		out.Steps = append(out.Steps, e)
	}
	return out
}

func (s *services) estimateStep(rules RolloutRules, service string, plan stepPlan) StepEstimate {
	e := StepEstimate{Service: service, Instances: s.members.count(service)}
	if e.Instances == 0 {
		return e
	}
	v, _ := s.services.get(service)
	r, _ := s.records.get(service)
	e.OnRecord, e.DrainMs = len(r.DrainsMs), worst(r.DrainsMs)
	if e.OnRecord == 0 {
		s.Members(service, func(m Instance) bool { e.DrainMs = max(e.DrainMs, m.drainMs()+drainSlackMs); return true })
	}
	if rules.Intent == RolloutRestart {
		if e.RestartMs = worst(r.RestartsMs); len(r.RestartsMs) == 0 {
			e.RestartMs = v.RestartWaitMs
		}
	}
	e.AtATime = s.atATime(rules, v, e.Instances)
	rest := e.Instances
	if rules.Intent == RolloutShutdown {
		plan.canarySize = share(rules.Canary, rules.CanaryPercent, e.Instances)
		plan.canary = plan.canarySize
	} else if plan.wave > 0 {
		e.AtATime = min(e.AtATime, plan.wave)
	}
	if canary := min(plan.canary, e.Instances); canary > 0 && (canary < e.Instances || rules.Intent == RolloutRestart) {
		e.Canary, e.Rounds, rest = canary, rounds(canary, min(e.AtATime, plan.canarySize)), rest-canary
		e.WorstMs = rules.ObserveMs
	}
	e.Rounds += rounds(rest, e.AtATime)
	e.WorstMs += uint64(e.Rounds) * (e.DrainMs + e.RestartMs)
	return e
}

// atATime returns how many instances the budget and the wave allow to stop together if all are available.
func (s *services) atATime(rules RolloutRules, v Service, total int) int {
	most := total
	if !rules.AllowZero {
		most = total - v.required(max(total, int(v.Replicas)))
	}
	if wave := share(rules.Wave, rules.WavePercent, total); wave > 0 {
		most = min(most, wave)
	}
	return min(total, max(1, most))
}

func rounds(n, atATime int) int { return (n + atATime - 1) / atATime }

func worst(list []uint32) uint64 {
	if len(list) == 0 {
		return 0
	}
	return uint64(slices.Max(list))
}
