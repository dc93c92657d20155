package main

import (
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

func TestRolloutCheck_SeesThePauseAfterAToleratedFailureOutsideTheCanary(t *testing.T) {
	t.Parallel()
	p := rolloutIs(6, api.RolloutPaused, stageWaves, 1, api.TargetDone, api.TargetFailed, api.TargetPending)
	p.PausedAfterCanary = true
	if !observed(p) {
		t.Error("got a pause that the checks ignore, want them to run once more and resume the rollout")
	}
}

func TestRolloutCheck_IncludesTheServicesThatHadNoCanaryOfTheirOwn(t *testing.T) {
	t.Parallel()
	one := []api.RolloutTarget{{State: api.TargetDone}}
	p := api.Rollout{Step: 3, Steps: []api.RolloutStep{
		{Service: "observed", Canary: 1, Targets: one}, {Service: "deferred", Targets: one}, {Service: "idle"}, {Service: "current", Canary: 1},
	}}
	if got, want := observedServices(p), []string{"current", "deferred"}; !slices.Equal(got, want) {
		t.Errorf("got checks of %v, want %v", got, want)
	}
}
