package errorrate

import (
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// fleet is a service whose instances report ten requests a second.
type fleet struct {
	*testing.T
	log    *solo.Log
	ledger Ledger
	failed map[string]uint32 // of each second's requests, by the ids of the live instances
	second uint64

	rollout           uint64 // the last one that has begun
	formerLacksRoutes bool
}

func newFleet(t *testing.T, names ...string) *fleet {
	f := &fleet{T: t, log: solo.NewStill("n1"), failed: map[string]uint32{}}
	f.log.Must(t, fsm.PutService{Name: "web", Replicas: uint32(len(names)), MaxUnavailable: 1, MinReadyMs: new(uint64(0))})
	for _, name := range names {
		f.register(name+"-1", name, "v1", 0)
		f.makeReady(name + "-1")
	}
	return f
}

func (f *fleet) instance(id string) (v fsm.Instance) {
	f.log.View(func(s *fsm.State) { v, _ = s.Instance(id) })
	return v
}

func (f *fleet) register(id, name, release string, failed uint32) {
	f.log.Must(f, fsm.RegisterInstance{ID: id, Session: id, Service: "web", Name: name, Release: release, TTLMs: fsm.SessionTTLMaxMs})
	f.failed[id] = failed
}

func (f *fleet) makeReady(id string) {
	f.log.Must(f, fsm.SetInstanceReady{ID: id, Incarnation: f.instance(id).Incarnation})
}

// begin starts a rollout that observes a canary of some size.
func (f *fleet) begin(release string, canary uint32) (rollout uint64) {
	command := fsm.RolloutOf(fsm.RolloutRules{Intent: fsm.RolloutRestart, Services: []string{"web"}, Release: release, Canary: canary, ObserveMs: 600_000})
	command.Start, command.JudgeErrors = true, true
	f.rollout = f.log.Must(f, command).Rollout.ID
	return f.rollout
}

// replace ends an instance, and registers one with its name.
func (f *fleet) replace(formerID, id, release string, failed uint32) {
	former := f.instance(formerID)
	f.log.Must(f, fsm.FinishInstance{ID: formerID, Incarnation: former.Incarnation, Left: true})
	delete(f.failed, formerID)
	f.register(id, former.Name, release, failed)
}

// roll begins a rollout of v2, and replaces its canary.
func (f *fleet) roll(formerID, id string, failed uint32) (rollout uint64) {
	rollout = f.begin("", 1)
	f.replace(formerID, id, "v2", failed)
	f.makeReady(id)
	return rollout
}

// serve lets each instance report every second twice, holds the rollout as the leader would, and returns whether one was found to be worse.
func (f *fleet) serve(seconds int) (isWorse bool) {
	for range seconds {
		f.log.Advance(time.Second)
		f.second++
		for id, failed := range f.failed {
			counts := api.CountsBySecond{Requests: []uint32{10}, Errors: []uint32{failed}}
			report := &api.RequestsBySecond{Last: f.second, CountsBySecond: counts}
			if !strings.HasSuffix(id, "-1") || !f.formerLacksRoutes {
				report.Routes = []api.RouteCounts{{Name: "GET /", CountsBySecond: counts}}
			}

			for range 2 {
				var found Finding
				v, now := f.instance(id), f.log.Now()
				f.log.View(func(s *fsm.State) { found = f.ledger.Note(s, now, v, report) })
				isWorse = isWorse || found.Action == Fail
				if doubt, acts := map[Action]string{Hold: "it looks worse", Release: ""}[found.Action]; acts {
					f.log.Must(f, fsm.HoldRollout{ID: found.Rollout, Service: "web", Doubt: doubt})
				}
			}
		}
	}
	return isWorse
}

func (f *fleet) isHeld() (isHeld bool) {
	f.log.View(func(s *fsm.State) {
		p, _ := s.Rollout(f.rollout)
		isHeld = p.Steps[0].Progress.HeldUntil != 0
	})
	return isHeld
}

func TestLedger_HoldsARolloutForAsLongAsItsDoubtLasts(t *testing.T) {
	for _, formerLacksRoutes := range []bool{false, true} {
		f := newFleet(t, "a", "b", "c")
		f.formerLacksRoutes = formerLacksRoutes
		f.serve(30)
		f.roll("a-1", "a-2", 10)
		for second := range 28 {
			if isWorse := f.serve(1); isWorse || (second > 2 && !f.isHeld()) {
				t.Fatalf("after %d s of errors, worse is %t and held is %t, want only a hold", second+1, isWorse, f.isHeld())
			}
		}

		f.failed["a-2"] = 0
		if isWorse := f.serve(18); isWorse || f.isHeld() {
			t.Errorf("after the recovery, worse is %t and held is %t, want neither", isWorse, f.isHeld())
		}
	}
}

func TestLedger_OfANewLeaderKeepsTheHoldOfTheFormerOne(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	f.serve(30)
	f.roll("a-1", "a-2", 10)
	f.serve(5)

	f.ledger = Ledger{}
	for second := range 30 {
		if f.serve(1); !f.isHeld() {
			t.Fatalf("the hold has ended %d s after the change of leader", second+1)
		}
	}
	if !f.serve(10) {
		t.Error("the new leader does not find the instance worse")
	}
}

func TestStep_EndsAHoldAfterAMinuteWithoutAVerdict(t *testing.T) {
	var s step
	for second := uint64(100); second < 170; second++ {
		want := map[bool]Action{true: Hold, false: Release}[second < 160]
		if got := s.decide(1000*second, Verdict{IsInDoubt: true}, fsm.Trial{HeldUntil: 1}); got != want {
			t.Fatalf("after %d s, the action is %d, want %d", second-100, got, want)
		}
	}
}

func TestLedger_CountsRequestsThatHangForAnOutage(t *testing.T) {
	f := newFleet(t, "a")
	v := f.instance("a-1")
	for second := range uint64(80) {
		f.log.Advance(time.Second)
		report := &api.RequestsBySecond{Last: second + 1, CountsBySecond: api.CountsBySecond{Requests: []uint32{1}, Errors: []uint32{0}}, Hung: []uint32{9}}
		now := f.log.Now()
		f.log.View(func(s *fsm.State) { f.ledger.Note(s, now, v, report) })
	}
	if got := f.ledger.Outage("web", f.log.Now()); got == nil || *got != (api.RequestCount{Requests: 800, Errors: 720}) {
		t.Errorf("the outage is %+v, want 720 of 800 requests", got)
	}
}

func TestLedger_CountsEachSecondOfAStepOnce(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	f.serve(30)
	rollout := f.roll("a-1", "a-2", 0)

	f.serve(10)
	if got, isJudged := f.ledger.Figures(rollout, "web"); !isJudged || got.New != (Count{100, 0}) || got.Former != (Count{200, 0}) {
		t.Errorf("the figures are %+v, want 100 new and 200 former requests", got)
	}
}

func TestLedger_ExcusesTheErrorsOfAHostButNotThoseOfAFailedRelease(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	f.failed["a-1"] = 5
	f.serve(30)
	if f.roll("a-1", "a-2", 5); f.serve(60) {
		t.Error("an instance is worse although its host has failed as many requests before")
	}

	for _, names := range [][]string{{"a"}, {"a", "b", "c"}} {
		f := newFleet(t, names...)
		f.serve(30)
		for _, ids := range [][2]string{{"a-1", "a-2"}, {"a-2", "a-3"}} {
			rollout := f.roll(ids[0], ids[1], 5)
			if !f.serve(36) {
				t.Fatalf("among %v, %s is not worse", names, ids[1])
			}
			f.log.Must(t, fsm.CancelRollout{ID: rollout, Failed: true, ForErrors: true, Reason: "it is worse"})
		}
	}
}

func TestLedger_JudgesOnlyWhatAnInstanceAnswersWhileItServesInThisRollout(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	f.serve(30)
	first := f.begin("v2", 1)
	f.replace("a-1", "a-2", "v2", 10)
	isWorse := f.serve(60)
	f.makeReady("a-2")
	if f.failed["a-2"] = 0; isWorse || f.serve(40) {
		t.Fatal("an instance is worse for its errors before it was ready")
	}

	f.failed["a-2"] = 10
	if !f.serve(36) {
		t.Fatal("an instance that fails everything is not worse")
	}
	f.log.Must(t, fsm.CancelRollout{ID: first, Failed: true, ForErrors: true, Reason: "it is worse"})

	f.failed["a-2"] = 0
	f.serve(2)
	retry := f.begin("v2", 1)
	if f.serve(40) {
		t.Error("a retry fails for the errors before it")
	}
	if f.failed["a-2"] = 10; !f.serve(36) {
		t.Error("a retry does not judge the instance that has its release already")
	}
	f.log.Must(t, fsm.CancelRollout{ID: retry})

	f.failed["a-2"], f.failed["b-1"] = 0, 10
	f.log.Must(t, fsm.PutService{Name: "web", Replicas: 3, MaxUnavailable: 1, Freeze: fsm.SwitchOn})
	if f.begin("v1", 1); f.serve(60) {
		t.Error("a rollback fails for an instance that has had the former release all along")
	}
}

func TestLedger_ComparesOnlyWithInstancesThatGetTraffic(t *testing.T) {
	f := newFleet(t, "a", "b")
	f.serve(30)
	f.roll("a-1", "a-2", 10)
	f.log.Must(t, fsm.PauseInstance{ID: "b-1", Force: true})
	if f.serve(60) {
		t.Error("an instance is worse than one that answers only probes")
	}

	f = newFleet(t, "a", "b", "c")
	f.log.Must(t, fsm.PutService{Name: "web", Replicas: 1, MaxUnavailable: 1, MinReadyMs: new(uint64(0))})
	f.serve(30)
	f.roll("a-1", "a-2", 10)
	if f.failed["b-1"], f.failed["c-1"] = 10, 10; f.serve(60) {
		t.Error("with a declared size that is out of date, an instance is worse although all fail")
	}
}

func TestLedger_ExcusesTheErrorsOfAClientThatComesFromAStoppedInstance(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	f.failed["b-1"] = 4
	f.serve(30)
	f.roll("a-1", "a-2", 0)
	f.serve(10)

	f.log.Must(t, fsm.FinishInstance{ID: "b-1", Incarnation: f.instance("b-1").Incarnation, Left: true})
	delete(f.failed, "b-1")
	if f.failed["a-2"] = 4; f.serve(60) {
		t.Error("an instance is worse for the errors that a stopped one has had")
	}
}

func TestLedger_JudgesInTheFirstSecondOfACluster(t *testing.T) {
	t.Parallel()
	if got := new(Ledger).judge(0, &step{}, "new", fsm.Trial{IsNew: true}); got != (Verdict{}) {
		t.Errorf("got %+v without any request, want no verdict", got)
	}
}
