package fsm

import (
	"cmp"
	"fmt"
	"slices"
)

// A restart counts instances, and never succeeds on a guess about which one replaces which. This file has its rules, and package
// fsm/simulation checks what they achieve.
//
//  1. An instance is outdated if it has started before the rollout reached its service or, if the rollout names a release, if it
//     reports another one. Every other instance is new.
//  2. A step succeeds when no outdated instance is alive or awaited, and as many new ones are available as the service wants.
//  3. The service wants its expected number of instances, which only a declaration lowers. See services_autoscaler.go for SIGTERM.
//  4. Instances that are down count against the canary and the wave, so a healthy one stops only if there is room beside them.
//  5. Suspects have started since an unsuccessful rollout began. They go first and belong to the canary. Like instances that do not
//     serve, they may be restarted whatever else is down.
//  6. A new instance that crashes, fails its ready check, or is lost or forced is a failure. So is each instance that is still
//     missing after restart_wait_ms without progress. The rollout fails at HaltAfter failures.
//
// services_restart_census.go does the counting, and services_restart_events.go records what the state no longer shows once an
// instance has ended. The targets of a step are only a display, which services_restart_targets.go writes and no rule reads.

// restartRun is one pass over the current step of a restart. It has its own copy of the rollout.
type restartRun struct {
	s    *services
	p    *Rollout
	step *RolloutStep
	*progress
}

func (s *services) openRestart(p Rollout) restartRun {
	p = p.own()
	step := &p.Steps[p.Step]
	step.Progress = step.Progress.clone()
	return restartRun{s: s, p: &p, step: step, progress: step.Progress}
}

// advanceRestart takes the steps that are possible now. It reports whether it asked for a drain, so that it must be called again.
func (s *services) advanceRestart(was Rollout) (asked bool) {
	hasBegun := was.Steps[was.Step].Begun
	if !hasBegun && was.State != RolloutRunning {
		return false
	}

	// The end of a removed instance lowers the expected number, also if another instance has joined during its drain.
	s.recordAvailable(was.Steps[was.Step].Service)

	r := s.openRestart(was)
	if !hasBegun {
		r.begin()
	}

	c := r.takeCensus()
	if r.isOverdue(c) {
		r.stopWaiting(c)
		c = r.takeCensus()
	}
	r.advanceStage(c)
	for _, id := range c.silent {
		v, _ := s.instances.get(id)
		s.askSignOfLife(v)
	}

	switch {
	case r.Failures >= int(r.p.Rules.HaltAfter):
		r.showTargets(c)
		s.endRollout(s.withdraw(*r.p, false), RolloutFailed, r.sayFailure())
	case r.isThrough(c):
		r.showSuccess(c)
		r.finishStep()
	default:
		asked = r.stopOutdated(c)
		r.setAlarm(c)
		if !asked {
			r.showTargets(c)
		}
		if !r.p.sameProgress(was) {
			s.putRollout(*r.p)
		}
	}
	return asked
}

// isOutdated is rule 1.
func (p Rollout) isOutdated(step *RolloutStep, v Instance) bool {
	if p.Rules.Release != "" {
		return v.Release != p.Rules.Release
	}
	return v.started() < step.Since
}

// isThrough is rule 2.
func (r restartRun) isThrough(c census) bool {
	isPastCanary := r.p.State == RolloutRunning && r.p.Stage == StageWaves
	return isPastCanary && len(c.outdated) == 0 && c.awaitedUntil == 0 && c.lacking() == 0 && !c.isProofInDoubt()
}

