package fsm

import "testing"

// Each test of this file is the harmless or harmful twin of a rule that looks at the past of a service.

// failCanary rolls a release out to host 0, and fails the rollout as a check does.
func (h *hosts) failCanary(release string) {
	h.release = release
	h.startAnother(RolloutRules{Release: release, Canary: 1, ObserveMs: testObserveMs})
	h.restart(0)
	h.do(CancelRollout{ID: h.rollout, Failed: true})
}

func (h *hosts) failReadyCheck(host int) {
	h.do(ReportHealth{ID: h.current[host], Incarnation: h.incarnation(h.current[host]), Failing: "status 500"})
}

func TestPast_CanaryThatStartedJustBeforeTheRolloutIsJudged(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4}, 4)
	h.release = "v2"
	h.exit(0)
	h.start(0)
	h.startAnother(RolloutRules{Release: "v2", Canary: 1, ObserveMs: testObserveMs})
	h.pass(testMinReadyMs)

	h.failReadyCheck(0)
	h.wantHosts(RolloutFailed, "svc/h0 fails its ready check")
}

func TestPast_AbsentHostUsesTheFailureThatIsToleratedForIt(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 6, MaxUnavailable: 3}, 6)
	h.sigterm(5)
	h.pass(RestartWaitDefaultMs)
	h.startAnother(RolloutRules{Canary: 1, HaltAfter: 2})

	h.exit(0)
	h.pass(RestartWaitDefaultMs)
	h.wantHosts(RolloutFailed, "no replacement has started")
}

func TestPast_PausedCanaryOfAFailedRolloutStillFillsTheCanary(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
	h.failCanary("v2")
	h.do(PauseInstance{ID: h.current[0]})

	h.startAnother(RolloutRules{Release: "v2", Canary: 1})
	h.wantHosts(RolloutRunning, "")
}

func TestPast_PausedCanaryThatGotTheReleaseByHandHoldsTheRollout(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
	h.release = "v2"
	h.restart(0)
	h.do(PauseInstance{ID: h.current[0]})

	h.startAnother(RolloutRules{Release: "v2", Canary: 1})
	h.wantHosts(RolloutRunning, "")
}

func TestPast_OnlyARetryRestartsAnInstanceThatIsStarting(t *testing.T) {
	t.Parallel()
	for release, draining := range map[string][]int{"v1": {0}, "v2": {2}} {
		h := newHosts(t, PutService{Replicas: 3, MaxUnavailable: 2}, 3)
		h.failCanary("v2")
		h.release = release
		h.sigterm(2)
		h.register(2)

		h.startAnother(RolloutRules{Release: release, Wave: 1})
		h.wantHosts(RolloutRunning, "", draining...)
	}
}

func TestPast_RetryDuringAShortOutageRestartsOnlyOneInstance(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3}, 3)
	h.release = "v2"
	h.startAnother(RolloutRules{Release: "v2"})
	h.restart(0)
	h.do(CancelRollout{ID: h.rollout})
	h.restart(1, 2)
	for host := range 3 {
		h.failReadyCheck(host)
	}

	h.startAnother(RolloutRules{Release: "v2"})
	h.wantHosts(RolloutRunning, "", 0)
}

func TestPast_FailingInstanceIsNotStuckWithoutAnUnsuccessfulRollout(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 2}, 2)
	h.failReadyCheck(0)

	h.startAnother(RolloutRules{Release: "v1"})
	h.wantHosts(RolloutRunning, "")
}

func TestPast_HostThatGoesDownDuringAnEarlierStepFillsTheCanary(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2, DependsOn: []string{"api"}}, 4)
	startAPI := func(id string) {
		h.do(RegisterInstance{ID: id, Session: id, Service: "api", Name: "a", TTLMs: 10_000})
		h.do(SetInstanceReady{ID: id, Incarnation: h.incarnation(id)})
		h.pass(MinReadyDefaultMs)
	}
	startAPI("a1")
	h.rollout = must(t, h.State, started(RolloutRules{Services: []string{"api", "svc"}, Intent: RolloutRestart, Canary: 1})).Rollout.ID

	h.sigterm(3)
	h.pass(RestartWaitDefaultMs)
	finish(t, h.State, "a1")
	startAPI("a2")
	if p, _ := h.Rollout(h.rollout); p.Step != 1 {
		t.Fatalf("got the step %d, want that of svc", p.Step)
	}
	h.wantHosts(RolloutRunning, "")
}

