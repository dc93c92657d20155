package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
)

var earlierLevel = flag.Int("against", 0, "compare each history with what the rules of this level make of it")

// outcome is what came of one deployment. Each number is better if it is lower.
type outcome struct {
	releases string // two outcomes can be compared if this is the same; empty if the history had ended

	goodFailed, outdated int // unsuccessful rollouts of a good release, and the processes that it has not reached
	badPassed, spread    int // successful rollouts of a bad release, and the healthy instances that were stopped for it
	stalled              int // rollouts that have outlasted the operator's patience
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

func (w *world) noteOutcome(p fsm.Rollout, cancels bool, retries int) {
	o := &w.outcomes[len(w.outcomes)-1]
	for _, f := range w.fleets {
		o.releases += fmt.Sprint(f.installed.name, f.installed.does, f.installed.after, cancels)
	}

	switch bad := w.bad(); {
	case bad != nil:
		o.badPassed, o.spread = count(p.State == fsm.RolloutSucceeded && !bad.installed.slips), bad.installed.spread
	case !cancels && w.violated == "":
		o.goodFailed = retries + count(p.State != fsm.RolloutSucceeded)
		for _, f := range w.fleets {
			o.outdated += f.outdated() * count(p.State != fsm.RolloutSucceeded)
		}
	}
	o.stalled = count(!cancels && p.State == fsm.RolloutCancelled)
}

// outdated returns how many processes run another release than the installed one, although no operator has spared them.
func (f *fleet) outdated() (n int) {
	for _, p := range f.sessions {
		isOther := p.release != f.installed && (!f.namesReleases || f.isOutdated(p))
		n += count(!p.ended && isOther && p.sparedBy == 0)
	}
	return n
}

func TestRollouts_ComparedWithAnEarlierLevel(t *testing.T) {
	if *earlierLevel == 0 {
		t.Skip("needs -against")
	}

	seeds := map[string][]uint64{}
	var violations, earlierViolations int
	for seed := *firstSeed; seed < *firstSeed+*histories; seed++ {
		now, was := play(seed, variant{level: *level, hasPast: *hasPast}), play(seed, variant{level: *earlierLevel, hasPast: *hasPast})
		violations += count(now.violated != "")
		earlierViolations += count(was.violated != "")
		for _, difference := range now.differences(was) {
			seeds[difference] = append(seeds[difference], seed)
		}
	}

	t.Logf("%d histories have a violation at level %d, and %d at level %d", violations, *level, earlierViolations, *earlierLevel)
	for _, difference := range slices.Sorted(maps.Keys(seeds)) {
		all := seeds[difference]
		t.Logf("%s: %d histories, such as %v", difference, len(all), all[:min(len(all), 8)])
	}

	if violations > earlierViolations {
		t.Error("got more violations than the earlier level has")
	}
	for _, falseSuccess := range []string{"violates " + badFails, "violates " + noneIsMissing} {
		if all := seeds[falseSuccess+", worse"]; len(all) > 0 {
			t.Errorf("got a false success that the earlier level does not have: %s with the seeds %v", falseSuccess, all)
		}
	}
}

// differences returns in what a history is better or worse than it was.
func (w *world) differences(was *world) []string {
	found := map[string]bool{}
	note := func(what string, now, before int) {
		if now != before {
			found[what+[]string{", better", ", worse"}[count(now > before)]] = true
		}
	}

	if w.violated != "" && was.violated != "" && w.violated != was.violated {
		found["violates "+w.violated+" instead of "+was.violated] = true
	}
	note("violates "+cmp.Or(w.violated, was.violated), count(w.violated != ""), count(was.violated != ""))

	for i, o := range w.outcomes[:min(len(w.outcomes), len(was.outcomes))] {
		before := was.outcomes[i]
		if o.releases != before.releases {
			break
		}
		note("a good release fails", o.goodFailed, before.goodFailed)
		note("a good release misses instances", o.outdated, before.outdated)
		note("a bad release succeeds", o.badPassed, before.badPassed)
		note("a bad release spreads", o.spread, before.spread)
		note("a rollout stalls", o.stalled, before.stalled)
	}
	return slices.Collect(maps.Keys(found))
}