func (r restartRun) begin() {
	r.step.Begun, r.step.Since = true, r.s.nextToken()
	service, _ := r.s.services.get(r.step.Service)
	r.Declared = int(service.Replicas)
	r.ScaledAway = r.s.acceptEarlierSignals(service)
	if r.p.Step == 0 {
		r.noteStoppedServices()
	}

	for _, v := range r.s.mayStillRun(service.Name) {
		if r.p.isOutdated(r.step, v) {
			r.noteLost(v)
		}
	}
	isAwaited := r.step.WentDown && r.s.expected(service) > 0 && service.RestartWaitMs > 0
	r.IsIdle = r.s.isIdle(service) && !isAwaited

	plan := r.s.planStep(r.p.Rules, service.Name)
	r.CanarySize, r.SuspectsJoin = plan.canarySize, plan.suspectsJoin
	r.step.Canary, r.step.Wave = plan.canary, plan.wave
	r.p.Stage = StageWaves
	if plan.canary > 0 && !r.IsIdle {
		r.p.Stage = StageCanary
	}

	c := r.takeCensus()
	r.Due = c.proven
	r.listTargets(c)
}

// stepPlan has the sizes with which a step begins.
type stepPlan struct {
	canarySize   int // as the rules give it
	canary, wave int // the canary includes the suspects that join it
	suspectsJoin bool
	wasPassed    bool // an unsuccessful rollout has got through the service, so every instance is a suspect
}

// planStep sizes the canary and the wave of a step that would begin now.
func (s *services) planStep(rules RolloutRules, name string) (plan stepPlan) {
	// The record does not count dead processes whose lease still lasts.
	service, _ := s.services.get(name)
	record, _ := s.records.get(name)
	size := cmp.Or(int(service.Replicas), record.highest(), s.members.count(name), 1)
	plan.canarySize, plan.wave = share(rules.Canary, rules.CanaryPercent, size), share(rules.Wave, rules.WavePercent, size)
	plan.canary = plan.canarySize

	suspects, hasOthers := 0, false
	s.Members(name, func(v Instance) bool {
		switch {
		case !record.suspects(v):
			hasOthers = true
		case rules.Release == "" || v.Release != rules.Release:
			suspects++
		}
		return true
	})

	// If every instance is a suspect, somebody may have restarted the service with a working release, so the canary keeps its size.
	plan.wasPassed = suspects > 0 && !hasOthers && record.Suspicion.GotThrough
	fitsCanary := suspects <= plan.canarySize
	plan.suspectsJoin = plan.canarySize > 0 && suspects > 0 && (hasOthers || fitsCanary)
	if plan.suspectsJoin {
		plan.canary = max(plan.canarySize, min(suspects, size))
	}
	return plan
}

// firstWithSuspects returns the first service of some steps whose canary would have suspects, or "".
func (s *services) firstWithSuspects(rules RolloutRules, steps []RolloutStep) string {
	for _, step := range steps {
		if s.planStep(rules, step.Service).suspectsJoin {
			return step.Service
		}
	}
	return ""
}

// advanceStage begins the observation when the canary is available, and the waves when it has lasted.
func (r restartRun) advanceStage(c census) {
	hasCanary := r.canaries(c) >= min(r.CanarySize, c.wanted) && c.overtaken == 0 && !c.isCanaryInterrupted
	if r.p.Stage == StageObserving && !hasCanary {
		r.observeAnew()
	}
	if r.p.State != RolloutRunning {
		return
	}

	now := r.s.counters.Now
	if r.p.Stage == StageCanary && hasCanary && r.Owed == 0 && !r.awaitsSuspects(c) {
		r.p.Stage, r.p.ObserveTo = StageObserving, now+r.p.Rules.ObserveMs
		r.LastCanary = r.s.counters.Token
	}
	if r.p.Stage != StageObserving || now < r.p.ObserveTo {
		return
	}

	r.p.ObservedTo = r.p.ObserveTo
	if r.p.Rules.ObserveMs > 0 && !r.isCanaryAlive(c) {
		return
	}
	r.p.Stage, r.p.ObserveTo = StageWaves, 0
	if r.p.Rules.PauseAfter {
		r.p.State, r.p.Why = RolloutPaused, whyCanaryThrough
	}
}

// canaries returns how many instances have taken the canary's part. Where no replacement is awaited, stopping one is enough.
func (r restartRun) canaries(c census) int {
	if c.RestartWaitMs == 0 {
		return max(c.proven, r.Stopped-r.Owed)
	}
	return c.proven
}