func TestPast_DrainByHandIsNoScaleDownOutsideKubernetes(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{MinAvailable: 1}, 3)
	h.startAnother(RolloutRules{Canary: 1})
	h.do(DrainInstance{ID: h.current[2], Intent: IntentRestart, MayPrecedeSignal: true})
	h.exit(2)

	for range 3 {
		h.restartAll()
		h.pass(RestartWaitDefaultMs)
	}
	h.wantHosts(RolloutFailed, "no replacement has started")
}

func TestPast_OnlyTheFormerReleaseClearsASuspect(t *testing.T) {
	t.Parallel()
	for byHand, draining := range map[string]int{"v3": 0, "v1": 1} {
		h := newHosts(t, PutService{Replicas: 4}, 4)
		h.failCanary("v2")
		h.release = byHand
		h.restart(0)

		h.startAnother(RolloutRules{Release: "v4", Canary: 1})
		h.wantHosts(RolloutRunning, "", draining)
	}
}

func TestPast_UnnamedRolloutClearsTheFormerReleaseUnlessItHasInstalledThat(t *testing.T) {
	t.Parallel()
	for installed, draining := range map[string]int{"v1": 0, "v2": 1} {
		h := newHosts(t, PutService{Replicas: 4}, 4)
		h.release = installed
		h.startAnother(RolloutRules{Canary: 1, ObserveMs: testObserveMs})
		h.restart(0)
		h.do(CancelRollout{ID: h.rollout})
		h.release = "v1"
		h.restart(0)

		h.startAnother(RolloutRules{Canary: 1})
		h.wantHosts(RolloutRunning, "", draining)
	}
}

func TestPast_HostThatReturnsDoesNotStandInForADeadCanary(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 5, MaxUnavailable: 3}, 5)
	h.sigterm(4)
	h.pass(RestartWaitDefaultMs)
	h.startAnother(RolloutRules{Release: "v2", Canary: 1})
	h.exit(0)
	h.pass(RestartWaitDefaultMs)
	h.start(4)
	h.pass(testMinReadyMs)

	h.startAnother(RolloutRules{Release: "v2", Canary: 1})
	h.wantHosts(RolloutRunning, "")
}

func TestPast_StoppedServiceIsSkippedUnlessACrashedInstanceMayComeBack(t *testing.T) {
	t.Parallel()
	for state, afterMs := range map[RolloutState]uint64{RolloutSucceeded: RestartWaitDefaultMs, RolloutRunning: 1000} {
		h := newHosts(t, PutService{}, 2)
		h.do(DrainInstance{ID: h.current[0], Incarnation: h.incarnation(h.current[0]), Intent: IntentRestart, KillInMs: 1, Crash: "exit code 1"})
		h.exit(0)
		h.pass(1000)
		h.sigterm(1)
		h.pass(afterMs)

		h.startAnother(RolloutRules{})
		h.wantHosts(state, "")
	}
}

func TestPast_StandbyIsLeftAloneAfterASurge(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 2}, 3)
	h.sigterm(2)
	h.register(2)
	h.pass(RestartWaitDefaultMs)

	h.startAnother(RolloutRules{Release: "v1"})
	h.wantHosts(RolloutSucceeded, "")
}

func TestPast_ShareOfACanaryLeavesOutAbsentHosts(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MinAvailable: 1}, 4)
	h.sigterm(2)
	h.sigterm(3)
	h.pass(RestartWaitDefaultMs)

	h.startAnother(RolloutRules{CanaryPercent: 50, ObserveMs: testObserveMs})
	if got := h.restartAll(); len(got) != 1 {
		t.Errorf("got the hosts %v in the canary, want one of the two that run", got)
	}
}
