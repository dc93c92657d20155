package languages

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// stayedAtLeast is how long a competitor must have held the lock to count as keeping it, and not as taking its turn.
const stayedAtLeast = 500 * time.Millisecond

// fault is something that happens to a holder. It is repaired when its function returns.
type fault struct {
	name  string
	cause func(w *world, t harness.T, holder *player)
}

var faults = []fault{
	{"its agent is killed", func(w *world, t harness.T, holder *player) { w.restartAgent(t, holder, syscall.SIGKILL) }},
	{"its agent is stopped", func(w *world, t harness.T, holder *player) { w.restartAgent(t, holder, syscall.SIGTERM) }},
	{"its agent is frozen", (*world).freezeAgent},
	{"the leader is killed", (*world).killLeader},
	{"the leader is frozen", (*world).freezeLeader},
	{"all nodes are frozen", (*world).freezeCluster},
}

// disturb makes a player keep the lock during a fault. Afterwards, every player must get the lock again.
func (w *world) disturb(t harness.T, holder *player, f fault) {
	before := w.highestToken()
	w.Write(t, holder.name+".stay", "")
	leave := func() { _ = os.Remove(holder.stay) } // the wait below fails if the file stays
	defer leave()
	harness.Eventually(t, patience, holder.name+" to keep the lock", func() error {
		last := holder.lastGrant()
		if last.token < before || last.lastMicros-last.firstMicros < stayedAtLeast.Microseconds() {
			return fmt.Errorf("its last grant is %+v", last)
		}
		return nil
	})
	f.cause(w, t, holder)
	leave()
	w.cluster.AwaitReady()
	repaired := w.highestToken()
	for _, p := range w.players {
		harness.Eventually(t, patience, "a grant for "+p.name, func() error {
			if p.lastGrant().token <= repaired {
				output := p.competitor.Output()
				return fmt.Errorf("its output ends with %q", output[max(0, len(output)-300):])
			}
			return nil
		})
	}
}

func (w *world) restartAgent(t harness.T, holder *player, how syscall.Signal) {
	signal(t, holder.agent, how)
	holder.agent.Wait(t, patience)
	w.startAgent(holder)
	w.awaitSuccessor(t, holder)
}

func (w *world) freezeAgent(t harness.T, holder *player) {
	signal(t, holder.agent, syscall.SIGSTOP)
	defer signal(t, holder.agent, syscall.SIGCONT)
	w.awaitSuccessor(t, holder)
}

func (w *world) killLeader(harness.T, *player) {
	leader := w.cluster.Leader()
	leader.Kill()
	w.cluster.Leader()
	leader.Start()
}

func (w *world) freezeLeader(t harness.T, _ *player) { freeze(t, w.cluster.Leader()) }

func (w *world) freezeCluster(t harness.T, _ *player) { freeze(t, w.cluster.Nodes...) }

// freeze stops nodes for longer than a lease lasts.
func freeze(t harness.T, nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Pause()
		defer n.Resume()
	}
	select {
	case <-time.After(ttl + time.Second):
	case <-t.Context().Done():
	}
}

// awaitSuccessor waits until another player works under a later grant.
func (w *world) awaitSuccessor(t harness.T, former *player) {
	token := former.lastGrant().token
	harness.Eventually(t, patience, "a successor of "+former.name, func() error {
		for _, p := range w.players {
			if p != former && p.lastGrant().token > token {
				return nil
			}
		}
		return errors.New("no other program has got the lock")
	})
}

func signal(t harness.T, p *harness.Process, s syscall.Signal) {
	if err := p.Signal(s); err != nil {
		t.Fatal(err)
	}
}
