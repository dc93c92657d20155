package replica_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func (c *cluster) stopAll() {
	c.t.Helper()
	for _, n := range c.nodes {
		c.stop(n)
	}
}

// whole waits until all expected nodes are ready, and are voters at their expected addresses.
func (c *cluster) whole() {
	c.t.Helper()
	for _, n := range c.nodes {
		c.ready(n)
	}
	harness.UntilExplained(c.t, "three voters at their addresses", func() (bool, string) {
		st := c.leader().Status(c.t.Context())
		for _, p := range c.expect {
			if !slices.ContainsFunc(st.Nodes, func(n replica.NodeStatus) bool {
				return n.ID == p.ID && n.PeerAddr == p.Addr && n.Suffrage == "voter" && n.Status == "alive"
			}) {
				return false, fmt.Sprintf("%+v", st)
			}
		}
		return st.FailureTolerance == (len(c.expect)-1)/2, fmt.Sprintf("%+v", st)
	})
}

func (c *cluster) has(n *node, sessions ...string) {
	c.t.Helper()
	harness.UntilExplained(c.t, "all that was acknowledged on "+n.id, func() (bool, string) {
		missing := ""
		n.View(func(s *fsm.State) {
			for _, id := range sessions {
				if _, ok := s.Session(id); !ok {
					missing = id
				}
			}
		})
		return missing == "", "missing " + missing
	})
}

func TestMove_AddressesMayChange(t *testing.T) {
	tier.Full(t)
	harness.SkipRaceInRaft(t)
	t.Parallel()
	swap := func(a, b int) func(*testing.T, []replica.Peer) {
		return func(_ *testing.T, e []replica.Peer) { e[a].Addr, e[b].Addr = e[b].Addr, e[a].Addr }
	}
	fresh := func(which ...int) func(*testing.T, []replica.Peer) {
		return func(t *testing.T, e []replica.Peer) {
			for _, i := range which {
				e[i].Addr = harness.FreeAddr(t)
			}
		}
	}
	for name, change := range map[string]func(*testing.T, []replica.Peer){
		"of one node":                 fresh(0),
		"of two nodes":                fresh(0, 2),
		"of all nodes":                fresh(0, 1, 2),
		"two nodes change places":     swap(0, 1),
		"all are dealt out anew":      func(t *testing.T, e []replica.Peer) { swap(0, 1)(t, e); swap(1, 2)(t, e) },
		"a place and a new one":       func(t *testing.T, e []replica.Peer) { e[0].Addr = e[1].Addr; fresh(1)(t, e) },
		"numbers become names at one": func(_ *testing.T, e []replica.Peer) { e[1].Addr = "localhost" + e[1].Addr[len("127.0.0.1"):] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, nil)
			c.startAll()
			c.apply(open("before"))
			for round := range 2 { // the second round starts with the addresses that the first one has stored
				c.stopAll()
				if round == 0 {
					c.expect = slices.Clone(c.expect)
					change(t, c.expect)
				}
				for _, p := range c.expect {
					c.start(p.ID)
				}
				c.whole()
				c.has(c.leader(), "before")
			}
		})
	}
}

// Only the moved nodes have the new addresses in their configuration.
func TestMove_OthersNeedNotBeTold(t *testing.T) {
	harness.SkipRaceInRaft(t)
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	stays := "n3"
	c.stop(c.nodes["n1"])
	c.stop(c.nodes["n2"])
	old := c.expect
	for i := range 2 {
		c.expect = slices.Clone(old)
		c.expect[i].Addr = harness.FreeAddr(t)
		c.start(c.expect[i].ID)
	}
	c.ready(c.nodes[stays])
	c.ready(c.nodes["n1"])
	c.ready(c.nodes["n2"])
	c.apply(open("after"))
}

func (c *cluster) copyOf(n *node, name string) string {
	c.t.Helper()
	dir := filepath.Join(c.t.TempDir(), name)
	if err := os.CopyFS(dir, os.DirFS(n.dir)); err != nil {
		c.t.Fatal(err)
	}
	return dir
}

