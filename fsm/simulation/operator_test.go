package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
)

const (
	instancesMax = 20
	settled      = 20 // by then, all instances of the first release are available
	patience     = 3600
)

// attempt is a rollout.
type attempt struct {
	lastOld int      // the number of the last process that has started before it
	undoes  *release // the bad release, if it is a rollback or a hotfix

	hadNoRoom bool // the budget allowed no drain when it was cancelled
}

// play returns a world after its history.
func play(seed uint64, level int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), state: fsm.New(), level: level, term: 1, now: 1}
	w.setUp()

	for i := range 1 + w.IntN(2) {
		var bad *release
		if !w.oneIn(4) {
			bad = w.badRelease(fmt.Sprint("bad", i+1))
			for range 1 + w.IntN(3) {
				w.deploy(bad, nil, w.oneIn(6))
			}
		}

		good := &release{name: fmt.Sprint("good", i+1), does: pick(w, works, works, works, recycles), after: 30 + 40*w.size()}
		if w.oneIn(8) {
			w.deploy(good, nil, true)
			bad = nil
		}
		w.deploy(good, bad, false)
	}
	return w
}

func pick[T any](w *world, choices ...T) T { return choices[w.IntN(len(choices))] }

func (w *world) setUp() {
	size := 1 + w.IntN(pick(w, 4, 6, 6, instancesMax))
	w.platform = platform{renames: w.oneIn(2), scales: w.oneIn(3), cutsOff: w.oneIn(6), restartDelay: pick(w, 2, 20)}
	w.surges = w.renames && w.oneIn(3)

	// The budget must allow an instance to stop.
	for w.budget.Name == "" || w.required(size) >= size {
		n, percent := uint32(1+w.IntN(size)), uint32(10+w.IntN(70))
		w.budget = pick(w, fsm.PutService{MaxUnavailable: 1}, fsm.PutService{MaxUnavailable: n}, fsm.PutService{MinAvailable: n},
			fsm.PutService{MaxUnavailablePercent: percent}, fsm.PutService{MinAvailablePercent: percent})
		w.budget.Name = service
	}
	if w.oneIn(3) {
		w.budget.Replicas = uint32(size)
	}

	w.rules = pick(w, fsm.RolloutRules{}, fsm.RolloutRules{Canary: 1}, fsm.RolloutRules{Canary: 2}, fsm.RolloutRules{CanaryPercent: 25})
	w.rules.Intent, w.rules.Services, w.rules.Wave = fsm.RolloutRestart, []string{service}, pick[uint32](w, 0, 0, 1, 3)
	if w.hasCanary() {
		w.rules.ObserveMs, w.rules.PauseAfter = observe*1000, true
	}

	w.apply(fsm.TermStart{Node: "n"})
	w.apply(w.budget)
	w.installed = &release{name: "first", does: pick(w, works, works, works, works, recycles, crashes, exits, dies, hangs), after: 150}
	for range size {
		w.addSlot()
		w.sessions[len(w.sessions)-1].faultAt = settled + w.IntN(150)
	}

	w.history = nil
	b, r := w.budget, w.rules
	w.log("%d instances (%d declared); max-unavailable %d or %d%%, min-available %d or %d%%; canary %d or %d%%, wave %d; %+v", size, b.Replicas,
		b.MaxUnavailable, b.MaxUnavailablePercent, b.MinAvailable, b.MinAvailablePercent, r.Canary, r.CanaryPercent, r.Wave, w.platform)
	w.pass(settled)
}

func (w *world) hasCanary() bool { return w.rules.Canary+w.rules.CanaryPercent > 0 }

// badRelease returns a release whose fault shows while a rollout watches it.
func (w *world) badRelease(name string) *release {
	faults, within := []string{crashes, exits, dies, hangs, freezes, neverReady, neverStarts}, minReady
	if w.hasCanary() {
		faults, within = append(faults, failsCheck, failsCheck), pick(w, minReady, minReady+observe)
	}
	return &release{name: name, does: pick(w, faults...), after: 1 + w.IntN(within-1)}
}

// deploy installs a release, and watches its rollout to the end.
func (w *world) deploy(r, undoes *release, cancels bool) {
	if w.violated != "" {
		return
	}
	w.pass(w.IntN(pick(w, 1, 15, 60)))

	w.installed, w.attempt = r, &attempt{lastOld: w.started, undoes: undoes}
	w.log("DEPLOY %s, which %s", r.name, r.does)
	id := w.apply(fsm.NewRollout{Rules: w.rules, Start: true, AwaitLost: true, FollowReplacements: true, JudgeNew: true}).Rollout.ID

	// A check of the whole service can pass only while the canary may replace every bad instance.
	checksAll := undoes != nil && slices.ContainsFunc(w.sessions, func(p *process) bool { return p.row.State.Live() && p.release != undoes }) && !undoes.wasCancelled

	cancelAt := w.now + patience
	if cancels {
		cancelAt = w.now + w.IntN(60)
	}

	p, _ := w.state.Rollout(id)
	for ; p.EndedAt == 0 && w.violated == ""; p, _ = w.state.Rollout(id) {
		isChecked := p.Stage == fsm.StageObserving || p.State == fsm.RolloutPaused
		switch {
		case w.now >= cancelAt:
			w.attempt.hadNoRoom = w.state.Occupancy(service).Room == 0
			w.apply(fsm.CancelRollout{ID: id, Reason: fmt.Sprint(w.state.WhyRollout(p).Children)})
		case isChecked && w.checkFails(checksAll):
			w.apply(fsm.CancelRollout{ID: id, Failed: true, Reason: "the check failed"})
		case p.State == fsm.RolloutPaused:
			w.apply(fsm.ResumeRollout{ID: id})
		default:
			w.pass(1)
		}
	}

	w.log("the rollout is %s: %s", p.State, p.Why)
	r.wasCancelled = r.wasCancelled || p.State == fsm.RolloutCancelled
	if !cancels || p.State != fsm.RolloutCancelled {
		w.checkOutcome(p)
	}
	w.attempt = nil
}

func (w *world) checkFails(checksAll bool) bool {
	return slices.ContainsFunc(w.sessions, func(p *process) bool {
		serves := !p.ended && p.row.State != fsm.InstanceDraining
		return serves && p.does == failsCheck && (checksAll || p.number > w.attempt.lastOld)
	})
}
