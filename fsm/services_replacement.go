package fsm

import (
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/internal/text"
)

// A rollout with FollowsReplacements does not depend on reports of crashes, which older clients do not send. With JudgesNew,
// services_place.go replaces follow, and keeps these rules:
//
//   - A target is done only when its latest replacement is available. If that one exits, the target waits for the next.
//   - The observation begins anew whenever a canary is unavailable, so short lives never add up to a full observation.
//   - If no canary is left, as after a scale-down, the next target becomes one.
//   - A target fails when exitsMax of its replacements have exited, unless an operator has drained them.

const exitsMax = 3

// follows reports whether the state of a target depends on its latest replacement.
func (r *rolloutRun) follows(i int) bool {
	t := r.step.Targets[i]
	if !r.p.FollowsReplacements || t.Successor == "" {
		return false
	}

	isCanary := i < r.step.Canary && r.p.Stage != StageWaves
	return t.State == TargetWaiting || t.State == TargetDone && isCanary
}

// follow returns a target in the state that its latest replacement gives it.
func (r *rolloutRun) follow(i int) RolloutTarget {
	t := r.step.Targets[i]
	latest, known := r.s.instances.get(t.Successor)
	for known && latest.Successor != "" {
		if r.countExit(i, latest) >= exitsMax {
			return r.fail(t, fmt.Sprintf("%s/%s does not stay up, and has exited %d times", latest.Service, latest.Name, exitsMax))
		}
		t.Successor = latest.Successor
		latest, known = r.s.instances.get(t.Successor)
	}

	switch {
	case !known || latest.Abandoned:
		return r.failUnreplaced(t)
	case latest.Available():
		t.State = TargetDone
	case latest.State.Live() || latest.AwaitedUntil != 0:
		t.State = TargetWaiting
	default:
		t.State = TargetSkipped
		t.Why = "its replacement has stopped, and the service needs no other"
	}
	return t
}

// countExit notes that a replacement of a target has ended, and returns how many of them count.
func (r *rolloutRun) countExit(i int, ended Instance) int {
	drainedOnRequest := ended.Ticket != 0 && ended.KillAt == 0
	if drainedOnRequest {
		return 0
	}

	exits := make([]uint8, len(r.step.Targets)) // a copy, because stored values do not change
	copy(exits, r.step.Exits)
	exits[i]++
	r.step.Exits = exits
	return int(exits[i])
}

// failUnreplaced fails a target whose replacement has not become ready within the service's restart_wait_ms.
func (r *rolloutRun) failUnreplaced(t RolloutTarget) RolloutTarget {
	service := r.step.Service
	if next, started := r.s.starting(service, t.Name); started {
		return r.fail(t, service+"/"+next.Name+" has started, but did not become ready in time"+because(next.Failing))
	}
	return r.fail(t, service+"/"+t.Name+" has stopped, and no replacement has started in time")
}

func (r *rolloutRun) fail(t RolloutTarget, why string) RolloutTarget {
	t.State = TargetFailed
	t.Why = text.Clip(why, ErrorBytesMax)
	r.p.Failure = t.Why
	return t
}

// starting returns an instance of a service that has never been ready, preferably the one with a given name.
func (s *services) starting(service, name string) (found Instance, ok bool) {
	if v, live := s.Named(service, name); live && !v.Served {
		return v, true
	}

	// An instance with another name counts only if it does not continue an ended one of its own name.
	awaited := map[string]bool{}
	s.held.each(service, func(p pair) bool {
		ended, _ := s.instances.get(p.name)
		awaited[ended.Name] = true
		return true
	})
	s.Members(service, func(v Instance) bool {
		found, ok = v, !v.Served && !awaited[v.Name]
		return !ok
	})
	return found, ok
}

// requireCanary makes sure that the observation runs only while there is a canary, and all canaries are available.
func (r *rolloutRun) requireCanary() {
	if !r.p.FollowsReplacements || !r.step.Begun || r.p.Stage == StageWaves {
		return
	}

	isServing := func(t RolloutTarget) bool { return t.State == TargetDone }
	for r.step.Canary < len(r.step.Targets) && r.done(0, r.step.Canary) && !slices.ContainsFunc(r.step.Targets[:r.step.Canary], isServing) {
		r.step.Canary++
		r.changed = true
	}

	if r.p.Stage == StageObserving && !r.done(0, r.step.Canary) {
		r.stage(StageCanary)
		r.p.ObserveTo = 0
	}
}

// isFollowed reports whether a service is in a rollout with FollowsReplacements.
func (s *services) isFollowed(service string) bool {
	p, _ := s.rollouts.get(s.working[service])
	return p.FollowsReplacements
}
