package replica

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

// Status describes the cluster as this node sees it.
type Status struct {
	ClusterID        string
	NodeID           string
	Leader           Leader
	Term             uint64
	Applied          uint64 // raft index
	Revision         uint64
	Digest           string
	FailureTolerance int           // number of voters that can fail without stopping the cluster
	Leaderless       time.Duration // since the last word of a leader; 0 if there is one, or never was
	Nodes            []NodeStatus
	Asking           []Peer   // nodes that ask to be admitted and are not expected; only the leader knows them
	Warnings         []string // differences between this node's configuration and the cluster, and the warnings of all nodes
	Notices          []string // those of all nodes

	Forming *api.Forming // nil once this node has been in a cluster

	Level      int      // that the cluster uses; below fsm.Level, an upgrade is not finished
	OlderNodes []string // that must be upgraded before it can be finished
}

// NodeStatus is one node, member or not.
type NodeStatus struct {
	ID       string
	PeerAddr string
	HTTPAddr string
	Suffrage string // voter, nonvoter, or "" if it is not a member
	Status   string // alive, leaving, left, failed
	Applied  uint64
	Digest   string
	Version  string
	Keys     []string // short names of its present cluster keys

	Disk, DiskFree uint64 // bytes of its data folder's file system; 0 if they are unknown

	Backups  *BackupStatus // nil if the node does not report them
	Warnings []string      // what is wrong with the node, although it runs
	Notices  []string      // what needs attention, but must not fail a health check
}

// BackupStatus describes a node's automatic backups. It has the fields of api.NodeBackups, which explains them. Times are
// ages, so that the clocks of the nodes need not agree.
type BackupStatus struct {
	EveryMs      uint64 `json:"every_ms"`
	AgeMs        uint64 `json:"age_ms,omitempty"`
	OverdueMs    uint64 `json:"overdue_ms,omitempty"`
	Failing      bool   `json:"failing,omitempty"`
	Failure      string `json:"failure,omitempty"`
	FailureAgeMs uint64 `json:"failure_age_ms,omitempty"`
}

// Status asks every node for its status, in parallel. It takes at most half a second.
func (r *Replica) Status(ctx context.Context) Status {
	id := r.stores.Identity()
	st := Status{ClusterID: id.ClusterID, NodeID: id.NodeID, Leader: r.Leader(), Term: r.raft.CurrentTerm()}
	if last := r.raft.LastContact(); st.Leader.ID == "" && !last.IsZero() {
		st.Leaderless = time.Since(last)
	}
	nodes := map[string]fsm.Node{}
	var now uint64
	r.machine.view(func(s *fsm.State, applied uint64) {
		st.Applied, st.Revision, st.Digest, now = applied, s.Revision(), s.Digest().String(), s.Now()
		s.Nodes(func(n fsm.Node) bool {
			nodes[n.ID] = n
			st.Nodes = append(st.Nodes, NodeStatus{ID: n.ID, PeerAddr: n.PeerAddr, HTTPAddr: n.HTTPAddr, Version: parsePublished(n.Version).version, Status: "left"})
			return true
		})
	})
	for _, s := range r.configuration().Servers {
		st.Nodes = withServer(st.Nodes, s)
	}
	var calls sync.WaitGroup
	for i := range st.Nodes {
		calls.Go(func() { r.examine(ctx, &st.Nodes[i], nodes[st.Nodes[i].ID].LeavingUntil > now) })
	}
	calls.Wait()
	st.FailureTolerance = tolerance(st.Nodes)
	st.Asking = r.askers.list()
	st.Forming = r.formingStatus(st)
	st.Warnings, _ = r.reality.get()
	for _, n := range st.Nodes {
		st.Warnings = append(st.Warnings, n.Warnings...)
		st.Notices = append(st.Notices, n.Notices...)
	}
	st.Level = r.levels().inUse
	for _, n := range r.olderNodes(fsm.Level) {
		st.OlderNodes = append(st.OlderNodes, n.id)
	}
	return st
}

func withServer(nodes []NodeStatus, s raft.Server) []NodeStatus {
	suffrage := "nonvoter"
	if s.Suffrage == raft.Voter {
		suffrage = "voter"
	}
	for i := range nodes {
		if nodes[i].ID == string(s.ID) {
			nodes[i].Suffrage, nodes[i].PeerAddr = suffrage, string(s.Address)
			return nodes
		}
	}
	return append(nodes, NodeStatus{ID: string(s.ID), PeerAddr: string(s.Address), Suffrage: suffrage})
}

func (r *Replica) examine(ctx context.Context, n *NodeStatus, leaving bool) {
	if n.Suffrage == "" {
		return // it has left
	}
	answer, err := r.ownStatus(), error(nil)
	if n.ID != r.cfg.NodeID {
		answer, err = r.askStatus(ctx, Peer{ID: n.ID, Addr: r.addresses.locate(n.ID, n.PeerAddr)}, statusTimeout)
	}
	switch {
	case err != nil:
		n.Status = "failed"
		return
	case leaving:
		n.Status = "leaving"
	default:
		n.Status = "alive"
	}
	n.Applied, n.Digest, n.Version, n.Keys = answer.Applied, answer.Digest, answer.Version, answer.Keys
	n.Disk, n.DiskFree, n.Backups = answer.Disk, answer.DiskFree, answer.Backups
	n.Warnings, n.Notices = answer.Warnings, answer.Notices
}

func tolerance(nodes []NodeStatus) int {
	voters, healthy := 0, 0
	for _, n := range nodes {
		if n.Suffrage == "voter" {
			voters++
			if n.Status == "alive" || n.Status == "leaving" {
				healthy++
			}
		}
	}
	return max(0, healthy-(voters/2+1))
}

// Disk returns the size and the free bytes of the data folder's file system, or 0 and 0 without one.
func (r *Replica) Disk() (size, free uint64) { return store.Disk(r.cfg.DataDir) }

// Timings is a histogram of durations.
type Timings = store.Timings

// Timings returns how long this node's entries took to be committed and applied, and its appends to reach the disk.
func (r *Replica) Timings() (commits, appends *Timings) { return &r.commits, r.stores.Appends() }

// Ready reports whether this node is a voter in contact with the leader. If not, it returns what the node waits for.
func (r *Replica) Ready() (bool, string) {
	if _, divided := r.reality.get(); divided != "" {
		return false, divided
	}
	if reason := r.waiting.Load(); reason != nil && *reason != "" {
		return false, "waiting for " + *reason
	}
	s, in := r.server(r.cfg.NodeID)
	switch {
	case !r.confirmed.Load():
		return false, "waiting for a leader to confirm this node as a member"
	case !in:
		return false, "this node was removed from the cluster; restart it to let it join again"
	case s.Suffrage != raft.Voter:
		return false, "waiting for this node to catch up and become a voter"
	case r.Leader().ID == "":
		return false, "waiting for a leader"
	case !r.inTouch():
		return false, fmt.Sprintf("waiting for word from the leader %s, which may not reach this node at %s", r.Leader().ID, r.transport.Advertised())
	}
	return true, ""
}
