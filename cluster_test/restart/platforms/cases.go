package platforms

import (
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	leaseTTL          = 10 * time.Second // the default of quiesce run
	outage            = 25 * time.Second
	exitRolloutFailed = 77
)

// trial is one case.
type trial struct {
	name string
	play func(*world)
	bad  bool // the release fails requests by itself
}

var cases = []trial{
	{name: "a rollout", play: func(w *world) { w.rollOut("2") }},
	{name: "a second rollout", play: func(w *world) { w.rollOut("3") }},
	{name: "a reload", play: withoutRestart(reload)},
	{name: "a cut that heals", play: withoutRestart(cutAndHeal)},
	{name: "all nodes down and back", play: withoutRestart(nodesDownAndBack)},
	{name: "an older backup restored", play: withoutRestart(restoreOlderBackup)},
	{name: "a release that turns bad stops at its canary, and is rolled back", play: badRelease, bad: true},
}

func (w *world) rollOut(release string) {
	before := w.newest()
	w.write("release", release)
	w.sh(w.recipes.rollout)
	w.awaitAvailable(before)
	w.awaitRelease(release, replicas)
}

// withoutRestart adds to a case that the same processes must run afterwards.
func withoutRestart(play func(*world)) func(*world) {
	return func(w *world) {
		before := w.sh("supervisorctl pid all")
		play(w)
		if after := w.sh("supervisorctl pid all"); after != before || len(strings.Fields(after)) != replicas {
			w.t.Fatalf("the processes were %q, and are %q", before, after)
		}
	}
}

func reload(w *world) {
	w.write("release", "4")
	w.sh(w.recipes.reload)
	w.awaitRelease("4", replicas)
	w.last(5 * time.Second) // the old workers end
	w.awaitAvailable(0)
}

func cutAndHeal(w *world) {
	before := w.newest()
	for _, cut := range w.cuts {
		cut()
	}
	w.last(outage)
	w.connect()
	w.awaitAvailable(before) // so every lease has ended
}

func nodesDownAndBack(w *world) {
	for _, n := range w.cluster.Nodes {
		n.Kill()
	}
	w.last(outage)
	w.startNodes()
	w.last(leaseTTL * 3 / 2) // an instance that is available after this has renewed its lease
	w.awaitAvailable(0)
}

// restoreOlderBackup restores a state in which the names belong to the processes from before the rollouts.
func restoreOlderBackup(w *world) {
	before := w.newest()
	w.sh("quiesce backup restore first.backup --reason rehearsal")
	w.awaitAvailable(before)
}

func badRelease(w *world) {
	before := w.newest()
	w.write("release", "bad")
	rollout := w.start("rollout", "exec "+w.recipes.rollout)
	w.await("the canary to be ready", 1, func(v api.Instance) bool { return v.Incarnation > before && v.State == api.StateReady })
	w.last(3 * time.Second)
	w.write("turned", "")
	rollout.Result(w.t, commandWithin).Want(w.t, exitRolloutFailed, "fails its ready check")
	w.await("the others to be untouched", replicas-1, func(v api.Instance) bool { return v.Incarnation <= before && v.Available })
	w.awaitRelease("4", replicas-1)
	w.rollOut("4")
}
