package fsm

import (
	"slices"
	"strings"
	"testing"
)

// die ends the process of a host without a word, and waits until nothing awaits it any longer.
func (h *hosts) die(host int) {
	h.expire(h.current[host])
	h.pass(LostWaitDefaultMs)
}

func (h *hosts) wantRestarted(want ...int) {
	h.t.Helper()
	if got := h.restartAll(); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		h.t.Fatalf("got the hosts %v restarted, want %v", got, want)
	}
}

func TestAbsent_DeclaredServiceWithoutInstancesFailsTheRollout(t *testing.T) {
	t.Parallel()
	for _, n := range []int{0, 3} {
		h := newHosts(t, PutService{Replicas: 3}, n)
		for host := range n {
			h.sigterm(host)
		}
		h.startAnother(RolloutRules{Canary: 1})
		h.pass(RestartWaitDefaultMs)
		h.wantHosts(RolloutFailed, "svc has 0 of 3 instances")
	}
}

func TestAbsent_DeclaredServiceThatStartsDuringTheRolloutPassesIt(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 2}, 0)
	h.startAnother(RolloutRules{Canary: 1})
	h.addHost()
	h.addHost()
	h.pass(testMinReadyMs)
	h.wantHosts(RolloutSucceeded, "")
}

func TestAbsent_DeclaredServiceIsSkippedOnlyUntilItRunsAfterItsShutdown(t *testing.T) {
	t.Parallel()
	for _, hasDeadHost := range []bool{false, true} {
		h := newHosts(t, PutService{Replicas: 3}, 3)
		if hasDeadHost {
			h.sigterm(2)
		}
		must(t, h.State, started(RolloutRules{Services: []string{"svc"}, Intent: RolloutShutdown, AllowZero: true}))
		for next := h.drainingHosts(); len(next) > 0; next = h.drainingHosts() {
			h.exit(next[0])
		}
		h.pass(24 * 60 * 60 * 1000)
		h.startAnother(RolloutRules{Canary: 1})
		h.wantHosts(RolloutSucceeded, "")

		for host := range 3 {
			h.start(host)
		}
		h.pass(testMinReadyMs)
		for host := range 3 {
			h.sigterm(host)
		}
		h.startAnother(RolloutRules{Canary: 1})
		h.pass(RestartWaitDefaultMs)
		h.wantHosts(RolloutFailed, "svc has 0 of 3 instances")
	}
}

func TestAbsent_ShutdownAlsoCoversAServiceThatIsDownAlready(t *testing.T) {
	t.Parallel()
	for _, n := range []int{0, 2} {
		h := newHosts(t, PutService{Replicas: 2}, n)
		for host := range n {
			h.sigterm(host)
		}
		h.startAnother(RolloutRules{})
		h.pass(RestartWaitDefaultMs)
		h.wantHosts(RolloutFailed, "svc has 0 of 2 instances")

		must(t, h.State, started(RolloutRules{Services: []string{"svc"}, Intent: RolloutShutdown, AllowZero: true}))
		h.startAnother(RolloutRules{})
		h.wantHosts(RolloutSucceeded, "")
	}
}

func TestAbsent_CanaryThatARolloutHasOnlyObservedStillFillsTheCanary(t *testing.T) {
	t.Parallel()
	for _, isByHand := range []bool{false, true} {
		h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
		if isByHand {
			h.release = "v2"
			h.restart(0)
		} else {
			h.failCanary("v2")
		}

		rules := RolloutRules{Release: "v2", Canary: 1, ObserveMs: testObserveMs}
		h.startAnother(rules)
		h.die(0)
		h.wantHosts(RolloutFailed, "svc/h0 was lost")
		h.startAnother(rules)
		h.wantHosts(RolloutRunning, "")
	}
}

