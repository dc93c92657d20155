package reach

import (
	"context"
	"maps"
	"slices"
	"time"
)

// fasterBy is how many times as fast as the leader's disk another node's must be. All nodes append the same entries, so their
// times can be compared. If all disks are slow, no node is that much better, and the leadership stays.
const fasterBy = 4

// leaveSlowDisk hands over if this node's disk is slow and another node's is not. Every write waits for the leader's disk.
func (t *Task) leaveSlowDisk(ctx context.Context) {
	perAppend, slow := t.Cluster.Pace()
	if !slow {
		return
	}
	q := Question{Ports: t.Cluster.Ports(), Within: max(ServerWithin, t.PortWithin)}
	if t.Cluster.Survey(ctx, q).faster(t.Prober.node, perAppend) == "" { // so that the servers are not asked in vain
		return
	}
	q.Servers = t.usedServers()
	if faster := t.surveyOwnServers(ctx, q).faster(t.Prober.node, perAppend); faster != "" {
		t.handOver(ctx, faster, "this node's disk is slow: a write takes "+perAppend.Round(time.Millisecond).String())
	}
}

// faster returns the node with the fastest disk among the nodes that are much faster than the leader and can do all its work, or "".
func (s Survey) faster(leader string, perAppend time.Duration) (best string) {
	for _, node := range slices.Sorted(maps.Keys(s)) {
		report := s[node]
		reachedBy, _ := s.Port(node)
		able := node != leader && !report.Resting && len(reachedBy) > 0 && covers(report.Servers, s[leader].Servers)
		muchFaster := report.Append > 0 && report.Append*fasterBy <= perAppend
		if able && muchFaster && (best == "" || report.Append < s[best].Append) {
			best = node
		}
	}
	return best
}
