package fsm

import (
	"cmp"
	"fmt"
	"slices"
)

// This file has the two cases of rule 8 in which only a rollout with HaltsEarly fails.

// mayLeaveAbsent reports whether a step that lacks only absent instances may go on to the later services. If the platform has tried the
// release before the rollout, hosts on which it does not start look like dead ones. So a rollout must have seen the release start, or it
// must be the rollback of a later service. That service then has suspects, or its outdated instances have all started after the step's
// service had the release.
func (r restartRun) mayLeaveAbsent() bool {
	if !r.p.HaltsEarly || r.Stopped > 0 || r.hasPassedBefore() {
		return true
	}

	// The service may have no live instance, because a worker that recycles itself also counts between two lives.
	oldest := uint64(TokenMax)
	for _, v := range r.s.members[r.step.Service] {
		oldest = min(oldest, v.latestStart())
	}

	return slices.ContainsFunc(r.p.Steps[r.p.Step+1:], func(later RolloutStep) bool {
		record, _ := r.s.records.get(later.Service)
		isOutdated := func(v Instance) bool { return r.p.Rules.Release == "" || v.Release != r.p.Rules.Release }
		suspects := r.s.countMembers(later.Service, func(v Instance) bool { return isOutdated(v) && record.suspects(v) })

		outdated := r.s.countMembers(later.Service, isOutdated)
		younger := r.s.countMembers(later.Service, func(v Instance) bool { return isOutdated(v) && v.started() > oldest })
		return suspects > 0 || (outdated > 0 && younger == outdated)
	})
}

// hasPassedBefore reports whether an earlier rollout has shown that the same release starts in the step's service. A retry or a rollback
// has nothing left to restart there.
func (r restartRun) hasPassedBefore() (hasPassed bool) {
	if r.p.Rules.Release == "" {
		return false
	}

	r.s.Rollouts(0, func(p Rollout) bool {
		at := slices.IndexFunc(p.Steps, func(step RolloutStep) bool { return step.Service == r.step.Service })
		if at >= 0 && p.Rules.Release == r.p.Rules.Release {
			g := p.Steps[at].Progress
			hasRestartedAllOthers := g != nil && g.Stopped > 0 && (g.LacksOnlyAbsent || p.State == RolloutSucceeded)
			hasPassed = hasRestartedAllOthers || (at < p.Step && p.State != RolloutSucceeded)
		}
		return !hasPassed
	})
	return hasPassed
}

func (r restartRun) sayLeftAlone() string {
	return clipError(fmt.Sprintf("%s lacks %s, perhaps because the release does not start there, so the later services were left alone; "+
		"if those hosts are down, retry with --halt-after %d", r.step.Service, instances(r.Failures), r.Failures+1))
}

// awaitRoom begins or ends the wait for failed instances without which the budget allows no further stop. It reports whether that wait
// is over. The rollout does not fail at once, because a supervisor may be about to restart an instance that has crashed.
func (r restartRun) awaitRoom(c instanceCounts) (isOverdue bool) {
	if !r.p.HaltsEarly || !r.isBlockedByFailures(c) {
		r.RoomDueAt = 0
		return false
	}

	r.RoomDueAt = cmp.Or(r.RoomDueAt, r.s.counters.Now+cmp.Or(c.RestartWaitMs, RestartWaitDefaultMs))
	return r.s.counters.Now >= r.RoomDueAt
}

// isBlockedByFailures reports whether the step must stop an available instance, and would have no room for that even if all instances
// were available that it still wants. A pause, a freeze or a slow drain ends by itself, and so does not count.
func (r restartRun) isBlockedByFailures(c instanceCounts) bool {
	toleratesFailures := r.Failures > 0 && c.excused+len(c.unrecovered) > 0
	needsRoom := r.p.State == RolloutRunning && r.p.Stage != StageObserving && !c.Freeze && c.kept+c.queued > 0
	mayGetRoom := c.coming > 0 || c.wanted+c.surplus+c.spared > c.required(c.expected)
	return toleratesFailures && needsRoom && !mayGetRoom && r.s.Occupancy(c.Name).Room == 0
}

func (r restartRun) sayNoRoom() string {
	return clipError("tolerated failures leave no room in the budget: " + cmp.Or(r.p.Failure, r.Shortage))
}
