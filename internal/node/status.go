package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/explain"
)

// status returns the cluster as this node sees it.
func (n *Node) status(ctx context.Context) api.Cluster {
	st := n.replica.Status(ctx)
	out := api.Cluster{ID: st.ClusterID, Node: st.NodeID, Leader: st.Leader.ID, Term: st.Term, Index: st.Revision, AppliedIndex: st.Applied,
		Digest: st.Digest, FailureTolerance: st.FailureTolerance, Nodes: make([]api.Node, 0, len(st.Nodes))}
	if st.Leader.HTTPAddr != "" {
		out.LeaderURL = httpapi.BaseURL(!n.security.open(), st.Leader.HTTPAddr)
	}
	out.Notices = st.Notices
	out.Forming = st.Forming
	out.Warnings, out.LeaderlessMs = st.Warnings, uint64(st.Leaderless.Milliseconds())

	for _, node := range st.Asking {
		out.Asking = append(out.Asking, api.AskingNode{ID: node.ID, PeerAddr: node.Addr})
	}
	for _, node := range st.Nodes {
		out.Nodes = append(out.Nodes, api.Node{ID: node.ID, Status: node.Status, Suffrage: node.Suffrage, PeerAddr: node.PeerAddr, HTTPAddr: node.HTTPAddr,
			AppliedIndex: node.Applied, Digest: node.Digest, Version: node.Version, ClusterKeys: node.Keys, DiskBytes: node.Disk, DiskFreeBytes: node.DiskFree,
			Backups: (*api.NodeBackups)(node.Backups)})
	}

	out.WayBack = api.WayBackClosed
	if st.Level < fsm.Level {
		out.WayBack, out.OlderNodes, out.AwaitingUpgrade = api.WayBackOpen, st.OlderNodes, explain.AwaitingUpgrade()
	}
	return out
}

var (
	descCommits  = prometheus.NewDesc("quiesce_raft_commit_seconds", "Time from sending a log entry until it is committed and applied, while this node leads.", nil, nil)
	descAppends  = prometheus.NewDesc("quiesce_raft_fsync_seconds", "Time to append entries to this node's log and sync it.", nil, nil)
	descDisk     = prometheus.NewDesc("quiesce_disk_size_bytes", "Size of the file system of this node's data folder.", nil, nil)
	descDiskFree = prometheus.NewDesc("quiesce_disk_free_bytes", "What this node can still write to its data folder.", nil, nil)
)

// collectLog exports the metrics of this node's Raft log and its disk.
func (n *Node) collectLog(out chan<- prometheus.Metric) {
	if size, free := n.replica.Disk(); size > 0 {
		out <- prometheus.MustNewConstMetric(descDisk, prometheus.GaugeValue, float64(size))
		out <- prometheus.MustNewConstMetric(descDiskFree, prometheus.GaugeValue, float64(free))
	}

	commits, appends := n.replica.Timings()
	for d, timings := range map[*prometheus.Desc]*replica.Timings{descCommits: commits, descAppends: appends} {
		count, sum, upTo := timings.Seconds()
		out <- prometheus.MustNewConstHistogram(d, count, sum, upTo)
	}
}
