package fsm

import (
	"fmt"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file is frozen. Only older logs, and the rollouts that they have started, reach it; services_restart.go has today's rules.
// Any change makes replicas differ, which the scripts in testdata/legacy notice.
//
// A restart without Counts stops its targets as a shutdown does in services_rollout_run.go, and then waits for their replacements.

// advanceOldRestart takes all steps that are possible now, and reports whether it asked for a drain.
func (r *rolloutRun) advanceOldRestart() (asked bool) {
	begins := r.p.State == RolloutRunning && !r.step.Begun
	if r.p.JudgesNew {
		if begins {
			r.beginRestart()
		}
		r.lookAtPlaces()
	} else {
		if begins {
			r.begin(r.crashingNames())
		}
		r.look()
	}
	if r.halt() {
		return false
	}

	r.requireCanary()
	if r.p.State == RolloutRunning {
		asked = r.move() || r.makeRoom()
	}
	return r.conclude(asked)
}

// awaitSuccessor updates a target whose instance has left. The target is done when its successor is available.
func (r *rolloutRun) awaitSuccessor(t RolloutTarget, v Instance) RolloutTarget {
	t.State, t.Successor = TargetWaiting, v.Successor
	next, known := r.s.instances.get(v.Successor)
	switch {
	case v.Abandoned && r.p.FollowsReplacements:
		return r.failUnreplaced(t)
	case v.Abandoned:
		t.State, t.Why = TargetFailed, "its successor did not come while its place was kept"
	case v.Successor == "" && v.AwaitedUntil == 0:
		t.State = TargetDone // no replacement is awaited: no instance is missing
	case v.Successor == "":
	case !known || next.State == InstanceLost || next.State == InstanceForced:
		t.State, t.Why = TargetFailed, "its successor was lost"
	case next.Available() || !next.State.Live() || next.State == InstanceDraining || next.State == InstanceDrained:
		t.State = TargetDone // or the successor is already being stopped for another reason
	}
	return t
}

// lastFailure returns the reason for which a restart with FollowsReplacements has failed.
func (r *rolloutRun) lastFailure() string {
	if r.failures() == 1 {
		return r.p.Failure
	}
	return text.Clip(fmt.Sprintf("in the last of %d failures, %s", r.failures(), r.p.Failure), ErrorBytesMax)
}
