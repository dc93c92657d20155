package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const testMinReadyMs, testObserveMs = 100, 1000

// deployment restarts three instances. The replacements of i0 are i100, i200 and so on.
type deployment struct {
	*State
	t       *testing.T
	rollout uint64
}

// deploy returns when the canary i100 is ready, and not available yet.
func deploy(t *testing.T) deployment {
	s := fleet(t, PutService{MaxUnavailable: 1, MinReadyMs: new(uint64(testMinReadyMs)), RestartWaitMs: new(uint64(3000))}, 3)
	tick(t, s, testMinReadyMs)
	rules := RolloutRules{Services: []string{"svc"}, Intent: RolloutRestart, Canary: 1, ObserveMs: testObserveMs}
	id := must(t, s, started(rules)).Rollout.ID

	finish(t, s, "i0")
	join(t, s, 100)
	return deployment{s, t, id}
}

func (d deployment) pass(ms ...uint64) {
	for _, n := range ms {
		tick(d.t, d.State, n)
	}
}

func (d deployment) do(c Command) { must(d.t, d.State, c) }

func (d deployment) incarnation(id string) uint64 {
	v, _ := d.Instance(id)
	return v.Incarnation
}

func (d deployment) crash(id string) {
	d.do(FinishInstance{ID: id, Incarnation: d.incarnation(id), Left: true, Crash: "exit code 0 (if that is on purpose, give quiesce run the flag --recycles)"})
}

func (d deployment) want(state RolloutState, why string, drains ...string) {
	d.t.Helper()
	p, _ := d.Rollout(d.rollout)
	if got := draining(d.State); p.State != state || !strings.Contains(p.Why, why) || !slices.Equal(got, drains) {
		d.t.Fatalf("the rollout is %s (%s), and %v drain; want %s (%s) and %v", p.State, p.Why, got, state, why, drains)
	}
}

func TestCrash_FailsTheRolloutAtEachStage(t *testing.T) {
	t.Parallel()
	for _, lived := range [][]uint64{nil, {testMinReadyMs}, {testMinReadyMs, testObserveMs - 1}} {
		d := deploy(t)
		d.pass(lived...)
		d.crash("i100")
		d.pass(testObserveMs)
		d.want(RolloutFailed, "svc/pod0 crashed with exit code 0")
	}

	d := deploy(t)
	d.pass(testMinReadyMs, testObserveMs)
	finish(t, d.State, "i1")
	join(t, d.State, 101)
	d.do(DrainInstance{ID: "i101", Incarnation: d.incarnation("i101"), Intent: IntentRestart, KillInMs: 5000, Crash: "exit code 1"})
	d.crash("i101")
	d.want(RolloutFailed, "svc/pod1 crashed with exit code 1")
	if r, _ := d.Record("svc"); r.Crashes != 1 {
		t.Errorf("a crash that was reported twice counts %d times, want once", r.Crashes)
	}
}

// Older clients report a crash as an ordinary exit.
func TestCanary_ShortLivesDoNotAddUpToAnObservation(t *testing.T) {
	t.Parallel()
	for _, lived := range [][]uint64{{testMinReadyMs - 1}, {testMinReadyMs, testObserveMs - 1}} {
		d := deploy(t)
		for n := 100; n <= 300; n += 100 {
			d.pass(lived...)
			finish(t, d.State, fmt.Sprint("i", n))
			d.pass(testObserveMs)
			if n < 300 {
				d.want(RolloutRunning, "")
				join(t, d.State, n+100)
			}
		}
		d.want(RolloutFailed, "svc/pod0 does not stay up")
	}
}

func TestCanary_DeliberateStopIsNoCrashAndRestartsTheObservation(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	for n := 100; n <= 400; n += 100 {
		d.pass(testMinReadyMs, testObserveMs-1)
		d.do(DrainInstance{ID: fmt.Sprint("i", n), Intent: IntentRestart})
		d.crash(fmt.Sprint("i", n))
		join(t, d.State, n+100)
	}

	d.pass(testMinReadyMs, testObserveMs-1)
	d.do(PauseInstance{ID: "i500"})
	d.pass(testObserveMs)
	d.do(ResumeInstance{ID: "i500"})

	d.pass(testMinReadyMs, testObserveMs-1)
	d.want(RolloutRunning, "")
	d.pass(1)
	d.want(RolloutRunning, "", "i1")
}

func TestCanary_ScaleDownMakesTheNextInstanceTheCanary(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	d.pass(testMinReadyMs)
	d.do(DrainInstance{ID: "i100", Intent: IntentRemove})
	finish(t, d.State, "i100")
	d.want(RolloutRunning, "", "i1")

	finish(t, d.State, "i1")
	join(t, d.State, 101)
	d.pass(testMinReadyMs, testObserveMs-1)
	d.want(RolloutRunning, "")
	d.pass(1)
	d.want(RolloutRunning, "", "i2")
}

