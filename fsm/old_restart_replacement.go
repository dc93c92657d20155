package fsm

import (
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file is frozen. Only older logs, and the rollouts that they have started, reach it; services_restart.go has today's rules.
// Any change makes replicas differ, which the scripts in testdata/legacy notice.
//
// A restart of level 7, with FollowsReplacements, does not depend on reports of crashes, which older clients do not send. With JudgesNew,
// old_restart_place.go replaces follow, and keeps these rules:
//
//   - A target is done only when its latest replacement is available. If that one exits, the target waits for the next.
//   - The observation begins anew whenever a canary is unavailable, so short lives never add up to a full observation.
//   - If no canary is left, as after a scale-down, the next target becomes one.
//   - A target fails when exitsMax of its replacements have exited, unless an operator has drained them.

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

// crashingNames returns the names of the step's instances that have crashed in the last minutes.
func (r *rolloutRun) crashingNames() map[string]bool {
	record, _ := r.s.records.get(r.step.Service)
	if !r.p.FollowsReplacements || record.Crashes == 0 {
		return nil
	}

	names := map[string]bool{}
	r.s.instances.ascend("", func(_ string, v Instance) bool {
		if v.Service == r.step.Service && v.Crash != "" {
			names[v.Name] = true
		}
		return true
	})
	return names
}

// failCrashedService counts a failure for a step that finds nothing to restart, because its service is between two crashes.
func (r *rolloutRun) failCrashedService() {
	record, _ := r.s.records.get(r.step.Service)
	r.p.Strays++
	r.p.Failure = text.Clip("no instance is running, and "+record.LastCrash, ErrorBytesMax)
}

// legacySawFailure counts an instance that has crashed, or was lost or forced, against the restart of its service. That includes
// a service whose step is over, because the later services may depend on it.
func (s *services) legacySawFailure(p Rollout, v Instance) {
	at := slices.IndexFunc(p.Steps, func(step RolloutStep) bool { return step.Service == v.Service })
	if !p.Steps[at].Begun || !p.blames(p.Steps[at], v) {
		return
	}

	p = p.own()
	p.Failure = text.Clip(v.describeFailure(), ErrorBytesMax)
	targets := p.Steps[p.Step].Targets
	i := slices.IndexFunc(targets, func(t RolloutTarget) bool { return t.ID == v.ID || t.Successor == v.ID })
	if i >= 0 && targets[i].State == TargetPending && !p.JudgesNew {
		p.Failure = text.Clip("before its restart, "+p.Failure, ErrorBytesMax)
	}
	if i >= 0 {
		targets[i].State = TargetFailed
		targets[i].Why = p.Failure
	} else {
		p.Strays++
	}
	s.putRollout(p)

	if at != p.Step {
		s.reconsider(p.Steps[p.Step].Service)
	}
}

// legacySawFailing counts an instance that begins to fail during the restart of its service, once however often it
// does so. A shutdown goes on: it needs no instance to serve.
func (s *services) legacySawFailing(v Instance) {
	p, working := s.rollouts.get(s.working[v.Service])
	if !working || p.Counts || p.Rules.Intent != RolloutRestart || p.Step >= len(p.Steps) || p.Steps[p.Step].Service != v.Service || !p.Steps[p.Step].Begun {
		return
	}
	if !p.blames(p.Steps[p.Step], v) {
		return
	}

	p = p.own()
	step, why := &p.Steps[p.Step], "fails its ready check"
	switch i := slices.IndexFunc(step.Targets, func(t RolloutTarget) bool { return t.ID == v.ID || t.Successor == v.ID }); {
	case i >= 0 && step.Targets[i].Successor == v.ID:
		step.Targets[i].State, step.Targets[i].Why = TargetFailed, "its successor "+why
	case i >= 0:
		step.Targets[i].State, step.Targets[i].Why = TargetFailed, "it "+why
	case len(step.Targets) < RolloutTargetsMax: // it has started beside the instance that it replaces
		step.Targets = append(step.Targets, RolloutTarget{ID: v.ID, Name: v.Name, State: TargetFailed, Why: "it " + why})
	default:
		p.Strays++
	}
	if p.FollowsReplacements {
		p.Failure = text.Clip(v.Service+"/"+v.Name+" "+why+": "+v.Failing, ErrorBytesMax)
	}
	s.putRollout(p)
}
