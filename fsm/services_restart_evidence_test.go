package fsm

import (
	"fmt"
	"strings"
	"testing"
)

// In these tests, an instance ends or starts for a reason of its own while a restart runs.

// recycle ends the process of a host as a worker does that exits on purpose.
func (h *hosts) recycle(host int) {
	id := h.current[host]
	h.do(FinishInstance{ID: id, Incarnation: h.incarnation(id), Left: true, Intent: IntentRestart})
}

// replaceLost starts a process after the lease of its predecessor has ended, so that it might be the same one.
func (h *hosts) replaceLost(host int) string {
	h.expire(h.current[host])
	h.pass(1)
	return h.register(host)
}

func (h *hosts) wantCause(text string) {
	h.t.Helper()
	p, _ := h.Rollout(h.rollout)
	if got := fmt.Sprint(h.WhyRollout(p)); !strings.Contains(got, text) {
		h.t.Fatalf("got the explanation %s, want one with %q", got, text)
	}
}

func TestRestart_RecycledWorkerDoesNotCountOnceItsSuccessorIsStopped(t *testing.T) {
	t.Parallel()
	for _, hasServed := range []bool{false, true} {
		h := newHosts(t, PutService{Replicas: 3, MaxUnavailable: 3}, 3)
		h.startAnother(RolloutRules{})
		h.addHost()
		h.restart(0, 1)
		h.recycle(0)
		if id := h.register(0); hasServed {
			h.do(SetInstanceReady{ID: id, Incarnation: h.incarnation(id)})
			h.pass(testMinReadyMs)
		}

		h.do(DrainInstance{ID: h.current[0], Intent: IntentRestart, KillInMs: 1})
		h.pass(1)
		h.exit(2)
		h.wantHosts(RolloutRunning, "", 0)
		h.exit(0)
		h.wantHosts(RolloutRunning, "")

		h.start(0)
		h.pass(testMinReadyMs)
		h.wantHosts(RolloutSucceeded, "")
	}
}

func TestRestart_SlowDrainOfOneWorkerDoesNotMakeTheOthersMissing(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3, MaxUnavailable: 3}, 3)
	h.startAnother(RolloutRules{})
	h.restart(0, 1)
	h.addHost()
	h.pass(testMinReadyMs)
	h.recycle(0)
	h.do(DrainInstance{ID: h.current[3], Intent: IntentRestart})
	h.exit(2)

	// One of the workers is always between two lives.
	for turn := range 4 {
		h.pass(testMinReadyMs, RestartWaitDefaultMs/2)
		h.recycle((turn + 1) % 2)
		h.start(turn % 2)
	}
	h.wantHosts(RolloutRunning, "", 3)
	h.wantCause("svc/h3")
}

func TestRestart_ServiceThatWasStoppedBeforeTheRolloutIsSkipped(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 2)
	h.recycle(0)
	h.pass(1)
	h.sigterm(1)
	h.startAnother(RolloutRules{})
	h.wantHosts(RolloutSucceeded, "")
	h.wantTargets()
}

func TestRestart_ProbeLoopIsNamedAlthoughAnotherHostIsMissing(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 4, MaxUnavailable: 2}, 4)
	h.startAnother(RolloutRules{})
	h.exit(0)
	h.exit(1)
	h.register(0)
	for range 4 {
		h.pass(RestartWaitDefaultMs / 2)
		if p, _ := h.Rollout(h.rollout); p.EndedAt != 0 {
			break
		}
		h.pass(1)
		h.sigterm(0)
		h.register(0)
	}
	h.pass(RestartWaitDefaultMs / 2)
	h.wantHosts(RolloutFailed, "svc/h0 has started, but did not become ready")
}

func TestRestart_WantsTheInstanceThatHasJoinedDuringARemoval(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 3)
	h.do(DrainInstance{ID: h.current[0], Intent: IntentRemove, KillInMs: 1})
	h.pass(1)
	h.addHost()
	h.pass(testMinReadyMs)
	h.exit(0)

	h.startAnother(RolloutRules{Canary: 1})
	h.wantHosts(RolloutRunning, "", 1)
	h.exit(1)
	h.wantHosts(RolloutRunning, "")
	h.pass(RestartWaitDefaultMs)
	h.wantHosts(RolloutFailed, "svc has 2 of 3 instances")
}

func TestRestart_InstanceThatWasLeftAloneIsAwaitedIfItsPlatformRestartsIt(t *testing.T) {
	t.Parallel()
	for _, intent := range []string{IntentRestart, IntentRemove} {
		h := newHosts(t, PutService{}, 2)
		h.startAnother(RolloutRules{})
		h.do(UndoDrain{ID: h.current[0]})
		h.exit(1)
		h.start(1)

		h.do(DrainInstance{ID: h.current[0], Intent: intent, KillInMs: 1})
		h.pass(testMinReadyMs)
		if intent == IntentRemove {
			h.wantHosts(RolloutSucceeded, "", 0)
			continue
		}

		h.wantHosts(RolloutRunning, "", 0)
		h.wantCause("svc/h0")
		h.restart(0)
		h.wantHosts(RolloutSucceeded, "")
	}
}