func TestCanary_ReplacementThatIsNeverReadyIsNamed(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	finish(t, d.State, "i100")
	d.do(RegisterInstance{ID: "i200", Session: "s200", Service: "svc", Name: "pod0", TTLMs: 10_000})
	reportHealth(t, d.State, "i200", "status 500")

	p, _ := d.Rollout(d.rollout)
	if why := fmt.Sprint(d.WhyRollout(p)); !strings.Contains(why, "svc/pod0 fails its ready check") || strings.Contains(why, "has not started") {
		t.Errorf("why says %s, want that the replacement fails its ready check", why)
	}
	d.pass(3000)
	d.want(RolloutFailed, "svc/pod0 has started, but did not become ready in time (status 500)")
}

func (d *deployment) startAnother(rules RolloutRules) {
	rules.Services, rules.Intent = []string{"svc"}, RolloutRestart
	d.rollout = must(d.t, d.State, started(rules)).Rollout.ID
}

func TestCrash_NextRolloutBeginsWithTheCrashingInstance(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	d.crash("i100")
	join(t, d.State, 200)
	d.pass(testMinReadyMs)

	d.startAnother(RolloutRules{})
	d.want(RolloutRunning, "", "i200")
}

func TestCanary_OnlyInstanceIsObservedAndMustRun(t *testing.T) {
	t.Parallel()
	d := deployment{State: fleet(t, PutService{}, 1), t: t}
	d.startAnother(RolloutRules{Canary: 1, ObserveMs: testObserveMs, PauseAfter: true})
	finish(t, d.State, "i0")
	join(t, d.State, 100)
	d.want(RolloutRunning, "")
	d.pass(testObserveMs)
	d.want(RolloutPaused, "canary")
	d.do(ResumeRollout{ID: d.rollout})
	d.want(RolloutSucceeded, "")

	d.crash("i100")
	d.startAnother(RolloutRules{})
	d.want(RolloutRunning, "")
	d.pass(RestartWaitDefaultMs)
	d.want(RolloutFailed, "svc has 0 of 1 instance")
}

func TestCrashLoop_NeedsInstancesThatDieOneAfterAnother(t *testing.T) {
	t.Parallel()
	thrice := func(event func(s *State, i int)) func(*State) {
		return func(s *State) {
			for i := range 3 {
				tick(t, s, 15_000)
				event(s, i)
			}
		}
	}
	for _, c := range []struct {
		name    string
		isLoop  bool
		happens func(*State)
	}{
		{"a supervisor starts the same name again", true, thrice(func(s *State, i int) { join(t, s, 100*(i+1)) })},
		{"each start has a new name", true, thrice(func(s *State, i int) {
			join(t, s, 10+i)
			lose(t, s, fmt.Sprint("i", 10+i))
		})},
		{"each is lost only after its replacement has started", true, func(s *State) {
			join(t, s, 10)
			thrice(func(s *State, i int) {
				join(t, s, 11+i)
				tick(t, s, 8000)
				session, _ := s.Session(fmt.Sprint("si", 10+i))
				must(t, s, ExpireSession{ID: session.ID, Generation: session.Generation})
			})(s)
		}},
		{"each reports its crash", true, thrice(func(s *State, i int) {
			v := join(t, s, 10+i)
			must(t, s, FinishInstance{ID: v.ID, Incarnation: v.Incarnation, Left: true, Crash: "exit code 2"})
		})},
		{"a cron job ends well", false, thrice(func(s *State, i int) {
			v := join(t, s, 10+i)
			must(t, s, FinishInstance{ID: v.ID, Incarnation: v.Incarnation, Left: true, Crash: "exit code 0 (if that is on purpose, give quiesce run the flag --recycles)"})
		})},
		{"three young instances are killed together", false, func(s *State) {
			young := []Instance{join(t, s, 10), join(t, s, 11), join(t, s, 12)}
			tick(t, s, 2000)
			for _, v := range young {
				must(t, s, FinishInstance{ID: v.ID, Incarnation: v.Incarnation, Left: true, Crash: "signal 9"})
			}
		}},
		{"three young instances are lost together", false, func(s *State) {
			young := []Instance{join(t, s, 10), join(t, s, 11), join(t, s, 12)}
			tick(t, s, 10_000)
			for _, v := range young {
				session, _ := s.Session(v.Session)
				must(t, s, ExpireSession{ID: session.ID, Generation: session.Generation})
			}
		}},
		{"each exits during an outage of the cluster", false, thrice(func(s *State, i int) {
			join(t, s, 10+i)
			apply(t, s, s.Term()|1+2, Entry{Now: s.Now() + 1000, Ops: []Op{{Command: TermStart{Node: "n1"}}}})
			lose(t, s, fmt.Sprint("i", 10+i))
		})},
		{"a machine with three instances is restarted", false, thrice(func(s *State, i int) { join(t, s, 100+i) })},
		{"three deploys kill an instance during its drain", false, thrice(func(s *State, i int) {
			must(t, s, DrainInstance{ID: fmt.Sprint("i", 100*i), Intent: IntentRestart, KillInMs: 5000})
			join(t, s, 100*(i+1))
		})},
		{"the service is scaled down", false, thrice(func(s *State, i int) { finish(t, s, fmt.Sprint("i", i)) })},
		{"one process is cut off three times", false, thrice(func(s *State, i int) {
			lost, back := fmt.Sprint("i", 100*i), fmt.Sprint("i", 100*(i+1))
			lose(t, s, lost)
			must(t, s, RegisterInstance{ID: back, Session: "s" + back, Service: "svc", Name: "pod0", TTLMs: 10_000, Continues: lost, KeepsStart: true})
		})},
	} {
		s := fleet(t, PutService{MaxUnavailable: 1}, 3)
		c.happens(s)
		if why, got := s.CrashLoop("svc", s.Now()); got != c.isLoop {
			t.Errorf("%s: got the loop %+v, want one: %t", c.name, why, c.isLoop)
		}
		if why, got := s.CrashLoop("svc", s.Now()+instanceKeepMs); got {
			t.Errorf("%s: after the others have served for ten minutes, got %+v, want no loop", c.name, why)
		}
	}
}

