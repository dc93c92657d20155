package fsm

import (
	"cmp"
	"fmt"
	"slices"
)

// This file is frozen. Only older logs, and the rollouts that they have started, reach it; services_restart.go has today's rules.
// Any change makes replicas differ, which the scripts in testdata/legacy notice.
//
// When the instance of a target ends, its place is vacant until a new instance takes it. That is the one with the same name if
// there is one. Otherwise any new instance will do, also one that has started earlier, because platforms may give a replacement
// another name, and may start it first.

// place is the state of a target in a restart with JudgesNew.
type place struct {
	VacantAt uint64 `cbor:"1,keyasint,omitempty"` // cluster time since which it waits for an instance
	Taken    bool   `cbor:"2,keyasint,omitempty"` // the target's Successor was alive when the rollout last looked
	Optional bool   `cbor:"3,keyasint,omitempty"` // the way in which that instance ended may mean that no other will come
	Exits    uint8  `cbor:"4,keyasint,omitempty"` // of its new instances, without a known reason
	SeenAt   uint64 `cbor:"5,keyasint,omitempty"` // cluster time of a canary's sign of life after the observation
}

// lossNoticedWithinMs is the usual time from the death of a process until its lease ends, with a change of leader in between.
const lossNoticedWithinMs = 30_000

// lookAtPlaces updates the targets from the instances of the service.
func (r *rolloutRun) lookAtPlaces() {
	// Lost and failing instances are added as targets without a place.
	r.step.Places = append(r.step.Places, make([]place, len(r.step.Targets)-len(r.step.Places))...)
	targets, places, dueAt := slices.Clone(r.step.Targets), slices.Clone(r.step.Places), r.p.VacancyDueAt

	for i := range r.step.Targets {
		r.lookAtOld(i)
		r.lookAtNew(i)
	}
	starting := r.fillVacancies()

	r.p.VacancyDueAt = 0
	for i := range r.step.Targets {
		if r.step.isVacant(i) {
			r.judgeVacancy(i, starting)
		}
	}

	r.changed = r.changed || dueAt != r.p.VacancyDueAt || !slices.Equal(targets, r.step.Targets) || !slices.Equal(places, r.step.Places)
}

// isVacant reports whether a target waits for a new instance. One that is done does so while its new instance recycles itself.
func (step *RolloutStep) isVacant(i int) bool {
	t, at := step.Targets[i], step.Places[i]
	return !at.Taken && (t.State == TargetWaiting || t.State == TargetPending && t.lost() || t.State == TargetDone && at.VacantAt != 0)
}

// lookAtOld follows the instance that a target is to stop, until it has ended.
func (r *rolloutRun) lookAtOld(i int) {
	t, at := &r.step.Targets[i], &r.step.Places[i]
	if t.State.through() || t.State == TargetWaiting {
		return
	}

	v, known := r.s.instances.get(t.ID)
	if !known {
		return // it was lost long ago
	}
	if v.State.Live() {
		*t, *at = r.target(*t), place{}
		return
	}

	// A process that died or began to drain just before the step may have had its replacement by then, which is another target.
	// One that has neither served nor drained may have been a job.
	diedEarlier := v.State == InstanceLost && v.EndedAt < r.step.LastStartAt+lossNoticedWithinMs
	drainedEarlier := v.Grant != 0 && v.Grant < r.step.Since && v.GrantedAt <= r.step.LastStartAt
	maybeJob := !v.Served && v.Phase == "" && i >= r.step.Suspects
	*at = place{VacantAt: cmp.Or(at.VacantAt, r.s.counters.Now), Optional: v.signalled() || maybeJob}
	r.step.MayShrink = r.step.MayShrink || diedEarlier || drainedEarlier || !v.Counted

	switch {
	case v.removed() && !r.hasOtherPlace(i):
		t.State, at.Optional = TargetWaiting, true
	case v.removed(), v.finished(IntentRemove), maybeJob && r.isComplete():
		t.State, t.Why = TargetSkipped, whyScaledAway
	case !v.lostInService():
		t.State, t.Why = TargetWaiting, v.describeEnd()
	case t.State == TargetPending && i >= max(r.step.Suspects, r.step.Canary):
		t.Why = whyLostAwaited // it stays pending, so that it holds up no wave
	default:
		t.State, t.Why = TargetWaiting, whyLostAwaited
		at.Optional = diedEarlier
	}
}

// lookAtNew follows the new instance in the place of a target.
func (r *rolloutRun) lookAtNew(i int) {
	t, at := &r.step.Targets[i], &r.step.Places[i]
	if !at.Taken || t.State != TargetWaiting && t.State != TargetDone {
		return
	}

	v, _ := r.s.instances.get(t.Successor)
	isJudged := t.State == TargetWaiting || r.p.Stage != StageWaves // any target may yet become a canary
	switch {
	case v.Available():
		t.State = TargetDone
	case v.State.Live():
		// A canary that is paused or stopping is not being observed. The successor of a recycled one is still starting.
		if isJudged && v.Counted {
			r.reopen(i)
		}
	case v.finished(IntentRestart) && v.Counted:
		at.Taken, at.VacantAt, at.Optional = false, v.EndedAt, false
	case !isJudged:
		at.Taken, at.VacantAt = false, 0
	case v.removed() && r.hasOtherPlace(i) && !r.hasStandIn(i):
		r.reopen(i)
		t.State, t.Why = TargetSkipped, whyScaledAway
	case v.finished(IntentRemove) && !v.Counted:
		at.Taken = false // it was a job, so the wait for the replacement goes on
	default:
		r.vacate(i, v)
	}
}

