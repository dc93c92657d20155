package fsm

import "testing"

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

func TestRestart_ServiceIsNotIdleWhileACrashedInstanceIsAwaited(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{Replicas: 2}, 2)
	h.crash(h.current[0])
	h.pass(1)
	h.sigterm(1)
	h.do(PutService{Name: "svc", Replicas: 1})

	h.startAnother(RolloutRules{})
	h.wantHosts(RolloutRunning, "")
	h.pass(RestartWaitDefaultMs)
	h.wantHosts(RolloutFailed, "svc has 0 of 1 instance")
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

func TestRestart_InstanceThatWasLeftAloneDoesNotCountWhileItIsStopping(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 2)
	h.startAnother(RolloutRules{})
	h.do(UndoDrain{ID: h.current[0]})
	h.exit(1)
	h.start(1)

	h.do(DrainInstance{ID: h.current[0], Intent: IntentRestart, KillInMs: 1})
	h.pass(testMinReadyMs)
	h.wantHosts(RolloutRunning, "", 0)

	h.restart(0)
	h.wantHosts(RolloutSucceeded, "")
}

func TestRestart_LaterServiceThatHasGoneDownIsAwaitedUnlessItWasRemoved(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isAsked   bool
		intent    string
		isAwaited bool
	}{
		"recycled":   {intent: IntentRestart, isAwaited: true},
		"plain exit": {isAwaited: true},
		"job":        {intent: IntentRemove},
		"SIGTERM":    {isAsked: true, intent: IntentRestart, isAwaited: true},
		"removed":    {isAsked: true, intent: IntentRemove},
	} {
		for _, firstStepMs := range []uint64{RestartWaitDefaultMs, 2 * instanceKeepMs} {
			t.Run(name, func(t *testing.T) {
				h := newHosts(t, PutService{}, 1)
				h.do(PutService{Name: "worker", MinReadyMs: new(uint64(testMinReadyMs))})
				h.do(RegisterInstance{ID: "w", Session: "w", Service: "worker", Name: "w", TTLMs: 10_000})
				h.do(SetInstanceReady{ID: "w", Incarnation: h.incarnation("w")})
				h.pass(testMinReadyMs)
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
				if !c.isAwaited {
					h.wantHosts(RolloutSucceeded, "")
					return
				}

				h.wantHosts(RolloutRunning, "")
				h.pass(RestartWaitDefaultMs)
				h.wantHosts(RolloutFailed, "worker has ")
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
