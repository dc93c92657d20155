package simulation

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
)

var (
	histories = flag.Uint64("histories", 2000, "the number of histories to play")
	firstSeed = flag.Uint64("seed", 0, "the seed of the first history")
)

// The properties of doc.go.
const (
	goodSucceeds  = "good"
	badIsConfined = "bad"
	rollbackWorks = "rollback"
	budgetHolds   = "budget"
)

func TestRollouts_CanBeRetriedAndRolledBack(t *testing.T) {
	t.Parallel()
	const linesShown = 45
	for property, seeds := range violations(fsm.Level, *firstSeed, *histories) {
		history := play(seeds[0], fsm.Level).history
		if len(history) > linesShown && *histories > 1 {
			history = slices.Replace(history, 1, len(history)-linesShown+1, "…")
		}
		t.Errorf("%d histories violate the property %q, such as %v. With -seed %d:\n%s",
			len(seeds), property, seeds[:min(len(seeds), 8)], seeds[0], strings.Join(history, "\n"))
	}
}

// At level 7, the state machine does what 2d8b1220 did. So this shows that the simulation can find faults.
func TestRollouts_OfLevel7ViolateTheFirstThreeProperties(t *testing.T) {
	t.Parallel()
	const played = 300
	found := violations(7, 0, played)
	for _, property := range []string{goodSucceeds, badIsConfined, rollbackWorks} {
		t.Logf("%d of %d histories violate the property %q", len(found[property]), played, property)
		if len(found[property]) == 0 {
			t.Errorf("got no violation of the property %q, want some", property)
		}
	}
}

// violations returns the seeds that violate each property, the shortest history first.
func violations(level int, first, count uint64) map[string][]uint64 {
	found, length := map[string][]uint64{}, map[uint64]int{}
	for seed := first; seed < first+count; seed++ {
		if w := play(seed, level); w.violated != "" {
			found[w.violated] = append(found[w.violated], seed)
			length[seed] = len(w.history)
		}
	}

	for _, seeds := range found {
		slices.SortFunc(seeds, func(a, b uint64) int { return length[a] - length[b] })
	}
	return found
}

func (w *world) checkOutcome(p fsm.Rollout) {
	property := goodSucceeds
	if w.attempt.undoes != nil {
		property = rollbackWorks
	}

	switch {
	case !w.installed.isGood():
		waitsForBudget := p.State == fsm.RolloutCancelled && w.attempt.hadNoRoom
		if p.State != fsm.RolloutFailed && !waitsForBudget {
			w.violate(badIsConfined, "the rollout of a bad release has not failed")
		}
	case p.State != fsm.RolloutSucceeded:
		w.violate(property, "the rollout of a good release has not succeeded")
	default:
		for _, old := range w.sessions {
			// Nobody can stop an instance that is cut off. If another has taken its place, the rollout must name it.
			if !old.ended && old.number <= w.attempt.lastOld && !slices.Contains(p.Unreached(), service+"/"+old.name) {
				w.violate(property, "%s is still running", old)
			}
		}
	}
}

// checkDrain is called when a drain that a rollout has asked for is granted.
func (w *world) checkDrain(p *process) {
	w.log("the rollout stops %s", p)
	if p.row.From != fsm.InstanceReady || p.row.Failing != "" || p.ended {
		return
	}

	w.checkBudget()
	if p.release != w.installed && !w.installed.isGood() && p.slot.takenBy != w.installed {
		w.checkSpread(p)
	}

	// A new process is restarted only if it has the name of a lost one, and might be that one.
	if p.number > w.attempt.lastOld {
		return
	}
	for _, bad := range w.sessions {
		row, _ := w.state.Instance(bad.id)
		if bad.release == w.attempt.undoes && p.release != bad.release && !bad.faulty && row.State.Live() && row.Ticket == 0 {
			w.violate(rollbackWorks, "a healthy instance is stopped before %s", bad)
		}
	}
}

// checkBudget counts the processes that have really served for min-ready. The death of such a process shows only when its lease ends.
func (w *world) checkBudget() {
	serving := 0
	for _, p := range w.sessions {
		row, _ := w.state.Instance(p.id)
		hasLasted := w.now >= p.readyAt+minReady && (!p.faulty || p.faultAt >= p.readyAt+minReady)
		if hasLasted && row.Failing == "" && (row.State == fsm.InstanceReady || row.State == fsm.InstanceQueued) {
			serving++
		}
	}

	// Without a declared size, the budget counts an instance only once it has been available together with the others.
	size := min(w.size(), w.state.Occupancy(service).Expected)
	if serving < w.required(size) {
		w.violate(budgetHolds, "%d of %d instances serve, and the budget requires %d", serving, size, w.required(size))
	}
}

func (w *world) checkSpread(p *process) {
	p.slot.takenBy = w.installed
	w.installed.spread++

	// Without a canary or a wave, the first wave is what the budget allows, and each scale-up adds to that.
	size := len(w.slots)
	allowed := size - w.required(min(w.size(), w.state.Occupancy(service).Expected))
	if w.hasCanary() {
		allowed = int(w.rules.Canary) + (size*int(w.rules.CanaryPercent)+99)/100
	} else if w.rules.Wave > 0 {
		allowed = int(w.rules.Wave)
	}

	if w.installed.spread > allowed {
		w.violate(badIsConfined, "rollouts have put %s on %d instances, and %d are allowed", w.installed.name, w.installed.spread, allowed)
	}
}
