package fsm

import (
	"slices"
	"strings"
	"testing"
)

func reportHealth(t *testing.T, s *State, id, failing string) {
	t.Helper()
	v, _ := s.Instance(id)
	must(t, s, ReportHealth{ID: id, Incarnation: v.Incarnation, Failing: failing})
}

func startCanary(t *testing.T, s *State, haltAfter uint32) uint64 {
	t.Helper()
	id := must(t, s, RolloutOf(RolloutRules{Services: []string{"svc"}, Intent: RolloutRestart, Canary: 1, ObserveMs: 1000, HaltAfter: haltAfter})).Rollout.ID
	must(t, s, StartRollout{ID: id})
	return id
}

func TestHealth_FailingInstanceUsesTheBudgetUntilItHasPassedForMinReady(t *testing.T) {
	t.Parallel()
	settle := uint64(100)
	s := fleet(t, PutService{MaxUnavailable: 1, MinReadyMs: &settle}, 3)
	tick(t, s, settle)
	reportHealth(t, s, "i0", "answered 500")
	must(t, s, DrainInstance{ID: "i1", Intent: IntentRestart})
	tick(t, s, settle)
	if v, _ := s.Instance("i0"); !strings.Contains(s.WhyInstance(v).Text, "answered 500") {
		t.Errorf("why says %+v", s.WhyInstance(v))
	}
	reportHealth(t, s, "i0", "")
	tick(t, s, settle-1)
	if o := s.Occupancy("svc"); o.Available != 2 || o.Queued != 1 {
		t.Fatalf("before min_ready_ms: %+v", o)
	}
	tick(t, s, 1)
	if got := stateOf(s, "i1"); got != InstanceDraining {
		t.Errorf("after min_ready_ms the other one is %s", got)
	}
}

func TestHealth_FailingInstanceMayRestartWithoutRoom(t *testing.T) {
	t.Parallel()
	s := fleet(t, PutService{MaxUnavailable: 1}, 3)
	reportHealth(t, s, "i1", "down")
	reportHealth(t, s, "i2", "down")
	must(t, s, DrainInstance{ID: "i0", Intent: IntentRestart})
	must(t, s, DrainInstance{ID: "i2", Intent: IntentRestart})
	if got := draining(s); !slices.Equal(got, []string{"i2"}) {
		t.Errorf("%v drain", got)
	}
}

func TestHealth_FailingInstanceStopsARolloutAndIsFirstInTheNext(t *testing.T) {
	t.Parallel()
	for name, id := range map[string]string{"the canary": "i100", "one more": "i7"} {
		s := fleet(t, PutService{MaxUnavailable: 2}, 3)
		rollout := startCanary(t, s, 1)
		finish(t, s, "i0")
		join(t, s, 100)
		join(t, s, 7)
		reportHealth(t, s, id, "answered 500")
		tick(t, s, 1000)
		if p, _ := s.Rollout(rollout); p.State != RolloutFailed || !strings.Contains(p.Why, "fails its ready check") || len(draining(s)) > 0 {
			t.Fatalf("%s: the rollout is %s (%s), and %v drain", name, p.State, p.Why, draining(s))
		}
		startCanary(t, s, 1)
		if got := draining(s); !slices.Equal(got, []string{id}) {
			t.Errorf("%s: the next rollout begins with %v", name, got)
		}
	}
}

func TestHealth_InstanceThatFailsOftenCountsOnce(t *testing.T) {
	t.Parallel()
	s := fleet(t, PutService{MaxUnavailable: 1}, 3)
	rollout := startCanary(t, s, 2)
	join(t, s, 7)
	for range 3 {
		reportHealth(t, s, "i7", "down")
		reportHealth(t, s, "i7", "")
	}
	if p, _ := s.Rollout(rollout); p.State != RolloutRunning {
		t.Errorf("the rollout is %s: %s", p.State, p.Why)
	}
}