func TestAbsent_DeadHostFailsTheRolloutOnlyAfterTheLastService(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3, MaxUnavailable: 2}, 3)
	h.do(PutService{Name: "web", DependsOn: []string{"svc"}})
	startWeb := func(id string) {
		h.do(RegisterInstance{ID: id, Session: id, Service: "web", Name: "w", TTLMs: 10_000})
		h.do(SetInstanceReady{ID: id, Incarnation: h.incarnation(id)})
		h.pass(MinReadyDefaultMs)
	}
	startWeb("w1")
	h.die(2)

	h.rollout = must(t, h.State, started(RolloutRules{Services: []string{"svc", "web"}, Intent: RolloutRestart})).Rollout.ID
	h.wantRestarted(0, 1)
	h.pass(RestartWaitDefaultMs)
	if got := stateOf(h.State, "w1"); got != InstanceDraining {
		t.Fatalf("the instance of the later service is %s, want it to drain", got)
	}

	finish(t, h.State, "w1")
	startWeb("w2")
	h.wantHosts(RolloutFailed, "svc/h2")
	p, _ := h.Rollout(h.rollout)
	if got := h.WhyRollout(p).Next; !strings.Contains(got, "--halt-after 2") || !strings.HasSuffix(got, "accept svc") {
		t.Errorf("got the advice %q, want that for the dead host of svc", got)
	}
	if record, _ := h.Record("web"); record.Suspicion != nil {
		t.Errorf("got the suspicion %+v, want none, because the release has proved itself", record.Suspicion)
	}
}

func TestAbsent_DeadHostIsStillToleratedAfterACanaryWasPutBack(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
	h.die(3)
	h.failCanary("v2")
	h.release = "v1"
	h.sigterm(0)
	h.start(0)
	h.pass(testMinReadyMs)

	h.release = "v3"
	h.startAnother(RolloutRules{Release: "v3", Canary: 1, HaltAfter: 2})
	h.wantRestarted(0, 1, 2)
	h.pass(RestartWaitDefaultMs)
	h.wantHosts(RolloutSucceeded, "halt-after tolerates")
}

func TestAbsent_HostThatWentDownDuringAFailedRolloutBlocksNoFix(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
	h.release = "v2"
	h.startAnother(RolloutRules{Release: "v2", Canary: 1, ObserveMs: testObserveMs})
	h.restart(0)
	h.sigterm(3)
	h.do(CancelRollout{ID: h.rollout, Failed: true})
	h.release = "v1"
	h.sigterm(0)
	h.start(0)
	h.pass(RestartWaitDefaultMs)

	h.release = "v3"
	h.startAnother(RolloutRules{Release: "v3", Canary: 1})
	h.wantRestarted(0, 1, 2)
}

func TestAbsent_HostOfACanaryThatWasPutBackLongAgoMayGoDown(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
	h.failCanary("v2")
	h.release = "v1"
	h.sigterm(0)
	h.start(0)
	h.pass(7 * 24 * 60 * 60 * 1000)
	h.die(0)

	h.release = "v3"
	h.startAnother(RolloutRules{Release: "v3", Canary: 1})
	h.wantRestarted(1, 2, 3)
}

func TestAbsent_CanaryThatNeverCameBackStillFillsTheCanary(t *testing.T) {
	t.Parallel()
	for _, renames := range []bool{false, true} {
		h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
		h.renames = renames
		h.startAnother(RolloutRules{Canary: 1})
		h.exit(0)
		for range 3 {
			h.pass(RestartWaitDefaultMs)
			h.wantHosts(RolloutFailed, "no replacement has started")
			h.startAnother(RolloutRules{Canary: 1})
			h.wantHosts(RolloutRunning, "")
		}
	}
}

func TestAbsent_AdvisedRetrySucceedsAlsoWithALongObservation(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
	h.die(3)
	h.release = "v2"
	for _, c := range []struct {
		haltAfter uint32
		state     RolloutState
		why       string
	}{{1, RolloutFailed, "retry with --halt-after 2"}, {2, RolloutSucceeded, "halt-after tolerates"}} {
		h.startAnother(RolloutRules{Release: "v2", Canary: 1, ObserveMs: 3 * RestartWaitDefaultMs, HaltAfter: c.haltAfter})
		for range 5 {
			h.restartAll()
			h.pass(RestartWaitDefaultMs)
		}
		h.wantHosts(c.state, c.why)
	}
}

func TestAbsent_ScaleDownDoesNotUseUpHaltAfter(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		service PutService
		state   RolloutState
	}{{PutService{MinAvailable: 2}, RolloutRunning}, {PutService{Replicas: 5, MinAvailable: 2}, RolloutFailed}} {
		h := newHosts(t, c.service, 5)
		h.sigterm(4)
		h.startAnother(RolloutRules{Wave: 1, HaltAfter: 2})
		h.pass(RestartWaitDefaultMs - 1)
		h.pass(1)
		h.restart(0)
		h.expire(h.current[0])
		if p, _ := h.Rollout(h.rollout); p.State != c.state {
			t.Errorf("%+v: got a rollout that is %s (%s), want %s", c.service, p.State, p.Why, c.state)
		}
	}
}
