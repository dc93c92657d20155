package fsm

import (
	"slices"
	"strings"
	"testing"
)

const doubt = "svc/h0 failed 20 of 20 requests on GET /"

// startJudged starts a rollout that judges errors, as a cluster of some level logs it.
func (h *hosts) startJudged(level int, rules RolloutRules) {
	rules.Services, rules.Intent = []string{"svc"}, RolloutRestart
	command := started(rules)
	command.JudgeErrors, command.HoldInDoubt = true, level > levelOfFlags
	h.rollout = must(h.t, h.State, command).Rollout.ID
}

func (h *hosts) hold(doubt string) { h.do(HoldRollout{ID: h.rollout, Service: "svc", Doubt: doubt}) }

// replace starts the next process of a host, which is not available yet.
func (h *hosts) replace(host int) {
	h.exit(host)
	h.start(host)
}

func (h *hosts) condemn(level, host int) {
	verdict := CancelRollout{ID: h.rollout, Reason: doubt, Failed: true, ForErrors: true, Instance: h.current[host]}
	if level == levelOfFlags {
		verdict.Instance = ""
	}
	h.do(verdict)
}

func TestHold_KeepsFurtherInstancesFromStoppingUntilItEnds(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*hosts){
		"the leader ends it":  func(h *hosts) { h.hold("") },
		"no leader renews it": func(h *hosts) { h.pass(HoldMs - testMinReadyMs) },
	} {
		h := newHosts(t, PutService{}, 3)
		h.startJudged(Level, RolloutRules{})
		h.replace(0)
		h.hold(doubt)
		h.pass(testMinReadyMs)
		h.wantHosts(RolloutRunning, "")

		p, _ := h.Rollout(h.rollout)
		service, _ := h.Service("svc")
		for _, why := range []Why{h.WhyRollout(p), h.WhyService(service)} {
			if len(why.Children) == 0 || !strings.Contains(why.Children[0].Text, doubt) {
				t.Errorf("%s: got the explanation %+v, want the doubt as its first cause", name, why)
			}
		}

		end(h)
		h.wantHosts(RolloutRunning, "", 1)
	}
}

func TestHold_WithdrawsQueuedDrains(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 3)
	h.startJudged(Level, RolloutRules{Wave: 3})
	h.replace(0)
	h.hold(doubt)
	h.pass(testMinReadyMs)
	h.wantHosts(RolloutRunning, "")

	h.hold("")
	if got := h.restartAll(); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("got the hosts %v restarted after the hold, want the other two", got)
	}
	h.wantHosts(RolloutSucceeded, "")
}

func TestHold_DelaysTheSuccessAndTheEndOfAnObservation(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 1)
	h.startJudged(Level, RolloutRules{})
	h.replace(0)
	h.hold(doubt)
	h.pass(testMinReadyMs)
	h.wantHosts(RolloutRunning, "")
	h.hold("")
	h.wantHosts(RolloutSucceeded, "")

	h = newHosts(t, PutService{}, 2)
	h.startJudged(Level, RolloutRules{Canary: 1, ObserveMs: 1000, PauseAfter: true})
	h.restart(0)
	h.hold(doubt)
	h.pass(2000)
	h.wantHosts(RolloutRunning, "")
	h.hold("")
	h.wantHosts(RolloutPaused, whyCanaryThrough)
}

func TestRetry_OfACondemnedReleaseTakesNoFurtherGoodInstance(t *testing.T) {
	t.Parallel()
	for _, firstNamed := range []string{"v2", ""} {
		h := newHosts(t, PutService{}, 3)
		h.release = "v2"
		for _, named := range []string{firstNamed, "v2", "v2"} {
			h.startJudged(Level, RolloutRules{Release: named})
			h.wantHosts(RolloutRunning, "", 0)
			h.replace(0)
			h.hold(doubt)
			h.pass(testMinReadyMs)
			h.condemn(Level, 0)
			h.wantHosts(RolloutFailed, doubt)
			h.wantTargets(TargetFailed, TargetPending, TargetPending)
		}

		p, _ := h.Rollout(h.rollout)
		if got := h.WhyRollout(p).Next; !strings.Contains(got, "--ignore-errors") || !strings.HasSuffix(got, "quiesce rollout new --service svc --release v1 --watch") {
			t.Errorf("got the advice %q, want --ignore-errors and the rollback", got)
		}

		// Its configuration has been mended.
		h.startJudged(Level, RolloutRules{Release: "v2"})
		if got := h.restartAll(); !slices.Equal(got, []int{0, 1, 2}) {
			t.Errorf("got the hosts %v restarted, want all, and the condemned one first", got)
		}
		h.wantHosts(RolloutSucceeded, "")
	}
}

func TestRetry_LeavesTheInstancesOfItsReleaseAloneUnlessTheyWereCondemned(t *testing.T) {
	t.Parallel()
	for name, play := range map[string]func(*hosts){
		"an old log":      func(h *hosts) { h.condemn(levelOfFlags, 0); h.startJudged(levelOfFlags, RolloutRules{Release: "v2"}) },
		"a cancellation":  func(h *hosts) { h.do(CancelRollout{ID: h.rollout}); h.startJudged(Level, RolloutRules{Release: "v2"}) },
		"--ignore-errors": func(h *hosts) { h.condemn(Level, 0); h.startAnother(RolloutRules{Release: "v2"}) },
	} {
		h := newHosts(t, PutService{}, 3)
		h.release = "v2"
		h.startJudged(Level, RolloutRules{Release: "v2"})
		h.replace(0)
		play(h)
		h.pass(testMinReadyMs)
		if got := h.restartAll(); !slices.Equal(got, []int{1, 2}) {
			t.Errorf("%s: got the hosts %v restarted, want only those with the former release", name, got)
		}
	}
}

func TestFailedRollouts_HasAFailureUntilTheNextRolloutOrForADay(t *testing.T) {
	t.Parallel()
	h := newHosts(t, PutService{}, 2)
	h.startJudged(Level, RolloutRules{})
	h.replace(0)
	h.condemn(Level, 0)
	if got := h.FailedRollouts(h.Now())["svc"].ID; got != h.rollout {
		t.Errorf("got the failed rollout %d, want %d", got, h.rollout)
	}
	if got := h.FailedRollouts(h.Now() + failureLastsMs + 1); len(got) > 0 {
		t.Errorf("got %d failed rollouts after a day, want none", len(got))
	}

	h.startJudged(Level, RolloutRules{})
	if got := h.FailedRollouts(h.Now()); len(got) > 0 {
		t.Errorf("got %d failed rollouts during the next one, want none", len(got))
	}
}
