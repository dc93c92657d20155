package fsm

import (
	"cmp"
	"slices"
)

// This file is frozen. Only older logs, and the rollouts that they have started, reach it; services_restart.go has today's rules.
// Any change makes replicas differ, which the scripts in testdata/legacy notice.
//
// A restart of level 8, with JudgesNew, follows three rules.
//
//  1. Only a new instance, which has started after its step began, can fail the rollout. If an older one ends, its target
//     says how, and its replacement is judged.
//  2. A target is done when a new instance is available in its place, which takes a sign of life after min_ready_ms. It is
//     skipped if the service was scaled down. See old_restart_place.go.
//  3. Suspects go first: the instances that have started since an unsuccessful rollout began, and probably run its release.
//     Instances that do not serve come next.
//
// Restarts without JudgesNew keep the rules of old_restart_replacement.go.

// rollbackWithinMs is how long after a failed rollout its release is taken to be still installed.
const rollbackWithinMs = 60 * 60 * 1000

// covers reports whether an instance is a suspect. One that the last rollout is still stopping stands for its replacement.
func (doubt *suspicion) covers(v Instance) bool { return v.started() > doubt.Since || v.Rollout != 0 }

// blames reports whether the failure of an instance counts against the rollout.
func (p Rollout) blames(step RolloutStep, v Instance) bool {
	if !p.JudgesNew {
		return true
	}

	// A process that was never ready and has reported nothing may have been a job under the service's name. If it was a
	// replacement after all, its place stays vacant, and that fails the rollout.
	hasNameOfTarget := slices.ContainsFunc(step.Targets, func(t RolloutTarget) bool { return t.Name == v.Name })
	return v.started() > step.Since && (v.Served || v.Crash != "" || hasNameOfTarget)
}

// beginRestart selects the targets, and puts them in the order of rule 3.
func (r *rolloutRun) beginRestart() {
	r.changed, r.step.Begun = true, true
	r.step.Since = r.s.nextToken()
	r.step.SuspectSince = r.step.Since

	record, _ := r.s.records.get(r.step.Service)
	doubt := cmp.Or(record.Suspicion, &suspicion{Since: r.step.Since, First: r.step.Since})
	members := r.s.inRestartOrder(r.step.Service, doubt)
	for _, v := range members {
		if doubt.covers(v) {
			r.step.Suspects++
		}
		r.step.LastStartAt = max(r.step.LastStartAt, v.History[0].At)
	}

	r.addMissingSuspects(doubt, members)
	for _, v := range members {
		r.add(RolloutTarget{ID: v.ID, Name: v.Name, State: TargetPending}, place{})
	}
	if len(r.step.Targets) == 0 {
		r.addLastEnded(doubt)
	}

	r.step.Suspects = min(r.step.Suspects, len(r.step.Targets))
	r.step.Canary = r.shareOfService(r.p.Rules.Canary, r.p.Rules.CanaryPercent)
	r.step.Wave = r.shareOfService(r.p.Rules.Wave, r.p.Rules.WavePercent)
	r.followUpFailure(doubt)

	// If all instances are lost, their replacements are the canaries.
	r.addLost()
	r.step.Canary = cmp.Or(r.step.Canary, r.shareOfService(r.p.Rules.Canary, r.p.Rules.CanaryPercent))

	r.p.Stage = StageWaves
	if r.step.Canary > 0 {
		r.p.Stage = StageCanary
	}
}

// shareOfService returns the size of a canary or a wave. A percentage refers to the instances that have been available together,
// because the targets can include both a dead process whose lease still lasts and its replacement.
func (r *rolloutRun) shareOfService(n, percent uint32) int {
	size := len(r.step.Targets)
	if percent > 0 {
		service, _ := r.s.services.get(r.step.Service)
		record, _ := r.s.records.get(r.step.Service)
		size = min(size, cmp.Or(int(service.Replicas), record.highest(), size))
	}
	return share(n, percent, size)
}