// hasOtherPlace reports whether the release can be judged without a target. If not, an instance of a scale-up must stand in for it.
func (r *rolloutRun) hasOtherPlace(i int) bool {
	remains := func(t RolloutTarget) bool { return t.ID != r.step.Targets[i].ID && t.State != TargetSkipped }
	return slices.ContainsFunc(r.step.Targets, remains)
}

// hasStandIn reports whether an available new instance has no place. It can take that of a canary that was scaled away, so that no
// further instance gets the release.
func (r *rolloutRun) hasStandIn(i int) (found bool) {
	if i >= r.step.Canary {
		return false
	}

	r.s.Members(r.step.Service, func(v Instance) bool {
		isItsPlace := func(t RolloutTarget) bool { return t.Successor == v.ID || t.Name == v.Name }
		found = v.started() > r.step.Since && v.Available() && !slices.ContainsFunc(r.step.Targets, isItsPlace)
		return !found
	})
	return found
}

// vacate frees the place of a new instance that has ended while it was judged. Older clients report a crash as a plain exit, so
// such exits are counted.
func (r *rolloutRun) vacate(i int, v Instance) {
	t, at := &r.step.Targets[i], &r.step.Places[i]
	at.Taken, at.VacantAt, at.Optional = false, v.EndedAt, v.signalled() || v.removed()
	r.reopen(i)

	if drainedOnRequest := v.Ticket != 0 && v.KillAt == 0; !drainedOnRequest {
		at.Exits++
	}
	if at.Exits >= exitsMax {
		*t = r.fail(*t, fmt.Sprintf("%s/%s does not stay up, and has exited %d times", v.Service, v.Name, exitsMax))
	}
}

// reopen makes a target wait again. The observation of a canary begins anew, even if another instance takes its place at once.
func (r *rolloutRun) reopen(i int) {
	r.step.Targets[i].State = TargetWaiting
	if i < r.step.Canary && r.p.Stage == StageObserving {
		r.stage(StageCanary)
		r.p.ObserveTo = 0
	}
}

// fillVacancies assigns the vacant places to new instances that have been ready. It returns those that are still starting, and have
// the name of no target.
func (r *rolloutRun) fillVacancies() (starting []Instance) {
	placed, placeOf := map[string]bool{}, map[string]int{}
	for i, t := range r.step.Targets {
		placed[t.ID], placed[t.Successor] = true, true
		if t.State != TargetSkipped {
			placeOf[t.Name] = i
		}
	}

	var others []Instance
	for _, id := range r.s.members.ids(r.step.Service) {
		if placed[id] {
			continue
		}

		v, _ := r.s.instances.get(id)
		i, hasPlace := placeOf[v.Name]
		switch {
		case v.started() < r.step.Since: // it was lost when the step began, and is back
			r.add(RolloutTarget{ID: v.ID, Name: v.Name, State: TargetPending}, place{})
		case hasPlace:
			r.fillByName(i, v)
		case !v.Served:
			starting = append(starting, v)
		case v.Ticket == 0:
			others = append(others, v)
		}
	}

	// Lost instances come last, because nothing shows that the platform replaces them. A draining one may get its replacement early.
	order := []TargetState{TargetWaiting, TargetDone}
	if !slices.ContainsFunc(r.step.Targets, func(t RolloutTarget) bool { return t.State == TargetDraining }) {
		order = append(order, TargetPending)
	}
	for _, state := range order {
		for i, t := range r.step.Targets {
			_, namesakeStarts := r.s.named[serviceName{r.step.Service, t.Name}]
			if len(others) > 0 && t.State == state && r.step.isVacant(i) && !namesakeStarts {
				r.fill(i, others[0])
				others = others[1:]
			}
		}
	}
	return starting
}

// fillByName assigns a place to the instance with the target's name, even if one with another name has stood in for it.
func (r *rolloutRun) fillByName(i int, v Instance) {
	t := &r.step.Targets[i]
	isWanted := r.step.isVacant(i) || r.step.Places[i].Taken && t.State != TargetFailed
	if !v.Served || !isWanted {
		return
	}

	if t.lost() {
		// Older clients do not say which incarnation they continue. So unless its start has ended the lost one, this may be the
		// same process.
		old, _ := r.s.instances.get(t.ID)
		if old.EndedAt != v.History[0].At {
			*t, r.step.Places[i] = RolloutTarget{ID: v.ID, Name: v.Name, State: TargetPending}, place{}
			return
		}
		t.Why = old.describeEnd()
	}

	if r.step.Places[i].Taken {
		r.reopen(i)
	}
	r.fill(i, v)
}

func (r *rolloutRun) fill(i int, v Instance) {
	t := &r.step.Targets[i]
	t.Successor, r.step.Places[i].Taken = v.ID, true
	if t.lost() {
		t.Why = whyLostReplaced
	}
	if t.State == TargetPending {
		t.State = TargetWaiting
	}
	r.lookAtNew(i)
}

// canariesAlive reports whether each canary has shown a sign of life since the observation ended. It asks those that have not.
func (r *rolloutRun) canariesAlive() bool {
	if r.p.ObservedTo != r.p.ObserveTo {
		r.p.ObservedTo, r.changed = r.p.ObserveTo, true
	}

	alive := true
	for i, t := range r.step.Targets[:r.step.Canary] {
		at := &r.step.Places[i]
		if t.State != TargetDone || t.Successor == "" || at.SeenAt >= r.p.ObserveTo {
			continue
		}

		// The place remembers the sign, because many canaries that recycle themselves are rarely all up at once.
		v, _ := r.s.instances.get(t.Successor)
		if v.Available() && (v.SeenAt >= r.p.ObserveTo || !v.ProvesLife) {
			at.SeenAt, r.changed = r.s.counters.Now, true
			continue
		}

		alive = false
		if v.Available() {
			r.s.askSignOfLife(v)
		}
	}
	return alive
}
