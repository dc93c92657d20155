package replica_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

func TestMain(m *testing.M) {
	pool.Use()
	os.Exit(m.Run())
}

// cluster is a set of nodes in this process, which use real TCP connections and real folders.
type cluster struct {
	t      *testing.T
	expect []replica.Peer
	nodes  map[string]*node
	kind   store.Kind
	tune   func(*replica.Config)
}

type node struct {
	*replica.Replica
	id     string
	dir    string
	cancel context.CancelFunc
	done   chan error

	mu    sync.Mutex
	fatal error
}

func (n *node) fault() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fatal
}

func newCluster(t *testing.T, size int, tune func(*replica.Config)) *cluster {
	t.Helper()
	pool.Enter(t)
	c := &cluster{t: t, nodes: map[string]*node{}, kind: store.WAL, tune: tune}
	for i := range size {
		c.expect = append(c.expect, replica.Peer{ID: fmt.Sprintf("n%d", i+1), Addr: harness.FreeAddr(t)})
	}
	return c
}

func logger() *slog.Logger {
	level := slog.LevelError + 1
	if os.Getenv("QUIESCE_TEST_LOG") != "" {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
}

func (c *cluster) config(id, dir string, n *node) replica.Config {
	cfg := replica.Config{NodeID: id, DataDir: dir, LogStore: c.kind, Expect: c.expect, HTTPAddr: "http-" + id,
		ElectionTimeout: time.Second, StoreLimit: time.Minute, SegmentBytes: 1 << 20, Logger: logger().With("node", id),
		OnFatal: func(err error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.fatal = err
		}}
	for _, p := range c.expect {
		if p.ID == id {
			cfg.PeerAddr = p.Addr
		}
	}
	if c.tune != nil {
		c.tune(&cfg)
	}
	return cfg
}

// start starts a node. A node that was started before keeps its folder.
func (c *cluster) start(id string) *node {
	c.t.Helper()
	n := &node{id: id, dir: filepath.Join(c.t.TempDir(), id)}
	if old := c.nodes[id]; old != nil {
		n.dir = old.dir
	}
	c.run(n, c.config(id, n.dir, n))
	return n
}

// run starts a node, and replaces the one with the same ID.
func (c *cluster) run(n *node, cfg replica.Config) {
	c.t.Helper()
	r, err := replica.Open(cfg)
	if err != nil {
		c.t.Fatalf("open %s: %v", n.id, err)
	}
	ctx, cancel := contextOf(c.t)
	n.Replica, n.cancel, n.done = r, cancel, make(chan error, 1)
	go func() { n.done <- r.Run(ctx) }()
	c.nodes[n.id] = n
	c.t.Cleanup(func() { c.stop(n) })
}

// contextOf returns a context that outlives that of the test, so that cleanups can stop nodes in order.
func contextOf(t *testing.T) (context.Context, context.CancelFunc) {
	return context.WithCancel(context.WithoutCancel(t.Context()))
}

func (c *cluster) startAll() {
	c.t.Helper()
	for _, p := range c.expect {
		c.start(p.ID)
	}
	for _, n := range c.nodes {
		c.ready(n)
	}
}

// stop ends a node that does not leave the cluster.
func (c *cluster) stop(n *node) {
	if n.cancel == nil {
		return
	}
	n.cancel()
	n.cancel = nil
	if err := <-n.done; err != nil {
		c.t.Errorf("%s: Run: %v", n.id, err)
	}
	if err := n.Close(); err != nil {
		c.t.Errorf("%s: Close: %v", n.id, err)
	}
}

func (c *cluster) wipe(id string) {
	c.t.Helper()
	c.stop(c.nodes[id])
	if err := os.RemoveAll(c.nodes[id].dir); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) ready(n *node) {
	c.t.Helper()
	harness.UntilExplained(c.t, n.id+" to be ready", func() (bool, string) { return n.Ready() })
}

// leader waits for a running node that leads and can read, and returns it.
func (c *cluster) leader() *node {
	c.t.Helper()
	var found *node
	harness.UntilExplained(c.t, "a leader", func() (bool, string) {
		for _, n := range c.nodes {
			if n.cancel != nil && n.Leader().Self && n.Read(c.t.Context()) == nil {
				found = n
				return true, ""
			}
		}
		return false, "there is no leader"
	})
	return found
}

func (c *cluster) follower() *node {
	c.t.Helper()
	lead := c.leader()
	for _, n := range c.nodes {
		if n != lead && n.cancel != nil {
			return n
		}
	}
	c.t.Fatal("no follower")
	return nil
}

func open(id string) fsm.Op { return fsm.Op{Command: fsm.OpenSession{ID: id, TTLMs: 600_000}} }

func acquire(session, name string) fsm.Op {
	return fsm.Op{Command: fsm.AcquireLock{Session: session, Wants: []fsm.LockWant{{Name: name}}}}
}

// apply lets the leader apply ops. If the leader changes meanwhile, which happens on a busy machine, it sends them
// again under the same key.
func (c *cluster) apply(ops ...fsm.Op) (results []fsm.Result) {
	c.t.Helper()
	ops[0].Key = &fsm.Key{ID: fmt.Sprint("request ", requests.Add(1)), Ops: uint64(len(ops))}
	harness.UntilExplained(c.t, "an answer of the leader", func() (bool, string) {
		var err error
		results, err = c.leader().Propose(c.t.Context(), ops...)
		return err == nil, fmt.Sprint(err)
	})
	c.noneRefused(results)
	return results
}

var requests atomic.Uint64

func (c *cluster) must(n *node, ops ...fsm.Op) []fsm.Result {
	c.t.Helper()
	results, err := n.Propose(c.t.Context(), ops...)
	if err != nil {
		c.t.Fatalf("%s: %v", n.id, err)
	}
	c.noneRefused(results)
	return results
}

func (c *cluster) noneRefused(results []fsm.Result) {
	c.t.Helper()
	for _, r := range results {
		if r.Refused() {
			c.t.Fatalf("refused: %+v", r)
		}
	}
}

func TestPropose_AppliedOnEveryNode(t *testing.T) {
	t.Parallel()
	for _, kind := range []store.Kind{store.WAL, store.BoltDB} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, func(cfg *replica.Config) {
				id := cfg.NodeID
				cfg.Keys = func() []string { return []string{"key of " + id} }
			})
			c.kind = kind
			c.startAll()
			lead := c.leader()
			c.must(lead, open("s"), acquire("s", "x"))
			harness.UntilExplained(t, "equal digests, and the keys of each node", func() (bool, string) {
				st := lead.Status(t.Context())
				for _, n := range st.Nodes {
					if n.Digest != st.Digest || n.Applied != st.Applied || !slices.Equal(n.Keys, []string{"key of " + n.ID}) {
						return false, fmt.Sprintf("%+v", st)
					}
				}
				return len(st.Nodes) == 3 && st.FailureTolerance == 1, fmt.Sprintf("%+v", st)
			})
			_, err := c.follower().Propose(t.Context(), open("t"))
			if !errors.Is(err, replica.ErrNotLeader) || !errors.Is(err, replica.ErrNotApplied) {
				t.Fatalf("follower answered %v", err)
			}
		})
	}
}

