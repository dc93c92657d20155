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
		f.start(name+"-1", name, 0)
	}
	return f
}

func (f *fleet) instance(id string) (v fsm.Instance) {
	f.log.View(func(s *fsm.State) { v, _ = s.Instance(id) })
	return v
}

func (f *fleet) start(id, name string, failed uint32) {
	f.log.Must(f, fsm.RegisterInstance{ID: id, Session: id, Service: "web", Name: name, TTLMs: fsm.SessionTTLMaxMs})
	f.log.Must(f, fsm.SetInstanceReady{ID: id, Incarnation: f.instance(id).Incarnation})
	f.failed[id] = failed
}

// roll starts a rollout that observes its canary, and replaces that instance.
func (f *fleet) roll(formerID, id string, failed uint32) (rollout uint64) {
	command := fsm.RolloutOf(fsm.RolloutRules{Intent: fsm.RolloutRestart, Services: []string{"web"}, Canary: 1, ObserveMs: 600_000})
	command.Start, command.JudgeErrors = true, true
	rollout = f.log.Must(f, command).Rollout.ID

	former := f.instance(formerID)
	f.log.Must(f, fsm.FinishInstance{ID: formerID, Incarnation: former.Incarnation, Left: true})
	delete(f.failed, formerID)
	f.start(id, former.Name, failed)
	return rollout
}

// serve lets each instance report every second twice, and returns whether one was found to be worse.
func (f *fleet) serve(seconds int) (isWorse bool) {
	for range seconds {
		f.log.Advance(time.Second)
		f.second++
		for id, failed := range f.failed {
			report := api.RequestsBySecond{Last: f.second, Requests: []uint32{10}, Errors: []uint32{failed}}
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
