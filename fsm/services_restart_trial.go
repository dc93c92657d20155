package fsm

import "slices"

// The leader compares the errors of new and outdated instances outside the state, and fails a rollout with [CancelRollout]. This file
// only tells it which instances to compare. No rule of a restart reads it.

// formerMax limits the outdated instances with which a new one is compared, because that happens at each of its keepalives.
const formerMax = 16

// Trial describes the part of an instance in a rollout that judges errors.
type Trial struct {
	Rollout uint64
	IsNew   bool

	// The other fields are set only for a new instance.
	Former      []string // ids of live outdated instances that have served
	Predecessor string   // id of the ended instance whose place it has, or ""
	IsAlone     bool     // the service is expected to have one instance
}

// JudgesErrors reports whether a rollout that judges errors is working on a service.
func (s *services) JudgesErrors(service string) bool {
	p, _ := s.rollouts.get(s.working[service])
	return p.JudgesErrors && p.Steps[p.Step].Service == service && p.Steps[p.Step].Begun
}

// TrialOf returns the part of an instance in a rollout. It returns false unless JudgesErrors is true for its service.
func (s *services) TrialOf(v Instance) (Trial, bool) {
	if !s.JudgesErrors(v.Service) {
		return Trial{}, false
	}
	p, _ := s.rollouts.get(s.working[v.Service])
	step := &p.Steps[p.Step]
	if p.isOutdated(step, &v) {
		return Trial{Rollout: p.ID}, true
	}

	service, _ := s.services.get(v.Service)
	trial := Trial{Rollout: p.ID, IsNew: true, IsAlone: s.expected(service) <= 1}

	// The youngest instances stop last, so they can be compared for the longest time.
	for _, other := range slices.Backward(s.members[v.Service]) {
		if len(trial.Former) < formerMax && other.Served && p.isOutdated(step, other) {
			trial.Former = append(trial.Former, other.ID)
		}
	}

	// A suspect may have had the same bad release, whose errors must not excuse a retry.
	record, _ := s.records.get(v.Service)
	for _, other := range slices.Backward(s.ended[v.Service]) {
		hasSamePlace := trial.IsAlone || other.Name == v.Name || other.Successor == v.ID
		if hasSamePlace && other.Served && p.isOutdated(step, other) && !record.suspects(*other) {
			trial.Predecessor = other.ID
			break
		}
	}
	return trial, true
}
