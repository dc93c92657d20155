package replica_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

// These tests cut the power of nodes in the middle of a commit. Each write opens a session, so the state shows which writes it has.

// wrongAnswerWithin is how long a test waits for an answer that must not come. The control shows that it is long enough.
const wrongAnswerWithin = 150 * time.Millisecond

const poweredElectionTimeout = time.Second

// poweredCluster is a cluster on volatile disks.
type poweredCluster struct {
	*cluster
	network *network
	disks   map[string]*volatileDisk // of the present run of each node
	writes  int
	certain []string // the writes that were acknowledged, or that any node has applied
}

func newPoweredCluster(t *testing.T, size int, kind store.Kind) *poweredCluster {
	c := &poweredCluster{network: newNetwork(), disks: map[string]*volatileDisk{}}
	c.cluster = newCluster(t, size, func(cfg *replica.Config) {
		disk := &volatileDisk{}
		c.disks[cfg.NodeID] = disk
		c.network.tune(cfg)
		cfg.ElectionTimeout = poweredElectionTimeout
		cfg.TuneRaft = func(rc *raft.Config) { rc.TrailingLogs = 2 }
		cfg.WrapLogs = func(logs raft.LogStore) raft.LogStore { return volatileLogs{logs, disk} }
		cfg.WrapStable = func(stable raft.StableStore) raft.StableStore { return volatileStable{stable, disk} }
	})
	c.kind = kind
	c.startAll()
	return c
}

// failure describes a power failure. The first node is the leader.
type failure struct {
	steps   [3]step
	isCut   [3]bool
	isLying bool   // the leader merely returns from its write early
	during  string // what else happens while the writes stand still
}

// write is a command that is under way.
type write struct {
	session        string
	nodes          []*node // the leader first
	isAcknowledged atomic.Bool
}

// begin proposes a write, and returns when each disk has got to its step. It tries again if the leader changes before, as happens on a
// busy machine.
func (c *poweredCluster) begin(steps []step, isLying bool) *write {
	for {
		c.writes++
		w := &write{session: fmt.Sprintf("write-%d.", c.writes), nodes: []*node{c.leader()}}
		for _, p := range c.expect {
			if n := c.nodes[p.ID]; n != w.nodes[0] && n.cancel != nil {
				w.nodes = append(w.nodes, n)
			}
		}
		for i, n := range w.nodes {
			disk := c.disks[n.id]
			disk.stop(w.session, steps[i], isLying && i == 0)
			c.t.Cleanup(disk.goOn)
		}

		var hasFailed atomic.Bool
		go func() { // it ends with the node at the latest
			_, err := w.nodes[0].Propose(c.t.Context(), open(w.session))
			w.isAcknowledged.Store(err == nil)
			hasFailed.Store(err != nil)
		}()

		haveReached := func() bool {
			return !slices.ContainsFunc(w.nodes, func(n *node) bool { return !c.disks[n.id].hasReached() })
		}
		harness.Until(c.t, "each disk to get the write, whatever the leader's own does", func() bool { return haveReached() || hasFailed.Load() })
		if haveReached() {
			return w
		}
		if w.nodes[0].Leader().Self {
			c.t.Fatal("the followers have not got an entry while the leader was syncing it")
		}
		c.goOn()
	}
}

func (c *poweredCluster) goOn() {
	for _, disk := range c.disks {
		disk.goOn()
	}
}

func has(n *node, session string) (found bool) {
	n.View(func(s *fsm.State) { _, found = s.Session(session) })
	return found
}

// note remembers a write that somebody may have relied on.
// A node that has lost its power goes on in memory for a moment, so only the running ones count.
func (c *poweredCluster) note(w *write) {
	running := c.running()
	isAcknowledged := slices.Contains(running, w.nodes[0]) && w.isAcknowledged.Load()
	if isAcknowledged || slices.ContainsFunc(running, func(n *node) bool { return has(n, w.session) }) {
		c.certain = append(c.certain, w.session)
	}
}