// inRestartOrder returns the live instances of a service. The suspects of the last attempt come before those of earlier ones, so that
// each retry takes the same instances.
func (s *services) inRestartOrder(service string, doubt *suspicion) (members []Instance) {
	s.Members(service, func(v Instance) bool {
		members = append(members, v)
		return true
	})

	rank := func(v Instance) int {
		isSuspect, isStopping := doubt.covers(v), v.Grant != 0
		switch {
		case isSuspect && !isStopping && v.outOfService():
			return 0
		case isSuspect && !isStopping:
			return 1
		case isSuspect:
			return 2
		case isStopping: // it makes a poor canary, because it may be scaled away or have its replacement already
			return 6
		case v.outOfService():
			return 3
		case v.started() > doubt.First:
			return 4
		}
		return 5
	}
	slices.SortStableFunc(members, func(a, b Instance) int { return rank(a) - rank(b) })
	return members
}

// addMissingSuspects adds a vacant place for each instance that the last attempt has stopped and that is down, for example between
// two crashes. Otherwise a retry would take a healthy instance as its canary.
func (r *rolloutRun) addMissingSuspects(doubt *suspicion, members []Instance) {
	service, _ := r.s.services.get(r.step.Service)
	down := r.s.missing(service)
	for _, v := range members {
		if !v.Served && doubt.covers(v) {
			down--
		}
	}

	// Without a declared size, a scale-up can hide that instances are missing. The last attempt has counted them exactly,
	// unless its targets may have included an instance together with its replacement.
	last, _ := r.s.rollouts.get(doubt.Rollout)
	mayCountTwice := func(step RolloutStep) bool { return step.Suspects > 0 || step.MayShrink }
	switch {
	case service.Replicas > 0:
	case !slices.ContainsFunc(last.Steps, mayCountTwice):
		down = doubt.Places
	case r.step.Suspects == 0:
		down = max(down, 1)
	}
	wanted := min(doubt.Places, r.step.Suspects+down)

	for _, step := range last.Steps {
		for _, t := range step.Targets {
			_, live := r.s.Named(step.Service, t.Name)
			if step.Service == service.Name && t.stopped() && !live && r.step.Suspects < wanted {
				r.add(RolloutTarget{ID: t.ID, Name: t.Name, State: TargetWaiting}, place{VacantAt: r.s.counters.Now})
				r.step.Suspects++
				r.step.MayShrink = true
			}
		}
	}
}

// addLastEnded adds a vacant place to a service without live instances, unless it was stopped on purpose. The platform is about
// to start an instance, and the rollout must not succeed without having seen the release.
func (r *rolloutRun) addLastEnded(doubt *suspicion) {
	var last Instance
	r.s.instances.ascend("", func(_ string, v Instance) bool {
		endedLater := cmp.Or(cmp.Compare(v.EndedAt, last.EndedAt), cmp.Compare(v.Incarnation, last.Incarnation)) > 0
		if v.Service == r.step.Service && endedLater {
			last = v
		}
		return true
	})

	service, _ := r.s.services.get(r.step.Service)
	isDownSinceFailure := doubt.Rollout != 0 && last.ID != "" && r.s.missing(service) > 0
	isRestarting := last.Crash != "" || last.AwaitedUntil != 0 && !last.signalled()
	if (isRestarting || isDownSinceFailure) && !last.lostInService() {
		r.add(RolloutTarget{ID: last.ID, Name: last.Name, State: TargetWaiting, Why: last.describeEnd()}, place{VacantAt: r.s.counters.Now})
	}
}

// followUpFailure makes all suspects canaries if their rollout has just failed. A check of the whole service would otherwise fail a
// rollback because of the instances that it has not reached yet.
//
// The canary stays as it was asked for if the failure is old, or if every instance is a suspect. Somebody may then have restarted
// the service by hand with a working release.
func (r *rolloutRun) followUpFailure(doubt *suspicion) {
	last, _ := r.s.rollouts.get(doubt.Rollout)
	hasJustFailed := last.State == RolloutFailed && r.s.counters.Now < last.EndedAt+rollbackWithinMs
	if !hasJustFailed || r.step.Suspects == len(r.step.Targets) {
		return
	}

	r.step.SuspectSince = doubt.Since
	if r.step.Canary > 0 {
		r.step.Canary = max(r.step.Canary, r.step.Suspects)
	}
}