func TestPropose_KilledNodesLoseNothingAcknowledged(t *testing.T) {
	t.Parallel()
	for _, kind := range []store.Kind{store.WAL, store.BoltDB} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, func(cfg *replica.Config) {
				cfg.TuneRaft = func(rc *raft.Config) {
					rc.SnapshotThreshold, rc.TrailingLogs, rc.SnapshotInterval = 8, 4, 50*time.Millisecond
				}
			})
			c.kind = kind
			c.startAll()
			var acknowledged []string
			for round, victim := range []string{"n1", "n2", "n3", "n1"} {
				for i := range 20 {
					id := fmt.Sprintf("s-%d-%d", round, i)
					c.apply(open(id))
					acknowledged = append(acknowledged, id)
				}
				c.stop(c.nodes[victim])
				id := fmt.Sprintf("s-%d-without", round)
				c.apply(open(id))
				acknowledged = append(acknowledged, id)
				c.ready(c.start(victim))
			}
			for _, n := range c.nodes {
				harness.UntilExplained(t, "all sessions on "+n.id, func() (bool, string) {
					missing := ""
					n.View(func(s *fsm.State) {
						for _, id := range acknowledged {
							if _, ok := s.Session(id); !ok {
								missing = id
							}
						}
					})
					return missing == "", "missing " + missing
				})
			}
		})
	}
}

func TestForm_WaitsForEveryExpectedNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.start("n1")
	c.start("n2")
	harness.UntilExplained(t, "n1 to say whom it waits for", func() (bool, string) {
		ok, reason := c.nodes["n1"].Ready()
		return !ok && reason == "waiting for the first start needs all expected nodes; no answer from n3 at "+c.expect[2].Addr, reason
	})
	c.ready(c.start("n3"))
	c.ready(c.nodes["n1"])
	c.ready(c.nodes["n2"])
}

// A node of an older version cannot work with this one. It must not be reported as a node that does not answer.
func TestForm_NamesANodeOfAnotherVersion(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, nil)
	older, err := net.Listen("tcp", c.expect[1].Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = older.Close() })
	go func() {
		for {
			conn, err := older.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte{'Q', 'S', 'C', 'E', 1, 1, 0, 0}) // means "another protocol version", without further information
			_ = conn.Close()
		}
	}()
	n := c.start("n1")
	harness.UntilExplained(t, "what n1 waits for", func() (bool, string) {
		ok, reason := n.Ready()
		return !ok && strings.Contains(reason, "n2 at "+c.expect[1].Addr+" (it runs an older version of Quiesce"), reason
	})
}