// suffer plays one failure until all nodes work again, and returns the certain writes that a node lacks then.
func (c *poweredCluster) suffer(f failure) (lost []string) {
	w := c.begin(f.steps[:], f.isLying)
	c.interfere(w, f.during)
	for end := time.Now().Add(wrongAnswerWithin); !w.isAcknowledged.Load() && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}

	// A node that has the entry stays away, so that the others decide without it.
	var absent *node
	for i, n := range w.nodes {
		if f.steps[i] != unsynced {
			absent = n
		}
	}
	if absent != nil {
		c.network.isolate(absent.PeerAddr())
	}

	var cut []*node
	for i, n := range w.nodes {
		if f.isCut[i] {
			c.network.isolate(n.PeerAddr())
			c.disks[n.id].cut()
			cut = append(cut, n)
		}
	}
	c.note(w)
	c.goOn()
	for _, n := range cut {
		c.stop(n)
	}
	for _, n := range cut {
		if n != absent {
			c.network.heal(n.PeerAddr())
		}
		c.start(n.id)
	}

	c.commit()
	c.note(w)
	if absent != nil {
		c.network.heal(absent.PeerAddr())
	}
	return c.lost()
}

// interfere lets something happen while the disks stand still.
func (c *poweredCluster) interfere(w *write, event string) {
	switch lead := w.nodes[0]; event {
	case "an election":
		term := lead.RaftTerm()
		c.network.isolate(lead.PeerAddr())
		harness.UntilExplained(c.t, "a later term", func() (bool, string) {
			one, other := w.nodes[1], w.nodes[2]
			return one.RaftTerm() > term && other.RaftTerm() > term, fmt.Sprint(lead.RaftStats(), one.RaftStats(), other.RaftStats())
		})
		c.network.heal(lead.PeerAddr())
	case "a snapshot":
		go func() { _ = lead.Snapshot() }() // it may have to wait for the disk, and ends with the node
	}
}

func (c *poweredCluster) running() (all []*node) {
	for _, n := range c.nodes {
		if n.cancel != nil {
			all = append(all, n)
		}
	}
	return all
}

func (c *poweredCluster) commit() (session string) {
	c.writes++
	session = fmt.Sprintf("write-%d.", c.writes)
	c.apply(open(session))
	c.certain = append(c.certain, session)
	return session
}

// lost waits until each node has applied a new write, and returns the certain writes that one of them lacks.
func (c *poweredCluster) lost() (lost []string) {
	last := c.commit()
	for _, n := range c.running() {
		c.ready(n)
		harness.Until(c.t, n.id+" to catch up", func() bool { return has(n, last) })
		if err := n.fault(); err != nil {
			c.t.Fatalf("%s has ended: %v", n.id, err)
		}
		for _, session := range c.certain {
			if !has(n, session) {
				lost = append(lost, session+" on "+n.id)
			}
		}
	}
	return lost
}

// between lets one of the events happen that change what the next commit finds.
func (c *poweredCluster) between(round int) {
	switch round % 4 {
	case 1:
		for _, n := range c.running() {
			_ = n.Snapshot() // there may be nothing new
		}
	case 2:
		_ = c.leader().Transfer(c.t.Context()) // a busy machine may elect the same node again
	case 3:
		gone := c.follower()
		c.stop(gone)
		harness.UntilExplained(c.t, "the removal", func() (bool, string) {
			err := c.leader().RemoveNode(c.t.Context(), gone.id)
			return err == nil, fmt.Sprint(err)
		})
		c.commit()
		c.start(gone.id)
	}
	if lost := c.lost(); len(lost) > 0 {
		c.t.Fatalf("lost after event %d: %v", round%4, lost)
	}
}

// onlyOneFollowerHasIt is the failure that a leader must not answer before.
var onlyOneFollowerHasIt = failure{steps: [3]step{unsynced, returned, unsynced}, isCut: [3]bool{true, false, true}}

