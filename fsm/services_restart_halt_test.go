package fsm

import (
	"fmt"
	"strings"
	"testing"
)

// startWeb starts the only instance of a service that depends on svc, and returns its id.
func (h *hosts) startWeb(release string) string {
	h.starts++
	id := fmt.Sprint("w.", h.starts)
	h.do(PutService{Name: "web", DependsOn: []string{"svc"}})
	h.do(RegisterInstance{ID: id, Session: id, Service: "web", Name: "w", TTLMs: 10_000, Release: release})
	h.do(SetInstanceReady{ID: id, Incarnation: h.incarnation(id)})
	h.pass(MinReadyDefaultMs)
	return id
}

func (h *hosts) startBoth(rules RolloutRules, haltsEarly bool) {
	rules.Services, rules.Intent = []string{"svc", "web"}, RolloutRestart
	command := started(rules)
	command.HaltEarly = haltsEarly
	h.rollout = must(h.t, h.State, command).Rollout.ID
}

func (h *hosts) wantWeb(id string, want InstanceState) {
	h.t.Helper()
	if got := stateOf(h.State, id); got != want {
		h.t.Fatalf("the instance of the later service is %s, want %s", got, want)
	}
}

func TestHalt_ReleaseThatThePlatformCouldNotStartReachesNoLaterService(t *testing.T) {
	t.Parallel()
	for _, haltsEarly := range []bool{true, false} {
		h := newHosts(t, PutService{Replicas: 3}, 3)
		web := h.startWeb("v1")
		h.release = "v2"
		for host := range 3 {
			h.sigterm(host)
		}
		h.start(0)
		h.pass(testMinReadyMs)

		if !haltsEarly { // an old log
			h.startBoth(RolloutRules{Release: "v2"}, false)
			h.pass(RestartWaitDefaultMs)
			h.wantWeb(web, InstanceDraining)
			continue
		}

		for range 2 {
			h.startBoth(RolloutRules{Release: "v2"}, true)
			h.pass(RestartWaitDefaultMs)
			h.wantHosts(RolloutFailed, "svc lacks 2 instances, perhaps because the release does not start there")
			h.wantWeb(web, InstanceReady)
		}
		p, _ := h.Rollout(h.rollout)
		if got := h.WhyRollout(p).Next; !strings.Contains(got, "whether the release keeps") || !strings.Contains(got, "--halt-after 3") {
			t.Errorf("got the advice %q, want one for both a bad release and dead hosts", got)
		}

		// The hosts were only down, and the operator follows the advice.
		h.startBoth(RolloutRules{Release: "v2", HaltAfter: 3}, true)
		h.pass(RestartWaitDefaultMs)
		h.wantWeb(web, InstanceDraining)
	}
}

func TestHalt_RollbackReachesALaterServiceBesideADeadHost(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3}, 3)
	web := h.startWeb("v1")
	h.rollout = must(t, h.State, started(RolloutRules{Services: []string{"web"}, Intent: RolloutRestart, Release: "v2", Canary: 1, ObserveMs: RolloutWindowMaxMs})).Rollout.ID
	finish(t, h.State, web)
	web = h.startWeb("v2")
	h.do(CancelRollout{ID: h.rollout, Failed: true})
	h.die(2)

	h.startBoth(RolloutRules{Release: "v1"}, true)
	h.pass(RestartWaitDefaultMs)
	h.wantWeb(web, InstanceDraining)
}

func TestHalt_RollbackOfAReleaseThatHasSucceededReachesALaterServiceBesideADeadHost(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3}, 3)
	web := h.startWeb("v2")
	h.die(2)

	h.startBoth(RolloutRules{Release: "v1"}, true)
	h.pass(RestartWaitDefaultMs)
	h.wantWeb(web, InstanceDraining)
}

func TestHalt_RollbackReachesALaterServiceAfterTheEarlierOneWasRolledBackAlone(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3, MaxUnavailable: 2}, 3)
	web := h.startWeb("v2")
	h.die(2)

	h.release = "v0"
	h.startAnother(RolloutRules{Release: "v0"})
	h.wantRestarted(0, 1)
	h.pass(RestartWaitDefaultMs)
	h.wantHosts(RolloutFailed, "")

	h.startBoth(RolloutRules{Release: "v0"}, true)
	h.pass(RestartWaitDefaultMs)
	h.wantWeb(web, InstanceDraining)
}