func (r restartRun) awaitsSuspects(c census) bool { return r.SuspectsJoin && c.suspects > 0 }

// observeAnew discards a running observation, so that short lives never add up to a whole one.
func (r restartRun) observeAnew() {
	r.p.Stage, r.p.ObserveTo, r.LastCanary = StageCanary, 0, 0
}

// isCanaryAlive reports whether each available new instance has shown a sign of life since the observation ended, because a lease
// outlasts its process. It asks those that have not.
func (r restartRun) isCanaryAlive(c census) bool {
	isAlive := c.available > 0 || c.proven == 0 // a worker that has recycled itself must come back first
	for _, m := range c.fresh {
		if v, _ := r.s.instances.get(m.id); v.Available() && v.ProvesLife && v.SeenAt < r.p.ObserveTo {
			r.s.askSignOfLife(v)
			isAlive = false
		}
	}
	return isAlive
}

// stopOutdated asks for the drains that rules 4 and 5 allow. It reports whether it asked for any.
func (r restartRun) stopOutdated(c census) (asked bool) {
	if r.p.State != RolloutRunning || r.p.Stage == StageObserving {
		return false
	}

	for _, m := range c.outdated {
		if m.isStopping || m.isUnsettled {
			continue
		}
		if !r.mayStop(c, m) {
			break
		}

		// The instances of a canary or a wave queue for the budget. Without such a limit, all would, so they wait for room instead.
		v, _ := r.s.instances.get(m.id)
		wouldQueue := !m.isOutOfService && (!r.s.mayTake(v) || r.s.drains.count(c.Name) > 0)
		waitsForRoom, waitsForThaw := wouldQueue && r.limit() == 0, m.isOutOfService && c.Freeze
		if waitsForRoom || waitsForThaw {
			continue
		}

		r.s.takeTicket(v, DrainInstance{Intent: IntentRestart, Reason: r.p.Rules.Reason, rollout: r.p.ID})
		r.s.grantQueued(c.Name)
		r.Stopped, r.Owed, r.InBatch = r.Stopped+1, r.Owed+1, r.InBatch+1
		r.BatchHasSuspects = r.BatchHasSuspects || m.isSuspect
		if m.hasServed {
			r.Due++
		} else {
			c.leavingUnready++
		}
		c.kept -= countOf(v).available
		asked = true
	}

	if asked && r.p.Stage == StageWaves {
		r.Exits = 0
	}
	return asked
}

// mayStop reports whether the canary or the wave has room for an outdated instance.
func (r restartRun) mayStop(c census, m member) bool {
	// The batch may be queued for the very budget that this instance uses.
	if isBatchQueued := c.queued > 0 && r.Owed == c.queued; isBatchQueued && m.isOutOfService {
		return true
	}

	limit, isCanary := r.limit(), r.p.Stage == StageCanary
	if isBatchFull := limit > 0 && r.InBatch >= limit; isBatchFull {
		return false
	}

	// Standbys are no part of the wanted number, so they need a count of their own.
	if standbysDown := c.leavingUnready + max(0, c.standbys-c.standing); m.isWaitingStandby() && limit > 0 && standbysDown >= limit {
		return false
	}

	if m.isSuspect || m.isOutOfService {
		return !isCanary || r.canaries(c)+r.Owed < limit || r.awaitsSuspects(c)
	}

	// A healthy instance waits until the suspects have shown that the release works, and until its standbys are back.
	awaitsSuspects := c.suspects > 0 || r.BatchHasSuspects
	awaitsStandbys := c.neverReady > 0 || c.standing+c.proven < c.standbys
	switch {
	case awaitsSuspects, awaitsStandbys:
		return false
	case isCanary:
		return r.canaries(c)+c.down() < limit
	}
	return limit == 0 || c.down() < limit
}

// limit returns how many instances may be down in the present stage, or 0 if only the budget limits that.
func (r restartRun) limit() int {
	if r.p.Stage == StageCanary {
		return r.CanarySize
	}
	return r.step.Wave
}

