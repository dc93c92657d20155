package fsm

import "slices"

// The leader compares the errors of new and outdated instances outside the state, and acts with [HoldRollout] and [CancelRollout].
// This file only selects the instances to compare. No rule of a restart reads it.

// formerMax limits the outdated instances with which a new one is compared, because that happens at each of its keepalives.
const formerMax = 16

// Trial describes the part of an instance in a rollout that judges errors.
type Trial struct {
	Rollout uint64
	IsNew   bool

	HeldUntil uint64 // cluster time; 0 without a hold

	// The other fields are set only for a new instance.
	Since   uint64   // cluster time since which it has served in this rollout
	Former  []string // ids of the outdated instances that serve; suspects only if there are no others
	Stopped []string // ids of the outdated ones that have left the load balancer in this rollout; with IsAlone, its predecessor comes first
	IsAlone bool     // the service has no other instance, and is not expected to
}

// JudgesErrors reports whether a rollout that judges errors is working on a service.
func (s *services) JudgesErrors(service string) bool {
	p, _ := s.rollouts.get(s.working[service])
	return p.JudgesErrors && p.Steps[p.Step].Service == service && p.Steps[p.Step].Begun
}

// TrialOf returns the part of an instance in a rollout. It returns false if the instance has none.
func (s *services) TrialOf(v Instance) (Trial, bool) {
	if !s.JudgesErrors(v.Service) || !v.getsTraffic() {
		return Trial{}, false
	}
	p, _ := s.rollouts.get(s.working[v.Service])
	step := &p.Steps[p.Step]
	trial := Trial{Rollout: p.ID, HeldUntil: step.Progress.HeldUntil}
	if p.isOutdated(step, &v) {
		return trial, true
	}

	// A rollback must not fail for an instance that has had the former release all along.
	record, _ := s.records.get(v.Service)
	if v.latestStart() < step.Since && !record.suspects(v) {
		return Trial{}, false
	}

	trial.IsNew, trial.Since = true, p.StartedAt
	for _, moment := range v.History {
		if moment.State == InstanceReady {
			trial.Since = max(trial.Since, moment.At)
		}
	}

	// The youngest instances stop last, so they can be compared for the longest time.
	others := 0
	var suspects []string
	for _, other := range slices.Backward(s.members[v.Service]) {
		if other.ID == v.ID || !other.getsTraffic() {
			continue
		}
		others++
		switch {
		case len(trial.Former) == formerMax || !p.isOutdated(step, other):
		case record.suspects(*other):
			suspects = append(suspects, other.ID)
		default:
			trial.Former = append(trial.Former, other.ID)
		}
	}
	if len(trial.Former) == 0 {
		trial.Former = suspects[:min(len(suspects), formerMax)]
	}
	service, _ := s.services.get(v.Service)
	trial.IsAlone = others == 0 && s.expected(service) <= 1

	// A suspect may have had the same bad release, whose errors must not excuse a retry.
	for _, roster := range []roster{s.members, s.ended} {
		for _, other := range slices.Backward(roster[v.Service]) {
			isRecent := other.State.Live() || other.EndedAt >= p.StartedAt || trial.IsAlone
			hasStopped := isRecent && other.Served && !other.getsTraffic()
			if len(trial.Stopped) < formerMax && hasStopped && p.isOutdated(step, other) && !record.suspects(*other) {
				trial.Stopped = append(trial.Stopped, other.ID)
			}
		}
	}
	return trial, true
}

// getsTraffic reports whether a load balancer sends requests to the instance. Any other instance answers little more than probes.
func (v *Instance) getsTraffic() bool {
	return (v.State == InstanceReady || v.State == InstanceQueued) && v.Failing == ""
}