func TestPower_LeaderAnswersNothingThatItsDiskLacks(t *testing.T) {
	t.Parallel()
	for _, kind := range []store.Kind{store.WAL, store.BoltDB} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			if lost := newPoweredCluster(t, 3, kind).suffer(onlyOneFollowerHasIt); len(lost) > 0 {
				t.Errorf("lost: %v", lost)
			}
		})
	}
}

func TestPower_ControlThatMerelyReturnsEarlyLosesAWrite(t *testing.T) {
	t.Parallel()
	control := onlyOneFollowerHasIt
	control.isLying = true
	if lost := newPoweredCluster(t, 3, store.WAL).suffer(control); len(lost) == 0 {
		t.Error("nothing was lost, so these tests cannot tell a safe leader from an unsafe one")
	}
}

func TestPower_FailsForAnySetOfNodesAtEachStepOfACommit(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for leader := range returned + 1 {
		for one := range returned + 1 {
			for other := range one + 1 { // the followers are alike
				steps := [3]step{leader, one, other}
				t.Run(fmt.Sprint(steps), func(t *testing.T) {
					t.Parallel()
					sufferEachSet(t, failure{steps: steps})
				})
			}
		}
	}
}

func TestPower_FailsBesideAnotherEventWhileTheLeaderSyncs(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, f := range []failure{
		{steps: [3]step{unsynced, returned, returned}, during: "an election"},
		{steps: [3]step{unsynced, returned, unsynced}, during: "a snapshot"},
	} {
		t.Run(f.during, func(t *testing.T) {
			t.Parallel()
			sufferEachSet(t, f)
		})
	}
}

func sufferEachSet(t *testing.T, f failure) {
	c := newPoweredCluster(t, 3, store.WAL)
	for set := 1; set < 8; set++ {
		f.isCut = [3]bool{set&1 != 0, set&2 != 0, set&4 != 0}
		if lost := c.suffer(f); len(lost) > 0 {
			t.Fatalf("%+v has lost %v", f, lost)
		}
		c.between(set + int(f.steps[0]+f.steps[1]))
	}
}

// No follower's answer could hold back the commit of a leader that is, or is about to become, the only voter.
func TestPower_OnlyVoterAnswersNothingThatItsDiskLacks(t *testing.T) {
	t.Parallel()
	c := newPoweredCluster(t, 2, store.WAL)
	var lead, follower *node
	wantNoCommitBeforeTheDisk := func(meanwhile func()) {
		w := c.begin([]step{unsynced, returned}, false)
		meanwhile()
		never(t, wrongAnswerWithin, "the write was committed", func() bool { return w.isAcknowledged.Load() || has(w.nodes[0], w.session) })
		c.goOn()
		harness.Until(t, "the commit", w.isAcknowledged.Load)
	}

	var removal raft.Future
	wantNoCommitBeforeTheDisk(func() {
		lead, follower = c.leader(), c.follower()
		removal = lead.BeginRemoval(follower.id)
		c.stop(follower) // it would join again
	})
	if err := removal.Error(); err != nil {
		t.Fatal(err)
	}
	wantNoCommitBeforeTheDisk(func() {})

	if err := lead.AddNonvoter("n9", harness.FreeAddr(t)); err != nil {
		t.Fatal(err)
	}
	wantNoCommitBeforeTheDisk(func() {})
}

// Raft allows one election timeout for a transfer, which the leader's own sync must not use up.
func TestTransfer_OutlastsASlowSyncOfTheLeader(t *testing.T) {
	t.Parallel()
	c := newPoweredCluster(t, 3, store.WAL)
	w := c.begin([]step{unsynced, returned, returned}, false)
	transferred := make(chan error, 1)
	go func() { transferred <- w.nodes[0].Transfer(t.Context()) }()

	never(t, 3*poweredElectionTimeout, "the transfer has ended before the sync", func() bool { return len(transferred) > 0 })
	c.goOn()
	if err := <-transferred; err != nil {
		t.Error(err)
	}
}