func (r *rolloutRun) add(t RolloutTarget, at place) {
	if len(r.step.Targets) < RolloutTargetsMax {
		r.step.Targets = append(r.step.Targets, t)
		r.step.Places = append(r.step.Places, at)
		r.changed = true
	}
}

// awaitsSuspects reports whether a target must wait until the suspects have shown that the release works.
func (r *rolloutRun) awaitsSuspects(i int) bool {
	return i >= r.step.Suspects && !r.done(0, r.step.Suspects)
}

// makeRoom restarts an instance out of turn if it does not serve, and the rollout would otherwise wait for ever for the budget that
// it uses. It reports whether it asked for a drain.
func (r *rolloutRun) makeRoom() bool {
	isRestarting := func(t RolloutTarget) bool { return t.State == TargetDraining || t.State == TargetWaiting }
	if !r.p.JudgesNew || r.p.State != RolloutRunning || r.p.Stage == StageObserving || slices.ContainsFunc(r.step.Targets, isRestarting) {
		return false
	}

	for i, t := range r.step.Targets {
		v, _ := r.s.instances.get(t.ID)
		if t.State == TargetPending && !t.lost() && v.outOfService() && (v.State == InstanceRegistered || r.s.mayTake(v)) {
			return r.askOne(i)
		}
	}
	return false
}

// stopped reports whether the instance of a target has gone or is going, and a new one is expected in its place.
func (t RolloutTarget) stopped() bool {
	return t.State == TargetDraining || t.State == TargetWaiting || t.State == TargetDone || t.State == TargetFailed && !t.lost()
}

// recordOutcome updates the suspicion of each service that a restart has reached.
func (s *services) recordOutcome(p Rollout) {
	for _, step := range p.Steps {
		if !p.JudgesNew || !step.Begun {
			return
		}

		doubt := &suspicion{Rollout: p.ID, Since: step.SuspectSince, First: step.SuspectSince}
		for i, at := range step.Places {
			v, _ := s.instances.get(step.Targets[i].ID)
			mayBeGone := !at.Taken && (at.Optional || v.signalled() || v.removed())
			isFailedNewcomer := step.Targets[i].State == TargetFailed && v.started() > step.Since // it has another target's place
			if step.Targets[i].stopped() && !mayBeGone && !isFailedNewcomer {
				doubt.Places++
			}
		}

		s.record(step.Service, func(r *Record) {
			switch {
			case p.State == RolloutSucceeded:
				r.Suspicion = nil
			case r.Suspicion == nil:
				r.Suspicion = doubt
			case doubt.Places > 0: // a rollout that has stopped nothing leaves the suspects as they were
				doubt.First = r.Suspicion.First
				if isFollowUp := doubt.Since == r.Suspicion.Since; isFollowUp {
					doubt.Places = max(doubt.Places, r.Suspicion.Places) // it may have ended before it reached them all
				}
				r.Suspicion = doubt
			}
		})
	}
}

// recordScaleDown records for the running rollout, or else for the next one, that an instance may have ended for good.
func (s *services) recordScaleDown(v Instance) {
	if !v.signalled() && !v.removed() {
		return
	}

	if p, _ := s.rollouts.get(s.working[v.Service]); p.JudgesNew && p.Steps[p.Step].Service == v.Service {
		p = p.own()
		p.Steps[p.Step].MayShrink = true
		s.putRollout(p)
	}

	if record, _ := s.records.get(v.Service); record.Suspicion != nil && record.Suspicion.covers(v) {
		s.forgetSuspectPlaces(v.Service, 1)
	}
}

// forgetSuspectPlaces lowers the number of instances for which the next rollout waits.
func (s *services) forgetSuspectPlaces(service string, n int) {
	if record, _ := s.records.get(service); record.Suspicion != nil {
		doubt := *record.Suspicion
		doubt.Places = max(0, doubt.Places-n)
		s.record(service, func(r *Record) { r.Suspicion = &doubt })
	}
}