func TestCrashLoop_EndsOnlyWhenAnInstanceHasLivedOrAPersonHasActed(t *testing.T) {
	t.Parallel()
	crash := func(s *State, i int, afterMs uint64) {
		v := join(t, s, i)
		tick(t, s, afterMs)
		must(t, s, FinishInstance{ID: v.ID, Incarnation: v.Incarnation, Left: true, Crash: "exit code 2"})
	}
	pass := func(s *State, ms uint64) { // as the leader does
		for _, command := range s.UnnotedCrashLoops(s.Now()) {
			must(t, s, command)
		}
		tick(t, s, ms)
	}

	for _, c := range []struct {
		name    string
		isLoop  bool
		happens func(*State)
	}{
		{"the supervisor gives up", true, func(*State) {}},
		{"Kubernetes tries every five minutes", true, func(s *State) {
			for i := range 4 {
				crash(s, 20+i, 1000)
				pass(s, 300_000)
			}
		}},
		{"an instance has only just started", true, func(s *State) { join(t, s, 20); pass(s, 59_000) }},
		{"an instance has lived", false, func(s *State) { join(t, s, 20); pass(s, 60_000) }},
		{"a job has ended in order", false, func(s *State) { join(t, s, 20); finish(t, s, "i20") }},
		{"a mended instance is stopped", false, func(s *State) {
			join(t, s, 20)
			must(t, s, DrainInstance{ID: "i20", Intent: IntentRestart})
			finish(t, s, "i20")
		}},
		{"another worker recycles", true, func(s *State) {
			join(t, s, 30)
			pass(s, 1000)
			crash(s, 20, 1000)
			finish(t, s, "i30")
			join(t, s, 131)
			pass(s, 1000)
			finish(t, s, "i131")
		}},
		{"a job is mended after a success between its deaths", false, func(s *State) {
			join(t, s, 30)
			pass(s, 1000)
			crash(s, 20, 1000)
			finish(t, s, "i30")
			pass(s, instanceKeepMs-30_000)
			join(t, s, 31)
			finish(t, s, "i31")
		}},
		{"the service is shut down", false, func(s *State) {
			must(t, s, started(RolloutRules{Services: []string{"svc"}, Intent: RolloutShutdown, AllowZero: true}))
		}},
		{"the service is removed", false, func(s *State) { must(t, s, DeleteService{Name: "svc"}) }},
	} {
		s := fleet(t, PutService{}, 0)
		for i := range 3 {
			crash(s, 10+i, 1000)
		}
		pass(s, 6*instanceKeepMs)

		c.happens(s)
		if why, got := s.CrashLoop("svc", s.Now()); got != c.isLoop {
			t.Errorf("%s: got the loop %+v, want one: %t", c.name, why, c.isLoop)
		}
		pass(s, 1)
		if r, _ := s.Record("svc"); (r.CrashLoop != nil) != c.isLoop {
			t.Errorf("%s: the state has the loop %+v, want one: %t", c.name, r.CrashLoop, c.isLoop)
		}
	}
}

func TestCrashLoop_OfWhatMayBeAToolNamesBothWaysOutAndEndsAfterADay(t *testing.T) {
	t.Parallel()
	for _, replicas := range []uint32{0, 1} {
		s := fleet(t, PutService{Replicas: replicas}, 0)
		for i := range 3 {
			id := fmt.Sprint("run", i)
			must(t, s, RegisterInstance{ID: id, Session: id, Service: "svc", Name: id, TTLMs: 10_000})
			tick(t, s, 15_000)
			must(t, s, ExpireSession{ID: id, Generation: 1})
		}
		for _, command := range s.UnnotedCrashLoops(s.Now()) {
			must(t, s, command)
		}

		why, isLoop := s.CrashLoop("svc", s.Now())
		if !isLoop || !strings.Contains(why.Next, "Leave") || !strings.HasSuffix(why.Next, "quiesce service rm svc") {
			t.Errorf("got the advice %q, want Leave and service rm", why.Next)
		}
		if _, isLoop = s.CrashLoop("svc", s.Now()+toolLoopLastsMs); isLoop != (replicas > 0) {
			t.Errorf("with %d declared instances, the loop lasts for a day: %t", replicas, isLoop)
		}
	}
}