// refuses starts a node that must end with the error want, when it opens its folder or later.
func (c *cluster) refuses(cfg replica.Config, n *node, want error) {
	c.t.Helper()
	r, err := replica.Open(cfg)
	if err == nil {
		c.nodes[n.id+" refused"] = n
		n.Replica, n.done = r, make(chan error, 1)
		ctx, cancel := contextOf(c.t)
		n.cancel = cancel
		go func() { n.done <- r.Run(ctx) }()
		harness.UntilExplained(c.t, "the node to end", func() (bool, string) {
			_, reason := n.Ready()
			return n.fault() != nil, reason
		})
		err = n.fault()
		c.stop(n)
		delete(c.nodes, n.id+" refused")
	}
	if !errors.Is(err, want) {
		c.t.Fatalf("got %v, want %v", err, want)
	}
	c.t.Log(err)
}

// A leader stores its own addresses shortly after it begins to serve. If it loses the lead before, the next leader must
// get them. Otherwise, no node would know where this one serves.
func TestMove_LeaderDeposedBeforeItsAddressIsStored(t *testing.T) {
	t.Parallel()
	moved := false
	c := newCluster(t, 3, func(cfg *replica.Config) {
		if moved {
			cfg.HTTPAddr += "-moved"
		}
	})
	c.startAll()
	c.stopAll()
	moved = true
	release := map[string]func(){}
	for _, p := range c.expect {
		release[p.ID] = sync.OnceFunc(c.start(p.ID).HoldChange())
		t.Cleanup(release[p.ID])
	}
	first := c.leader()
	never(t, time.Second, "a leader is ready before its address is stored", func() bool {
		ready, _ := first.Ready()
		return ready && first.Leader().Self
	})
	for id, end := range release {
		if id != first.id {
			end()
		}
	}
	harness.UntilExplained(t, "another leader", func() (bool, string) {
		err := first.Transfer(t.Context())
		return c.leader() != first, fmt.Sprint(err)
	})
	release[first.id]()
	harness.UntilExplained(t, "the new addresses of all nodes", func() (bool, string) {
		st := c.leader().Status(t.Context())
		for _, n := range st.Nodes {
			if n.HTTPAddr != "http-"+n.ID+"-moved" {
				return false, fmt.Sprintf("%+v", st.Nodes)
			}
		}
		return len(st.Nodes) == len(c.expect), fmt.Sprintf("%+v", st.Nodes)
	})
}

func TestFolder_CopyBesideItsOriginalIsRefused(t *testing.T) {
	t.Parallel()
	for _, of := range []string{"leader", "follower"} {
		t.Run(of, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, nil)
			c.startAll()
			original := c.leader()
			if of == "follower" {
				original = c.follower()
			}
			c.whole() // a copy that lacks the last entries of the start would be refused for being older
			c.apply(open("before"))
			c.has(original, "before")
			clone := &node{id: original.id, dir: c.copyOf(original, "clone")}
			cfg := c.config(original.id, clone.dir, clone)
			cfg.Expect = slices.Clone(cfg.Expect)
			cfg.PeerAddr = harness.FreeAddr(t)
			for i := range cfg.Expect {
				if cfg.Expect[i].ID == original.id {
					cfg.Expect[i].Addr = cfg.PeerAddr
				}
			}
			c.refuses(cfg, clone, replica.ErrRunsElsewhere)
			c.whole()
			c.apply(open("after"))
		})
	}
}

func TestFolder_PutBackIsRefusedAndItsAdviceWorks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	c.apply(open("before"))
	victim := c.follower()
	backup := c.copyOf(victim, "backup")
	for i := range 5 {
		c.apply(open(fmt.Sprint("later", i)))
	}
	c.has(victim, "later4")
	c.stop(victim)
	victim.dir = backup
	again := &node{id: victim.id, dir: backup}
	c.refuses(c.config(victim.id, backup, again), again, replica.ErrOlderFolder)

	victim.dir = filepath.Join(t.TempDir(), "empty")
	c.start(victim.id)
	harness.UntilExplained(t, "the empty node to ask", func() (bool, string) {
		err := c.leader().AdmitNode(t.Context(), victim.id)
		return err == nil, fmt.Sprint(err)
	})
	c.whole()
	c.has(c.nodes[victim.id], "before", "later4")
}

