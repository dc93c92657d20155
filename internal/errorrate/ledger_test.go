package errorrate

import (
	"slices"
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
	return f.log.Must(f, command).Rollout.ID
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

// serve lets each instance report every second twice, and returns whether one was found to be worse.
func (f *fleet) serve(seconds int) (isWorse bool) {
	for range seconds {
		f.log.Advance(time.Second)
		f.second++
		for id, failed := range f.failed {
			report := api.RequestsBySecond{Last: f.second, CountsBySecond: api.CountsBySecond{Requests: []uint32{10}, Errors: []uint32{failed}}}
			for _, v := range slices.Repeat([]fsm.Instance{f.instance(id)}, 2) {
				now := f.log.Now()
				f.log.View(func(s *fsm.State) { isWorse = f.ledger.Note(s, now, v, report).IsWorse || isWorse })
			}
		}
	}
	return isWorse
}

func TestLedger_CountsEachSecondOfAStepOnce(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	f.serve(30)
	rollout := f.roll("a-1", "a-2", 0)

	f.serve(3)
	if _, isJudged := f.ledger.Figures(rollout, "web"); isJudged {
		t.Error("three seconds count as judged")
	}
	f.serve(7)
	if got, isJudged := f.ledger.Figures(rollout, "web"); !isJudged || got.New != (Count{100, 0}) || got.Former != (Count{200, 0}) {
		t.Errorf("the figures are %+v, want 100 new and 200 former requests", got)
	}
}

func TestLedger_ExcusesTheErrorsOfAHostButNotThoseOfAFailedRelease(t *testing.T) {
	f := newFleet(t, "a", "b", "c")
	f.failed["a-1"] = 5
	f.serve(30)
	if f.roll("a-1", "a-2", 5); f.serve(30) {
		t.Error("an instance is worse although its host has failed as many requests before")
	}

	for _, names := range [][]string{{"a"}, {"a", "b", "c"}} {
		f := newFleet(t, names...)
		f.serve(30)
		for _, ids := range [][2]string{{"a-1", "a-2"}, {"a-2", "a-3"}} {
			rollout := f.roll(ids[0], ids[1], 5)
			if !f.serve(9) {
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
	isWorse := f.serve(20)
	f.makeReady("a-2")
	if f.failed["a-2"] = 0; isWorse || f.serve(10) {
		t.Fatal("an instance is worse for its errors before it was ready")
	}

	f.failed["a-2"] = 10
	if !f.serve(8) {
		t.Fatal("an instance that fails everything is not worse")
	}
	f.log.Must(t, fsm.CancelRollout{ID: first, Failed: true, ForErrors: true, Reason: "it is worse"})

	f.failed["a-2"] = 0
	f.serve(2)
	retry := f.begin("v2", 1)
	if f.serve(10) {
		t.Error("a retry fails for the errors before it")
	}
	if f.failed["a-2"] = 10; !f.serve(8) {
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
	if f.serve(20) {
		t.Error("an instance is worse than one that answers only probes")
	}

	f = newFleet(t, "a", "b", "c")
	f.log.Must(t, fsm.PutService{Name: "web", Replicas: 1, MaxUnavailable: 1, MinReadyMs: new(uint64(0))})
	f.serve(30)
	f.roll("a-1", "a-2", 10)
	if f.failed["b-1"], f.failed["c-1"] = 10, 10; f.serve(20) {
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
	if f.failed["a-2"] = 4; f.serve(30) {
		t.Error("an instance is worse for the errors that a stopped one has had")
	}
}
