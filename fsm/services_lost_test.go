package fsm

import (
	"slices"
	"strings"
	"testing"
)

// lose ends the lease of an instance.
func lose(t *testing.T, s *State, id string) {
	t.Helper()
	v, _ := s.Instance(id)
	session, _ := s.Session(v.Session)
	apply(t, s, s.Term()|1, Entry{Now: s.Now() + 2*session.TTLMs, Ops: []Op{{Command: Tick{}}}})
	must(t, s, ExpireSession{ID: session.ID, Generation: session.Generation})
	if stateOf(s, id) != InstanceLost {
		t.Fatalf("%s is %s", id, stateOf(s, id))
	}
}

func comeBack(t *testing.T, s *State, lost, name string) {
	t.Helper()
	must(t, s, RegisterInstance{ID: "back", Session: "sback", Service: "svc", Name: name, TTLMs: 10_000, Continues: lost, KeepsStart: lost != ""})
	if v, _ := s.Instance("back"); v.State == InstanceRegistered {
		must(t, s, SetInstanceReady{ID: v.ID, Incarnation: v.Incarnation})
	}
}

func startAwaitingLost(t *testing.T, s *State, rules RolloutRules) uint64 {
	t.Helper()
	rules.Services, rules.AllowZero = []string{"svc"}, rules.Intent == RolloutShutdown
	return must(t, s, started(rules)).Rollout.ID
}

// stopDraining ends every instance that drains, until none does. With restart, each is started again under its name.
func stopDraining(t *testing.T, s *State, restart bool) (stopped []string) {
	t.Helper()
	for ids := draining(s); len(ids) > 0; ids = draining(s) {
		v, _ := s.Instance(ids[0])
		must(t, s, FinishInstance{ID: v.ID, Incarnation: v.Incarnation, Left: true})
		if stopped = append(stopped, v.ID); !restart {
			continue
		}
		next := must(t, s, RegisterInstance{ID: "new" + v.ID, Session: "snew" + v.ID, Service: "svc", Name: v.Name, TTLMs: 10_000}).Instance
		must(t, s, SetInstanceReady{ID: next.ID, Incarnation: next.Incarnation})
	}
	slices.Sort(stopped)
	return stopped
}

func passLostWait(t *testing.T, s *State) {
	t.Helper()
	apply(t, s, s.Term()|1, Entry{Now: s.Now() + LostWaitDefaultMs, Ops: []Op{{Command: Tick{}}}})
}

func TestLost_InstanceThatComesBackIsRestartedLikeTheOthers(t *testing.T) {
	t.Parallel()
	for name, rules := range map[string]RolloutRules{"by budget": {}, "in waves": {Wave: 1}, "with a canary": {Canary: 1, Wave: 2}} {
		for _, unavailable := range []uint32{1, 2} { // with 1, the rollout needs the lost instance as room
			s := fleet(t, PutService{MaxUnavailable: unavailable, Replicas: 3}, 3)
			lose(t, s, "i0")
			rules.Intent = RolloutRestart
			id := startAwaitingLost(t, s, rules)
			stopped := stopDraining(t, s, true)
			if p, _ := s.Rollout(id); p.State != RolloutRunning {
				t.Fatalf("%s: the rollout is %s before the instance is back", name, p.State)
			}
			comeBack(t, s, "i0", "pod0")
			stopped = slices.Sorted(slices.Values(append(stopped, stopDraining(t, s, true)...)))
			p, _ := s.Rollout(id)
			if p.State != RolloutSucceeded || p.Why != "" || !slices.Equal(stopped, []string{"back", "i1", "i2"}) {
				t.Errorf("%s, %d unavailable: %s (%s) after it has stopped %v", name, unavailable, p.State, p.Why, stopped)
			}
		}
	}
}

func TestLost_RolloutStopsTheOthersAndThenFailsOverIt(t *testing.T) {
	t.Parallel()
	for _, intent := range []string{RolloutRestart, RolloutShutdown} {
		for _, longAgo := range []bool{false, true} {
			s := fleet(t, PutService{MaxUnavailable: 2, Replicas: 3}, 3)
			if lose(t, s, "i0"); longAgo {
				passLostWait(t, s)
			}
			id := startAwaitingLost(t, s, RolloutRules{Intent: intent, HaltAfter: map[string]uint32{RolloutRestart: 1, RolloutShutdown: 5}[intent]})
			stopped := stopDraining(t, s, intent == RolloutRestart)
			passLostWait(t, s)
			p, _ := s.Rollout(id)
			if p.State != RolloutFailed || !strings.Contains(p.Why, "svc/pod0") || len(stopped) != 2 {
				t.Errorf("%s, lost long ago %t: %s (%s) after it has stopped %v", intent, longAgo, p.State, p.Why, stopped)
			}
		}
	}
}

func TestLost_InstanceThatIsNotMissedIsNamed(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*State){
		"replaced under another name": func(s *State) { join(t, s, 7) },
		"accepted":                    func(s *State) { must(t, s, AcceptInstances{Service: "svc"}) },
	} {
		for _, before := range []bool{true, false} {
			s := fleet(t, PutService{MaxUnavailable: 2, Replicas: 3}, 3)
			if lose(t, s, "i0"); before {
				event(s)
			}
			id := startAwaitingLost(t, s, RolloutRules{Intent: RolloutRestart})
			if stopDraining(t, s, true); !before {
				event(s)
			}
			p, _ := s.Rollout(id)
			if p.State != RolloutSucceeded || !slices.Equal(p.Unreached(), []string{"svc/pod0"}) || p.Why == "" {
				t.Errorf("%s, before the start %t: %s (%s), unreached %v", name, before, p.State, p.Why, p.Unreached())
			}
		}
	}
}