func TestHalt_StepMayEndWhileItsOnlyWorkerIsBetweenTwoLives(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 2}, 2)
	web := h.startWeb("v1")
	h.release = "v2"
	h.sigterm(0)
	h.sigterm(1)
	h.start(0)
	h.pass(testMinReadyMs)

	h.startBoth(RolloutRules{Release: "v2"}, true)
	h.pass(RestartWaitDefaultMs / 2)
	h.do(FinishInstance{ID: h.current[0], Incarnation: h.incarnation(h.current[0]), Left: true, Intent: IntentRestart})
	h.pass(RestartWaitDefaultMs / 2)
	h.wantHosts(RolloutFailed, "later services were left alone")
	h.wantWeb(web, InstanceReady)
}

func TestHalt_RetryReachesALaterServiceBesideADeadHost(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3, MaxUnavailable: 2}, 3)
	web := h.startWeb("v1")
	h.die(2)

	h.release = "v2"
	h.startBoth(RolloutRules{Release: "v2"}, true)
	h.wantRestarted(0, 1)
	h.pass(RestartWaitDefaultMs)
	h.do(CancelRollout{ID: h.rollout})
	h.pass(MinReadyDefaultMs)
	h.wantWeb(web, InstanceReady)

	h.startBoth(RolloutRules{Release: "v2"}, true)
	h.pass(RestartWaitDefaultMs)
	h.wantWeb(web, InstanceDraining)
}

func TestHalt_ToleratedFailureThatUsesUpTheBudgetFailsTheRollout(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size    int
		crashes bool
	}{"does not start": {size: 3}, "after a scale-down": {size: 5}, "is lost for good": {size: 3, crashes: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHosts(t, PutService{MinAvailable: 2}, c.size)
			for host := 3; host < c.size; host++ {
				h.sigterm(host)
			}
			h.release = "v2"
			h.startAnother(RolloutRules{Release: "v2", Canary: 1, HaltAfter: 2})
			if c.size > 3 { // the step first waits for the instances that have just ended
				h.pass(RestartWaitDefaultMs)
			}

			h.exit(0)
			if c.crashes {
				h.start(0)
				h.expire(h.current[0])
			} else {
				h.pass(RestartWaitDefaultMs)
			}
			h.pass(RestartWaitDefaultMs - 1)
			h.wantHosts(RolloutRunning, "")
			h.wantCause("It fails unless a failed instance comes back")
			h.pass(1)
			h.wantHosts(RolloutFailed, "leave no room in the budget: svc")

			h.release = "v1"
			h.startAnother(RolloutRules{Release: "v1", Canary: 1})
			h.start(0)
			h.pass(testMinReadyMs)
			if c.size > 3 { // only now does the scale-down explain all that are missing
				h.pass(RestartWaitDefaultMs)
			}
			h.wantHosts(RolloutSucceeded, "")
		})
	}
}

func TestHalt_RolloutWaitsForRoomThatMayStillCome(t *testing.T) {
	t.Parallel()
	const longMs = 10 * RestartWaitDefaultMs
	for name, c := range map[string]struct {
		service PutService
		wait    func(h *hosts)
	}{
		"the failed instance comes back at the last moment": {PutService{MinAvailable: 3}, func(h *hosts) {
			h.pass(RestartWaitDefaultMs - 1)
			h.start(0)
			h.pass(testMinReadyMs)
		}},
		"the rollout is paused": {PutService{MinAvailable: 3}, func(h *hosts) {
			h.do(PauseRollout{ID: h.rollout})
			h.pass(longMs)
			h.do(ResumeRollout{ID: h.rollout})
			h.start(0)
			h.pass(testMinReadyMs)
		}},
		"the next drain is slow": {PutService{MinAvailable: 2}, func(h *hosts) { h.pass(longMs) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHosts(t, c.service, 4)
			h.startAnother(RolloutRules{Wave: 1, HaltAfter: 2})
			h.exit(0)
			h.start(0)
			h.expire(h.current[0])

			c.wait(h)
			h.wantRestarted(1, 2, 3)
			h.wantHosts(RolloutSucceeded, "")
		})
	}
}

func TestHalt_RolloutOfAnOldLogWaitsForRoomWithoutALimit(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{MinAvailable: 2}, 3)
	command := started(RolloutRules{Services: []string{"svc"}, Intent: RolloutRestart, Canary: 1, HaltAfter: 2})
	command.JudgeErrors, command.HaltEarly = false, false
	h.rollout = must(t, h.State, command).Rollout.ID
	h.exit(0)
	for range 5 {
		h.pass(RestartWaitDefaultMs)
	}
	h.wantHosts(RolloutRunning, "")
}