// Only a leader that is down now has an acknowledged entry. Of the other two nodes, one was cut off, and one runs on an
// old copy of its folder. They must not elect a leader before the third node is back.
func TestFolder_PutBackNeverOutvotesWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	net := newNetwork()
	c := newCluster(t, 3, func(cfg *replica.Config) { net.tune(cfg) })
	c.startAll()
	lead := c.leader()
	victim := c.follower()
	var other *node
	for _, n := range c.nodes {
		if n != lead && n != victim {
			other = n
		}
	}
	backup := c.copyOf(victim, "backup")
	net.isolate(addrOf(c, other.id))
	c.apply(open("acknowledged")) // only two of the nodes have it
	c.stop(lead)
	c.stop(victim)
	net.heal(addrOf(c, other.id))
	c.stop(other)
	c.start(other.id)
	victim.dir = backup
	c.start(victim.id)
	never(t, 3*time.Second, "two nodes without the acknowledged entry lead", func() bool {
		return c.nodes[other.id].Leader().ID != "" || c.nodes[victim.id].Leader().ID != ""
	})
	_, reason := c.nodes[victim.id].Ready()
	if !contains(reason, lead.id) {
		t.Errorf("it waits for %q, not for node %s", reason, lead.id)
	}
	c.start(lead.id)
	c.whole()
	c.has(c.leader(), "acknowledged")
}

func addrOf(c *cluster, id string) string {
	for _, p := range c.expect {
		if p.ID == id {
			return p.Addr
		}
	}
	return ""
}

func TestFolder_AllMovedByCopyingStartTogether(t *testing.T) {
	harness.SkipRaceInRaft(t)
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	c.apply(open("before"))
	c.stopAll()
	c.expect = slices.Clone(c.expect)
	for i, p := range c.expect {
		c.nodes[p.ID].dir = c.copyOf(c.nodes[p.ID], "moved")
		c.expect[i].Addr = harness.FreeAddr(t)
	}
	for _, p := range c.expect {
		c.start(p.ID)
	}
	c.whole()
	c.has(c.leader(), "before")
}

func TestAway_FollowerThatIsBackGetsEntriesAtOnce(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	net := newNetwork()
	c := newCluster(t, 3, func(cfg *replica.Config) { net.tune(cfg) })
	c.startAll()
	lead, gone := c.leader(), c.follower()
	net.isolate(addrOf(c, gone.id))
	for i, end := 0, time.Now().Add(6*time.Second); time.Now().Before(end); i++ { // raft doubles its pause after each failure
		c.must(lead, open(fmt.Sprint("meanwhile", i)))
		never(t, 50*time.Millisecond, "", func() bool { return false })
	}
	c.must(lead, open("last"))
	if ok, _ := gone.Ready(); ok {
		t.Error("a node that has not heard from the leader for 6 s says that it is ready")
	}
	net.heal(addrOf(c, gone.id))
	late, back := harness.Lateness(t), time.Now()
	c.has(gone, "last")
	if took := time.Since(back); took > 2*time.Second+late() { // raft alone would take 4 s
		t.Errorf("the node was back for %s before it had the entries", took)
	} else {
		t.Logf("entries %s after it was back", took.Round(time.Millisecond))
	}
	c.ready(gone)
}

func TestJoin_OnlyWhoIsExpectedOrAdmitted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	members := c.expect
	stranger := replica.Peer{ID: "n4", Addr: harness.FreeAddr(t)}
	c.expect = []replica.Peer{members[2], stranger} // a list that contains only one node of this cluster
	c.start("n4")
	harness.UntilExplained(t, "the stranger to say what to do", func() (bool, string) {
		_, reason := c.nodes["n4"].Ready()
		return contains(reason, "quiesce node admit n4") && contains(reason, "(n1, n2, n3)"), reason
	})
	if st := c.leader().Status(t.Context()); len(st.Asking) != 1 || st.Asking[0] != stranger || len(st.Nodes) != 3 {
		t.Errorf("%+v", st)
	}
	if err := c.leader().AdmitNode(t.Context(), "n4"); err != nil {
		t.Fatal(err)
	}
	c.ready(c.nodes["n4"])
	var refused *replica.RefusedError
	if err := c.leader().AdmitNode(t.Context(), "n5"); !errors.As(err, &refused) || refused.Code != replica.CodeNodeNotFound {
		t.Errorf("a node that nobody has heard of: %v", err)
	}
}