// isOverdue reports whether the step has waited for instances for too long. Each bit of progress begins the wait anew. A drain may
// take as long as it needs, and so may a pause of an instance, a freeze, or a wait for room in the budget.
func (r restartRun) isOverdue(c census) bool {
	now := r.s.counters.Now
	workLeft := len(c.outdated) + c.lacking() - c.coming
	isWaiting := c.missing() > 0 || r.Owed > c.stopping+c.coming

	switch {
	case !isWaiting, c.isProofInDoubt():
		r.DueAt, r.LeastWork, r.EndedEarly = 0, 0, ""
		return false
	case r.DueAt == 0 || workLeft < r.LeastWork:
		r.DueAt, r.LeastWork, r.IsExtended = max(r.DueAt, now+c.RestartWaitMs), workLeft, false
	}
	r.DueAt = max(r.DueAt, c.awaitedUntil)

	// An instance that has only just started may have nothing to do with the wait. It gets the time to show what it is, once.
	if now >= r.DueAt && len(c.starting) > 0 && !r.IsExtended && r.EndedEarly == "" {
		youngest, _ := r.s.instances.get(c.starting[len(c.starting)-1])
		r.DueAt, r.IsExtended = youngest.History[0].At+c.RestartWaitMs, true
	}
	return now >= r.DueAt
}

// stopWaiting decides what it means that instances have not come.
func (r restartRun) stopWaiting(c census) {
	missing := c.missing()
	r.Owed, r.DueAt, r.LeastWork = min(r.Owed, c.stopping), 0, 0
	r.Due, r.Overtaken = min(r.Due, c.proven+c.coming+c.stopping), nil

	// An instance that starts and does not become ready shows that the platform has not scaled the service down.
	if isUnready := len(c.starting) > 0 || c.failing > 0 || r.EndedEarly != ""; !isUnready {
		c = r.giveUpSpares(c)
		scaledAway := r.s.acceptSignals(c.Service, c.missing(), c.missing())
		r.ScaledAway += scaledAway
		missing = c.missing() - scaledAway
	}
	if missing <= 0 {
		return
	}

	// Nobody can stop a lost instance, so no number of tolerated failures covers one that may still serve the former release.
	if lost := r.missedLost(c.Service); len(lost) > 0 && len(c.starting) == 0 {
		r.Failures = max(r.Failures+1, int(r.p.Rules.HaltAfter))
		r.p.Failure, r.Shortage = "", sayUnreached(lost)+sayAccept(c.Name)
		r.showMissing(missing, "")
		return
	}

	// The step goes on without them if it may.
	r.Excused += missing
	if c.RestartWaitMs > 0 {
		r.Failures += missing
		r.p.Failure, r.Shortage = r.sayNotReady(c), c.sayShortage(r.s.expected(c.Service))
		r.showMissing(missing, cmp.Or(r.p.Failure, "no replacement has started in time"))
	}

	// No number of tolerated failures makes a success of a service that is down.
	if isDown := len(c.outdated)+c.proven+c.coming == 0; isDown && c.RestartWaitMs > 0 {
		r.Failures = max(r.Failures, int(r.p.Rules.HaltAfter))
	}
}

// giveUpSpares ends the wait for instances that the service does not want: those beyond its declared size, and those that were never
// ready and may have been jobs.
func (r restartRun) giveUpSpares(c census) census {
	c.surplus = 0

	// A missing standby may be all that shows a release which does not start. So it stays wanted if the next stop would leave nothing,
	// and also if it has filled the canary or the wave of a service without a declared size.
	mayHaveFailedCanary := c.Replicas == 0 && len(c.fresh) == 0 && r.limit() > 0
	if c.wanted > 1 && !mayHaveFailedCanary && c.standbys > c.standing {
		c.standbys, r.Standbys = c.standing, min(r.Standbys, c.standing)
		r.s.record(c.Name, func(record *Record) { record.Standbys = c.standbys })
	}
	return c
}