func TestRestart_LaterServiceThatHasGoneDownIsAwaitedUnlessItWasRemoved(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isAsked, isAskedBefore bool
		intent                 string
		restartWaitMs          *uint64
		isAwaited              bool
	}{
		"recycled":                   {intent: IntentRestart, isAwaited: true},
		"plain exit":                 {isAwaited: true},
		"SIGTERM":                    {isAsked: true, intent: IntentRestart, isAwaited: true},
		"job":                        {intent: IntentRemove},
		"removed":                    {isAsked: true, intent: IntentRemove},
		"SIGTERM before the rollout": {isAskedBefore: true},
		"no restart wait":            {restartWaitMs: new(uint64(0))},
	} {
		for _, firstStepMs := range []uint64{RestartWaitDefaultMs, 2 * instanceKeepMs} {
			t.Run(name, func(t *testing.T) {
				h := newHosts(t, PutService{}, 1)
				h.do(PutService{Name: "worker", MinReadyMs: new(uint64(testMinReadyMs)), RestartWaitMs: c.restartWaitMs})
				h.do(RegisterInstance{ID: "w", Session: "w", Service: "worker", Name: "w", TTLMs: 10_000})
				h.do(SetInstanceReady{ID: "w", Incarnation: h.incarnation("w")})
				h.pass(testMinReadyMs)
				if c.isAskedBefore {
					h.do(DrainInstance{ID: "w", Intent: IntentRestart, KillInMs: 1})
				}

				h.rollout = must(t, h.State, started(RolloutRules{Intent: RolloutRestart, Services: []string{"svc", "worker"}})).Rollout.ID
				h.exit(0)
				h.start(0)
				h.do(PauseRollout{ID: h.rollout})

				end := FinishInstance{ID: "w", Incarnation: h.incarnation("w"), Left: true, Intent: c.intent}
				if c.isAsked {
					h.do(DrainInstance{ID: "w", Intent: c.intent, KillInMs: 1})
					end.Intent = ""
				}
				h.do(end)
				h.pass(firstStepMs)
				h.do(ResumeRollout{ID: h.rollout})
				if c.isAwaited {
					h.wantHosts(RolloutRunning, "")
					h.pass(RestartWaitDefaultMs)
					h.wantHosts(RolloutFailed, "worker has 0 of 1 instance")
					return
				}

				// Clients warn of a step without targets.
				h.wantHosts(RolloutSucceeded, "")
				if p, _ := h.Rollout(h.rollout); len(p.Steps[1].Targets) > 0 {
					t.Errorf("got the targets %v for the service that is down, want none", p.Steps[1].Targets)
				}
			})
		}
	}
}

func TestRestart_LostActiveInstanceThatComesBackAsTheStandbyIsRestarted(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 1)
	h.current = append(h.current, "")
	h.register(1)
	h.pass(standbyAfterMs)
	h.startAnother(RolloutRules{Canary: 1, Wave: 1})
	h.exit(1)
	standby := h.register(1)

	h.replaceLost(0)
	h.do(SetInstanceReady{ID: standby, Incarnation: h.incarnation(standby)})
	h.pass(testMinReadyMs)
	h.wantHosts(RolloutRunning, "", 0)

	h.exit(0)
	h.register(0)
	h.pass(testMinReadyMs)
	h.wantHosts(RolloutSucceeded, "")
}

func TestRestart_RollbackBeginsWithAnInstanceThatHasReplacedALostOne(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{MaxUnavailable: 3}, 4)
	h.startAnother(RolloutRules{Canary: 1, ObserveMs: testObserveMs})
	h.restart(0)
	id := h.replaceLost(3)
	h.do(SetInstanceReady{ID: id, Incarnation: h.incarnation(id)})
	h.pass(testMinReadyMs)
	h.do(CancelRollout{ID: h.rollout, Failed: true})

	h.startAnother(RolloutRules{Canary: 2})
	h.wantHosts(RolloutRunning, "", 0, 3)
}

func TestRestart_WorkerThatHasJustStartedIsNotBlamedForAMissingHost(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 3, MaxUnavailable: 3}, 3)
	h.startAnother(RolloutRules{})
	h.exit(2)
	h.restart(0, 1)
	h.recycle(0)
	h.start(0)

	// The wait is extended for the first worker, and ends while the second is starting.
	h.pass(testMinReadyMs, RestartWaitDefaultMs-testMinReadyMs-1)
	h.recycle(0)
	id := h.register(0)
	h.pass(1)
	h.do(SetInstanceReady{ID: id, Incarnation: h.incarnation(id)})
	h.pass(testMinReadyMs, RestartWaitDefaultMs-testMinReadyMs-2)
	h.recycle(1)
	h.register(1)
	h.wantHosts(RolloutRunning, "")
	h.pass(1)
	h.wantHosts(RolloutFailed, "quiesce service accept svc")
}

func TestRestart_StoppedServiceIsSkippedAlthoughAJobUnderItsNameGetsSIGTERM(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 1)
	h.do(PutService{Name: "worker", MinReadyMs: new(uint64(testMinReadyMs))})
	runUntilSIGTERM := func(id string) {
		h.do(RegisterInstance{ID: id, Session: id, Service: "worker", Name: id, TTLMs: 10_000})
		h.do(SetInstanceReady{ID: id, Incarnation: h.incarnation(id)})
		h.pass(testMinReadyMs)
		h.do(DrainInstance{ID: id, Intent: IntentRestart, KillInMs: 1})
		h.do(FinishInstance{ID: id, Incarnation: h.incarnation(id), Left: true})
	}
	runUntilSIGTERM("worker")

	h.rollout = must(t, h.State, started(RolloutRules{Intent: RolloutRestart, Services: []string{"svc", "worker"}})).Rollout.ID
	runUntilSIGTERM("job")
	h.restart(0)
	h.wantHosts(RolloutSucceeded, "")
}
