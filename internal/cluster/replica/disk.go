package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

const (
	diskCheckEvery = time.Second
	// On a node that is short of processor time, an append of up to strainedAppendMax may only have waited for a processor.
	strainedAppendMax = time.Second

	snapshotBytesMin = 1 << 20 // a restart applies fewer bytes of entries in about the time that it needs anyway
)

// Pace returns how long an append to this node's log takes at present, or 0 if that is unknown, and whether the disk counts as slow.
func (r *Replica) Pace() (perAppend time.Duration, slow bool) {
	perAppend, slow = r.stores.Pace()
	excused := perAppend < strainedAppendMax && r.cfg.Strained != nil && r.cfg.Strained()
	return perAppend, slow && !excused
}

// watchDisk ends a node whose data folder is gone, paces snapshots, and logs a slow disk each minute. The other loops of a follower
// cannot do that, because they wait for the network.
func (r *Replica) watchDisk(ctx context.Context) error {
	var said time.Time
	for sleep(ctx, diskCheckEvery) == nil {
		r.stores.CheckPresent()
		r.paceSnapshots()
		if warning := r.diskWarning(); warning != "" && time.Since(said) > sayEvery {
			said = time.Now()
			r.log.Warn(warning)
		}
	}
	return nil
}

// paceSnapshots makes raft take a snapshot at its next check if the entries since the last one are larger than the state. Raft
// counts only entries, and a restart would have to apply a few large ones again, which can take far longer than loading the state.
func (r *Replica) paceSnapshots() {
	config := r.raft.ReloadableConfig()
	config.SnapshotThreshold = r.cfg.raftConfig().SnapshotThreshold
	if r.machine.logged.Load() >= max(snapshotBytesMin, r.machine.size.Load()) {
		config.SnapshotThreshold = 1
	}
	_ = r.raft.ReloadConfig(config) // raft accepts any threshold, and has validated the other values at its start
}

func (r *Replica) diskWarning() string {
	perAppend, slow := r.Pace()
	if !slow {
		return ""
	}
	return fmt.Sprintf("the disk of node %s is slow: a write takes %s; check the disk and what else uses it", r.cfg.NodeID, perAppend.Round(time.Millisecond))
}

// ownWarnings returns what is wrong with this node, although it runs.
func (r *Replica) ownWarnings() (all []string) {
	if r.cfg.Warnings != nil {
		all = r.cfg.Warnings()
	}
	if warning := r.diskWarning(); warning != "" {
		all = append(all, warning)
	}
	if r.raft.State() == raft.Leader {
		if why := r.whyBelowLevelMin(); why != "" {
			all = append(all, "the cluster accepts no changes, and no cache is kept up to date, because "+why)
		}
	}
	return all
}