// setAlarm makes the rollout look again at the next time at which something changes without a command.
func (r restartRun) setAlarm(c census) {
	r.p.VacancyDueAt = sooner(r.DueAt, c.changesAt)
}

func (r restartRun) finishStep() {
	p := *r.p
	p.VacancyDueAt = 0
	if p.Step == len(p.Steps)-1 {
		r.s.endRollout(p, RolloutSucceeded, p.sayRemarks())
		return
	}

	p.Step, p.Stage, p.Failure = p.Step+1, "", ""
	r.s.putRollout(p)
	r.s.reconsider(p.Steps[p.Step].Service)
}

// sameProgress reports whether a pass has changed nothing, so that watchers need not be woken.
func (p Rollout) sameProgress(was Rollout) bool {
	now, before := p.Steps[p.Step], was.Steps[was.Step]
	sameStage := p.State == was.State && p.Stage == was.Stage && now.Begun == before.Begun
	sameTimes := p.ObserveTo == was.ObserveTo && p.ObservedTo == was.ObservedTo && p.VacancyDueAt == was.VacancyDueAt
	return sameStage && sameTimes && now.Progress.equal(before.Progress) && slices.Equal(now.Targets, before.Targets)
}

// suspicion records the unsuccessful restarts of a service, until one succeeds. Since and First are values of the token counter,
// which also numbers the incarnations. Only the legacy rules read Rollout, Since and Places.
type suspicion struct {
	Rollout uint64 `cbor:"1,keyasint"`           // the last unsuccessful one
	Since   uint64 `cbor:"2,keyasint"`           // when it began, or the failed rollout that it followed up
	First   uint64 `cbor:"3,keyasint"`           // when the first unsuccessful one began
	Places  int    `cbor:"4,keyasint,omitempty"` // the instances that it has stopped, and that nobody has scaled away since

	GotThrough bool `cbor:"5,keyasint,omitempty" json:",omitempty"` // the last one that has judged the service went on to the next
}

// suspects reports whether an instance may run the release of an unsuccessful rollout.
func (r Record) suspects(v Instance) bool {
	return r.Suspicion != nil && v.latestStart() > r.Suspicion.First
}

// recordSuspicion updates the record of each service of a restart that has ended. That includes those that it has not reached, because
// their release was installed too.
func (s *services) recordSuspicion(p Rollout) {
	began := p.Steps[0].Since
	for i, step := range p.Steps {
		hasNoSuspects := began == 0 || s.wasIdle(p, step)
		if hasNoSuspects && p.State != RolloutSucceeded {
			continue
		}

		s.record(step.Service, func(r *Record) {
			if p.State == RolloutSucceeded {
				r.Suspicion, r.Standbys = nil, 0
				return
			}

			doubt := *cmp.Or(r.Suspicion, &suspicion{Rollout: p.ID, Since: began, First: began})
			if wasJudged := step.Begun && step.Canary > 0; wasJudged {
				doubt.GotThrough = i < p.Step
			}
			r.Suspicion = &doubt
		})
	}
}

// wasIdle reports whether the service of a step was stopped on purpose. One that the rollout has not reached may be down because of the
// release, unless it was down before.
func (s *services) wasIdle(p Rollout, step RolloutStep) bool {
	if step.Begun {
		return step.Progress.IsIdle
	}

	service, _ := s.services.get(step.Service)
	endedMeanwhile := func(v Instance) bool { return v.EndedAt > p.StartedAt }
	return s.isIdle(service) && !slices.ContainsFunc(s.lastEnded(service.Name), endedMeanwhile)
}

// sayFailure returns why the rollout has failed.
func (r restartRun) sayFailure() string {
	why := cmp.Or(r.p.Failure, r.Shortage)
	if r.p.Failure != "" && r.Failures > 1 && r.Shortage == "" {
		why = fmt.Sprintf("in the last of %d failures, %s", r.Failures, why)
	}
	return clipError(why)
}