func TestLost_InstanceThatComesBackReplacesNoOtherOne(t *testing.T) {
	t.Parallel()
	s := fleet(t, PutService{MaxUnavailable: 2, Replicas: 3}, 3)
	lose(t, s, "i0")
	passLostWait(t, s)
	startAwaitingLost(t, s, RolloutRules{Intent: RolloutRestart})
	stopDraining(t, s, false)
	comeBack(t, s, "i0", "pod0")
	if v, _ := s.Instance("i1"); v.State != InstanceLeft || v.Successor != "" {
		t.Errorf("i1 is %s, and was replaced by %q", v.State, v.Successor)
	}
}

func TestLost_OlderClientThatComesBackIsKnownByItsName(t *testing.T) {
	t.Parallel()
	for _, intent := range []string{RolloutRestart, RolloutShutdown} {
		s := fleet(t, PutService{MaxUnavailable: 1, Replicas: 3}, 3)
		lose(t, s, "i0")
		id := startAwaitingLost(t, s, RolloutRules{Intent: intent})
		tick(t, s, 1)
		comeBack(t, s, "", "pod0")
		stopped := stopDraining(t, s, intent == RolloutRestart)
		if p, _ := s.Rollout(id); p.State != RolloutSucceeded || !slices.Equal(stopped, []string{"back", "i1", "i2"}) {
			t.Errorf("%s: %s after it has stopped %v", intent, p.State, stopped)
		}
	}
}

func TestLost_InstanceFillsThePlaceOfOneWhoseReplacementTookItsOwn(t *testing.T) {
	t.Parallel()
	s := fleet(t, PutService{MaxUnavailable: 2, Replicas: 3}, 3)
	lose(t, s, "i0")
	id := startAwaitingLost(t, s, RolloutRules{Intent: RolloutRestart})
	anonymous := &restarts{t: t, s: s, next: 10}
	anonymous.leave(draining(s)[0])
	comeBack(t, s, "i0", "pod0")
	for len(draining(s)) > 0 {
		anonymous.leave(draining(s)[0])
	}
	if p, _ := s.Rollout(id); p.State != RolloutSucceeded {
		t.Errorf("the rollout is %s, and its targets are %v", p.State, targets(s, id))
	}
}

func TestLost_InstanceIsRememberedForADayWhileItIsMissed(t *testing.T) {
	t.Parallel()
	s := fleet(t, PutService{Replicas: 1}, 0)
	v := must(t, s, RegisterInstance{ID: "i", Session: "s", Service: "svc", Name: "a", TTLMs: 1000, KeepIfLost: true}).Instance
	must(t, s, SetInstanceReady{ID: "i", Incarnation: v.Incarnation})
	lose(t, s, "i")
	must(t, s, ReapInstance{ID: "i", Incarnation: v.Incarnation, Step: ReapDone})
	for _, hours := range []uint64{1, 23, 25} {
		apply(t, s, s.Term()|1, Entry{Now: hours * 3_600_000, Ops: []Op{{Command: Tick{}}}})
		if v, known := s.Instance("i"); known != (hours < 24) || known != s.ExpectedBack(v, s.Now()) {
			t.Errorf("after %d hours it is known: %t", hours, known)
		}
	}
}

func TestLost_ForgottenInstanceJoinsTheRolloutWhenItComesBack(t *testing.T) {
	t.Parallel()
	s := fleet(t, PutService{}, 1)
	startAwaitingLost(t, s, RolloutRules{Intent: RolloutShutdown})
	comeBack(t, s, "forgotten", "other")
	if state := stateOf(s, "back"); state != InstanceDraining {
		t.Errorf("it is %s", state)
	}
}

func TestUndo_EndsAtTheInstancesOwnPointOfNoReturn(t *testing.T) {
	t.Parallel()
	for phase, want := range map[string]Code{"lameduck": "", "reject": CodeNotUndoable, "flush": CodeNotUndoable} {
		for _, byRollout := range []bool{false, true} {
			s := fleet(t, PutService{MaxUnavailable: 1}, 0)
			v := must(t, s, RegisterInstance{ID: "i", Session: "s", Service: "svc", Name: "a", TTLMs: 1000, NoUndoFrom: "reject"}).Instance
			must(t, s, SetInstanceReady{ID: "i", Incarnation: v.Incarnation})
			id := startAwaitingLost(t, s, RolloutRules{Intent: RolloutRestart})
			must(t, s, ReportPhase{ID: "i", Incarnation: v.Incarnation, Phase: phase, Seq: 1})
			if byRollout {
				must(t, s, CancelRollout{ID: id})
			} else if got := do(s, UndoDrain{ID: "i"}).Code; got != want {
				t.Errorf("undo in %s: %q", phase, got)
			}
			if serves := stateOf(s, "i") == InstanceReady; serves != (want == "") {
				t.Errorf("in %s, by the rollout %t: it is %s", phase, byRollout, stateOf(s, "i"))
			}
		}
	}
}
