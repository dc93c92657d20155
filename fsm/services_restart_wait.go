package fsm

import "cmp"

// This file has the wait for instances that are missing (rule 8).

// isWaiting reports whether the platform owes the step an instance. A drain may take as long as it needs, and so may a pause of an
// instance, a freeze, or a wait for room in the budget.
func (r restartRun) isWaiting(c instanceCounts) bool {
	return (c.missing() > 0 || r.Owed > c.stopping+c.coming) && !c.isProofInDoubt()
}

// isOverdue reports whether the step has waited for instances for too long.
func (r restartRun) isOverdue(c instanceCounts) bool {
	return r.isWaiting(c) && r.s.counters.Now >= r.DueAt
}

// updateWait begins, extends or ends the wait. Each bit of progress begins it anew.
func (r restartRun) updateWait(c instanceCounts) {
	now := r.s.counters.Now
	workLeft := len(c.outdated) + c.lacking() - c.coming

	switch {
	case !r.isWaiting(c):
		r.DueAt, r.LeastWork, r.EndedEarly = 0, 0, ""
		return
	case r.DueAt == 0 || workLeft < r.LeastWork:
		r.DueAt, r.LeastWork, r.IsExtended = max(r.DueAt, now+c.RestartWaitMs), workLeft, false
	}
	r.DueAt = max(r.DueAt, c.awaitedUntil)

	// An instance that has only just started may have nothing to do with the wait. It gets the time to show what it is, once.
	if now >= r.DueAt && len(c.starting) > 0 && !r.IsExtended && r.EndedEarly == "" {
		youngest, _ := r.s.instances.get(c.starting[len(c.starting)-1])
		r.DueAt, r.IsExtended = youngest.History[0].At+c.RestartWaitMs, true
	}
}

// awaitStandby extends a wait, once, because the platform has restarted what may be a standby that had come in time.
func (r restartRun) awaitStandby() {
	service, _ := r.s.services.get(r.step.Service)
	if record, _ := r.s.records.get(service.Name); record.Standbys > 0 && r.DueAt != 0 && !r.AwaitedStandby {
		r.DueAt, r.AwaitedStandby = max(r.DueAt, r.s.counters.Now+service.RestartWaitMs), true
	}
}

// stopWaiting decides what it means that instances have not come.
func (r restartRun) stopWaiting(c instanceCounts) {
	missing := c.missing()
	r.Owed, r.DueAt, r.LeastWork = min(r.Owed, c.stopping), 0, 0
	r.Due, r.Overtaken = min(r.Due, c.proven+c.coming+c.stopping), nil

	// An instance that starts and does not become ready shows that the platform has not scaled the service down.
	if isUnready := len(c.starting) > 0 || c.failing > 0 || r.EndedEarly != ""; !isUnready {
		c = r.giveUpSpares(c)
		scaledAway := r.s.acceptSignals(c.Service, c.missing()+c.deferred, c.missing()+c.deferred)
		r.ScaledAway += scaledAway
		r.Absent = max(0, r.Absent-scaledAway)
		missing = c.missing() - max(0, scaledAway-c.deferred)
	}
	if missing <= 0 {
		return
	}

	hasAllOthers := len(c.outdated) == 0 && c.proven > 0 && missing <= r.Absent && r.Failures == 0
	r.LacksOnlyAbsent = hasAllOthers && r.p.Stage == StageWaves

	// Nobody can stop a lost instance, and it may still serve the former release. So tolerated failures cover one only if it was lost
	// before the step began. The result then names it.
	isTolerable := r.LacksOnlyAbsent || (r.p.RemembersStops && hasAllOthers)
	isTolerated := isTolerable && missing < int(r.p.Rules.HaltAfter)
	if lost := r.missedLost(c.Service); len(lost) > 0 && len(c.starting) == 0 && !isTolerated {
		r.Failures = max(r.Failures+1, int(r.p.Rules.HaltAfter))
		r.p.Failure, r.Shortage = "", sayUnreached(lost)+r.sayWaysOut(missing)
		r.showMissing(missing, "")
		return
	}

	// The step goes on without them if it may.
	r.Excused += missing
	if c.RestartWaitMs > 0 {
		r.Failures += missing
		r.p.Failure, r.Shortage = r.sayNotReady(c), r.sayShortage(c, missing)
		r.showMissing(missing, cmp.Or(r.p.Failure, "no replacement has started in time"))
	}

	// No number of tolerated failures makes a success of a service that is down.
	if isDown := len(c.outdated)+c.proven+c.coming == 0; isDown && c.RestartWaitMs > 0 {
		r.Failures = max(r.Failures, int(r.p.Rules.HaltAfter))
	}
}

// giveUpSpares ends the wait for instances that the service does not want: those beyond its declared size, and those that were never
// ready and may have been jobs.
func (r restartRun) giveUpSpares(c instanceCounts) instanceCounts {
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

// The last step waits for an earlier service for so long, and looks at it so often, because its events do not reach that step.
const earlierWaitMs, earlierCheckMs = 30_000, 1000

// awaitEarlierServices reports whether the rollout must wait for an earlier service in which every instance is failing. The rollout itself may
// have caused that for a moment, so those instances count as failures only when the wait is over.
func (r restartRun) awaitEarlierServices(c instanceCounts) bool {
	var failing []Instance
	for _, step := range r.p.Steps[:r.p.Step] {
		isDown := r.s.countMembers(step.Service, func(v Instance) bool { return !v.outOfService() }) == 0
		r.s.Members(step.Service, func(v Instance) bool {
			if isDown && v.Failing != "" && !r.p.isOutdated(&step, &v) {
				failing = append(failing, v)
			}
			return isDown
		})
	}
	if len(failing) == 0 {
		return false
	}

	r.EarlierDueAt = cmp.Or(r.EarlierDueAt, r.s.counters.Now+min(earlierWaitMs, c.RestartWaitMs))
	if r.s.counters.Now < r.EarlierDueAt {
		return true
	}
	for _, v := range failing {
		r.failReadyCheck(v)
	}
	return false
}
