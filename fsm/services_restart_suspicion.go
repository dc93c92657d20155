package fsm

import (
	"cmp"
	"slices"
)

// suspicion records the unsuccessful restarts of a service, until one succeeds. Since and First are values of the token counter,
// which also numbers the incarnations. Only the legacy rules read Rollout, Since and Places.
type suspicion struct {
	Rollout uint64 `cbor:"1,keyasint"`           // the last unsuccessful one
	Since   uint64 `cbor:"2,keyasint"`           // when it began, or the failed rollout that it followed up
	First   uint64 `cbor:"3,keyasint"`           // when the first unsuccessful one began
	Places  int    `cbor:"4,keyasint,omitempty"` // the instances that it has stopped, and that nobody has scaled away since

	GotThrough bool `cbor:"5,keyasint,omitempty" json:",omitempty"` // the last one that has judged the service went on to the next

	// Only rollouts with KnowsPast set these.
	Reached  int    `cbor:"6,keyasint,omitempty" json:",omitempty"` // the instances that had started since or were down at the end, without the absent ones
	Expected int    `cbor:"8,keyasint,omitempty" json:",omitempty"` // the expected number at that end, or at StoppedSince; 0 if Reached is unknown
	Absent   int    `cbor:"9,keyasint,omitempty" json:",omitempty"` // at that end
	Former   string `cbor:"7,keyasint,omitempty" json:",omitempty"` // see formerRelease

	// Rollouts with RemembersStops set these in place of Reached.
	Stopped      []string `cbor:"10,keyasint,omitempty" json:",omitempty"` // progress.StoppedNames of the last one that has reached the service
	StoppedSince uint64   `cbor:"11,keyasint,omitempty" json:",omitempty"` // when its step began
	KeepsNames   bool     `cbor:"12,keyasint,omitempty" json:",omitempty"` // one of them has come back under its name, and has left Stopped

	Condemned string `cbor:"13,keyasint,omitempty" json:",omitempty"` // the last release that has failed a rollout with its errors
}

// clears reports whether an instance has the release that ran before the unsuccessful rollouts.
func (doubt suspicion) clears(v Instance) bool {
	return doubt.Former != "" && v.Release == doubt.Former
}

// suspects reports whether an instance may run the release of an unsuccessful rollout.
func (r Record) suspects(v Instance) bool {
	if r.Suspicion == nil || v.latestStart() <= r.Suspicion.First {
		return false
	}
	return !v.Served || !r.Suspicion.clears(v)
}

// forgetStop is called when an instance has become ready for the first time. With the former release, it ends what an unsuccessful
// rollout has done to its host, which may go down later for any reason.
func (s *services) forgetStop(v Instance) {
	record, _ := s.records.get(v.Service)
	if record.Suspicion == nil || !record.Suspicion.clears(v) || !slices.Contains(record.Suspicion.Stopped, v.Name) {
		return
	}

	doubt := *record.Suspicion
	doubt.Stopped = slices.DeleteFunc(slices.Clone(doubt.Stopped), func(name string) bool { return name == v.Name })
	doubt.KeepsNames = true
	s.record(v.Service, func(r *Record) { r.Suspicion = &doubt })
}

// recordSuspicion updates the record of each service of a restart that has ended. That includes those that it has not reached, because
// their release was installed too.
func (s *services) recordSuspicion(p Rollout) {
	began, failed := p.Steps[0].Since, p.failedStep()
	hasReachedAll := p.State == RolloutFailed && failed.Begun && failed.Progress.LacksOnlyAbsent
	for i, step := range p.Steps {
		hasNoSuspects := began == 0 || s.wasIdle(p, step)
		if hasNoSuspects && p.State != RolloutSucceeded {
			continue
		}

		s.record(step.Service, func(r *Record) {
			if p.State == RolloutSucceeded || (hasReachedAll && i <= p.Step) {
				r.Suspicion, r.Standbys = nil, 0
				return
			}

			doubt := *cmp.Or(r.Suspicion, &suspicion{Rollout: p.ID, Since: began, First: began})
			if wasJudged := step.Begun && step.Canary > 0; wasJudged {
				doubt.GotThrough = i < p.Step
			}
			if p.KnowsPast {
				doubt = s.withReach(doubt, r.Suspicion == nil, p, step)
			}
			if p.Condemned != nil && i == p.Step {
				doubt.Condemned = p.Condemned.Release
			}
			r.Suspicion = &doubt
		})
	}
}

// withReach adds to a suspicion which instances an unsuccessful rollout has stopped, and which release it has not installed.
func (s *services) withReach(doubt suspicion, isFirst bool, p Rollout, step RolloutStep) suspicion {
	service, _ := s.services.get(step.Service)
	if isFirst || step.Begun {
		doubt.Expected = s.expected(service)
	}
	if step.Begun {
		doubt.Absent = step.Progress.Absent
		if p.RemembersStops {
			doubt.Stopped, doubt.StoppedSince, doubt.Reached = step.Progress.StoppedNames, step.Since, 0
			doubt.Expected = step.Progress.ExpectedAtStart
		} else {
			doubt.Reached = s.estimateReached(service, doubt)
		}
	}

	doubt.Former = s.formerRelease(doubt, isFirst, p, step.Service)
	return doubt
}

// formerRelease returns the release that most instances had before the first unsuccessful rollout, or "" if a rollout may have installed
// it again, as one does that changes only the configuration.
func (s *services) formerRelease(doubt suspicion, isFirst bool, p Rollout, service string) string {
	former, ranBefore, installed := doubt.Former, map[string]int{}, map[string]bool{}
	if p.Rules.Release != "" {
		installed[p.Rules.Release] = true
	}
	s.instances.ascend("", func(_ string, v Instance) bool {
		switch {
		case v.Service != service || v.Release == "":
		case v.latestStart() > p.Steps[0].Since:
			installed[v.Release] = true
		case isFirst && (v.State.Live() || v.Rollout == p.ID):
			if ranBefore[v.Release]++; ranBefore[v.Release] > ranBefore[former] {
				former = v.Release
			}
		}
		return true
	})

	if len(installed) == 0 || installed[former] {
		return ""
	}
	return former
}

// wasIdle reports whether the service of a step was stopped on purpose. One that the rollout has not reached may be down because of the
// release, unless it was down before.
func (s *services) wasIdle(p Rollout, step RolloutStep) bool {
	if step.Begun {
		return step.Progress.IsIdle
	}

	service, _ := s.services.get(step.Service)
	endedMeanwhile := func(v *Instance) bool { return v.EndedAt > p.StartedAt }
	return s.isIdle(p, service) && !slices.ContainsFunc(s.ended[service.Name], endedMeanwhile)
}
