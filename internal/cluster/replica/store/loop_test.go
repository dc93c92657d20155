package store

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// A leader is cut off, and appends a long tail of entries that no other node has. When it is back, it gets a snapshot
// that ends before the end of this tail. Raft installs the snapshot, but keeps the tail (boltdb) or its last index
// (raft-wal), and then installs the snapshot again, without end. A restart ends the loop only with raft-wal.
func TestRejoin_FollowerInAnInstallLoopFollowsAgain(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind Kind) {
		stuck, leader, third := installLoop(t, kind)
		noError(t, stuck.stores.MarkRejoin())
		term := stuck.raft.CurrentTerm()
		stuck = stuck.restart(t)
		all := []*node{stuck, leader, third}
		connect(all...)
		applyAnywhere(t, all, 3)
		harness.Until(t, "the follower holds what the others hold", func() bool {
			n := stuck.fsm.count()
			return n >= 18 && n == leader.fsm.count() && n == third.fsm.count()
		})
		if stuck.raft.CurrentTerm() < term {
			t.Fatal("the term went back")
		}
	})
}

// This is the negative control: it shows why the marker is needed.
func TestRejoin_WithoutTheMarkerBoltDBLoopsOn(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	stuck, leader, third := installLoop(t, BoltDB)
	stuck = stuck.restart(t)
	connect(stuck, leader, third)
	harness.Until(t, "the loop goes on after a restart", func() bool { return stuck.fsm.restores() > 5 })
}

// installLoop returns a follower that installs a snapshot again and again, the leader and the third node.
func installLoop(t *testing.T, kind Kind) (stuck, leader, third *node) {
	t.Helper()
	nodes := []*node{}
	for _, id := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, startNode(t, id, testConfig(t, t.TempDir(), kind)))
	}
	connect(nodes...)
	nodes[0].bootstrap(t, nodes[1:]...)
	stuck = anyLeader(t, nodes)
	stuck.apply(t, 10)
	var rest []*node
	for _, n := range nodes {
		if n != stuck {
			n.counts(t, 10)
			n.transport.Disconnect(stuck.addr())
			rest = append(rest, n)
		}
	}
	stuck.transport.DisconnectAll()
	for range 60 {
		stuck.raft.Apply([]byte("diverges"), 0)
	}
	leader, third = anyLeader(t, rest), rest[0]
	if third == leader {
		third = rest[1]
	}
	applyAnywhere(t, rest, 5)
	for _, n := range rest { // on a busy machine, either node may lead when the stuck node returns
		harness.Until(t, "the new entries are applied", func() bool { return n.fsm.count() >= 15 })
		noError(t, n.raft.Snapshot().Error())
	}
	if stuck.raft.LastIndex() <= leader.raft.LastIndex() {
		t.Fatal("the former leader stepped down before it had appended its tail")
	}
	connect(nodes...)
	harness.Until(t, "the same snapshot is installed again and again", func() bool { return stuck.fsm.restores() > 5 })
	return stuck, leader, third
}

// applyAnywhere applies entries on any leader, because the leader may change on a busy machine.
func applyAnywhere(t *testing.T, nodes []*node, count int) {
	t.Helper()
	for done := 0; done < count; {
		if anyLeader(t, nodes).raft.Apply([]byte("x"), time.Second).Error() == nil {
			done++
		}
	}
}

func anyLeader(t *testing.T, nodes []*node) (leader *node) {
	t.Helper()
	harness.Until(t, "a leader", func() bool {
		for _, n := range nodes {
			if n.raft.State() == raft.Leader && n.raft.Barrier(time.Second).Error() == nil {
				leader = n
				return true
			}
		}
		return false
	})
	return leader
}