func TestForm_RemovedNodeAndWipedPeerDoNotElect(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	removed := c.follower()
	c.stop(removed)
	lead := c.leader()
	if err := lead.RemoveNode(t.Context(), removed.id); err != nil {
		t.Fatal(err)
	}
	c.must(lead, open("acknowledged"))
	var wiped string
	for id, n := range c.nodes {
		if n != removed {
			c.stop(n)
			wiped = id
		}
	}
	c.wipe(wiped)
	c.start(removed.id)
	c.start(wiped)
	never(t, 8*300*time.Millisecond, "a removed node and a wiped one lead", func() bool {
		return c.nodes[removed.id].Leader().ID != "" || c.nodes[wiped].Leader().ID != ""
	})
}

func TestRemoveNode_NameThatWasNeverHeardIsRefused(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	var refused *replica.RefusedError
	if err := c.leader().RemoveNode(t.Context(), "n9"); !errors.As(err, &refused) || refused.Code != replica.CodeNodeNotFound {
		t.Errorf("an unknown node: %v", err)
	}
	gone := c.follower()
	c.stop(gone)
	for range 2 { // the second time, it is already removed
		if err := c.leader().RemoveNode(t.Context(), gone.id); err != nil {
			t.Fatal(err)
		}
	}
}

// A node that may not join keeps asking. This must not prevent the removal after which it may join.
func TestRemoveNode_WaitsForItsTurn(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	lead, gone := c.leader(), c.follower()
	c.stop(gone)
	release := lead.HoldChange()
	removed := make(chan error, 1)
	go func() { removed <- lead.RemoveNode(t.Context(), gone.id) }()
	never(t, 200*time.Millisecond, "it did not wait", func() bool { return len(removed) > 0 })
	release()
	if err := <-removed; err != nil {
		t.Error(err)
	}
}

func never(t *testing.T, during time.Duration, what string, ask func() bool) {
	t.Helper()
	end := time.NewTimer(during)
	defer end.Stop()
	every := time.NewTicker(10 * time.Millisecond)
	defer every.Stop()
	for {
		if ask() {
			t.Fatal(what)
		}
		select {
		case <-every.C:
		case <-end.C:
			return
		}
	}
}

func TestDepart_LeavesWhenSafeAndRejoins(t *testing.T) {
	t.Parallel()
	for _, which := range []string{"leader", "follower"} {
		t.Run(which, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, nil)
			c.startAll()
			n := c.leader()
			if which == "follower" {
				n = c.follower()
			}
			c.apply(open("before"))
			d := n.Depart(t.Context(), replica.DepartConfig{DrainDelay: 100 * time.Millisecond})
			if !d.Left {
				t.Fatalf("did not leave: %s", d.Reason)
			}
			c.stop(n)
			lead := c.leader()
			c.must(lead, open("between"))
			if st := lead.Status(t.Context()); st.FailureTolerance != 0 {
				t.Fatalf("two voters tolerate %d failures", st.FailureTolerance)
			}
			second := c.follower()
			if d := second.Depart(t.Context(), replica.DepartConfig{DrainDelay: 50 * time.Millisecond}); d.Left {
				t.Fatal("the second node left too: one disk would hold what is acknowledged")
			}
			c.stop(second)
			c.start(second.id)
			c.ready(c.start(n.id))
			c.ready(c.nodes[second.id])
			harness.UntilExplained(t, "three voters", func() (bool, string) {
				st := c.leader().Status(t.Context())
				return st.FailureTolerance == 1, fmt.Sprintf("%+v", st)
			})
		})
	}
}

func TestDepart_AllAtOnceKeepMembership(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	c.apply(open("kept"))
	var group sync.WaitGroup
	for _, n := range c.nodes {
		group.Go(func() {
			if d := n.Depart(t.Context(), replica.DepartConfig{DrainDelay: 8 * time.Second}); d.Left {
				t.Errorf("%s left although all are stopping", n.id)
			}
		})
	}
	group.Wait()
	for _, n := range c.nodes {
		c.stop(n)
	}
	c.wipe("n2")
	c.start("n1")
	c.start("n3")
	lead := c.leader()
	lead.View(func(s *fsm.State) {
		if _, ok := s.Session("kept"); !ok {
			t.Error("two of three folders do not hold what was acknowledged")
		}
	})
	c.start("n2")
	harness.UntilExplained(t, "the wiped node to say why it is not admitted", func() (bool, string) {
		_, reason := c.nodes["n2"].Ready()
		return len(reason) > 0 && contains(reason, "quiesce node admit n2"), reason
	})
	if err := c.leader().AdmitNode(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	c.ready(c.nodes["n2"])
}

func contains(s, part string) bool {
	for i := 0; i+len(part) <= len(s); i++ {
		if s[i:i+len(part)] == part {
			return true
		}
	}
	return false
}