func TestJoin_NodeOfTheSameNameIsToldSo(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	original := c.nodes["n1"]
	members := c.expect
	c.expect = []replica.Peer{{ID: "n1", Addr: harness.FreeAddr(t)}, members[2]}
	second := &node{id: "n1", dir: filepath.Join(t.TempDir(), "staging")}
	c.run(second, c.config("n1", second.dir, second))
	harness.UntilExplained(t, "the second n1 to say that there is one", func() (bool, string) {
		_, reason := second.Ready()
		return contains(reason, "which runs at "+members[0].Addr) && !contains(reason, "admit n1"), reason
	})
	c.nodes["n1"], c.expect = original, members
	c.whole()
}

func TestForm_ExistingClusterIsNeverFoundedAnew(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, func(cfg *replica.Config) { cfg.Existing = true })
	for _, p := range c.expect {
		c.start(p.ID)
	}
	for _, n := range c.nodes {
		harness.UntilExplained(t, n.id+" to miss its data", func() (bool, string) {
			_, reason := n.Ready()
			return contains(reason, "there is none in "+n.dir) && contains(reason, "Is the volume mounted?"), reason
		})
	}
	never(t, time.Second, "a new cluster", func() bool { return c.nodes["n1"].ClusterID() != "" })
}

// Some nodes formed two clusters, and then get one common list.
func TestForm_ClustersThatAreListedTogetherDoNotServeSideBySide(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	all := c.expect
	for _, group := range [][]replica.Peer{all[:1], all[1:]} {
		c.expect = group
		for _, p := range group {
			c.start(p.ID)
		}
		for _, p := range group {
			c.ready(c.nodes[p.ID])
		}
	}
	c.stopAll()
	c.expect = all
	for _, p := range all {
		c.start(p.ID)
	}
	alone := c.nodes["n1"]
	harness.UntilExplained(t, "the single node to say what to do", func() (bool, string) {
		_, reason := alone.Ready()
		return contains(reason, "belong to another cluster: n2") && contains(reason, "n3"), reason
	})
	c.ready(c.nodes["n2"])
	c.ready(c.nodes["n3"])
	harness.UntilExplained(t, "only one cluster to take commands", func() (bool, string) {
		_, err := alone.Propose(t.Context(), open("s"))
		return errors.Is(err, replica.ErrNotApplied), fmt.Sprint(err)
	})
	c.wipe("n1") // as the reason says
	c.start("n1")
	c.whole()
}

// One folder is current, and two were replaced by old copies. No node can continue alone, but together they lose
// nothing.
func TestFolder_TwoPutBackFollowTheOneThatIsWhole(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	whole, term := c.leader(), c.leader().RaftTerm()
	var old []*node
	for _, n := range c.nodes {
		if n != whole {
			old = append(old, &node{id: n.id, dir: c.copyOf(n, n.id)})
		}
	}
	c.apply(open("later"))
	for _, n := range old {
		c.has(c.nodes[n.id], "later")
		c.stop(c.nodes[n.id])
		c.nodes[n.id].dir = n.dir
	}
	harness.UntilExplained(t, "the third to have no leader", func() (bool, string) {
		ok, reason := whole.Ready()
		return !ok && whole.Leader().ID == "", reason
	})
	c.start(old[0].id)
	if err := whole.Beat(old[0].id, term); err != nil { // a late one, so that this node still believes in the leader
		t.Fatal(err)
	}
	c.start(old[1].id)
	c.whole()
	c.has(c.leader(), "later")
}

func TestUpgrade_CommandWaitsForTheLastMember(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, func(cfg *replica.Config) { cfg.Version = "1.0" })
	c.startAll()
	lead := c.leader()
	if err := lead.CheckMembers(fsm.Level); err != nil {
		t.Errorf("all members have the present level: %v", err)
	}
	var refused *replica.RefusedError
	if err := lead.CheckMembers(fsm.Level + 1); !errors.As(err, &refused) || !errors.Is(err, replica.ErrNotApplied) || !contains(refused.Detail, "runs 1.0,") {
		t.Errorf("no member has the next level: %v", err)
	}
}
