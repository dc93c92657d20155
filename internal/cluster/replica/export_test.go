package replica

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/transport"
)

// These functions give tests access to raft itself, to show how it behaves without this package.

// VerifyLeader calls raft's own check.
func (r *Replica) VerifyLeader() error { return r.raft.VerifyLeader().Error() }

// BeginVerifyLeader starts raft's own check, and returns only when raft waits for the answers. Raft takes such
// requests in order from a queue of 64, so it has taken the first when twice as many more have been accepted.
func (r *Replica) BeginVerifyLeader() raft.Future {
	first := r.raft.VerifyLeader()
	for range 2 * 64 {
		r.raft.VerifyLeader()
	}
	return first
}

// RaftTerm returns raft's current term.
func (r *Replica) RaftTerm() uint64 { return r.raft.CurrentTerm() }

// RaftStats returns raft's own description of its state.
func (r *Replica) RaftStats() map[string]string { return r.raft.Stats() }

// Append adds raw entries to the local log, and does not wait for other nodes.
func (r *Replica) Append(data []byte) { r.raft.Apply(data, 0) }

// Snapshot takes a snapshot now.
func (r *Replica) Snapshot() error { return r.raft.Snapshot().Error() }

// AddNonvoter asks raft itself to add a member that does not vote.
func (r *Replica) AddNonvoter(id, addr string) error {
	return r.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, 0).Error()
}

// BeginRemoval asks raft itself to remove a member, even while a command is under way.
func (r *Replica) BeginRemoval(id string) raft.Future {
	return r.raft.RemoveServer(raft.ServerID(id), 0, 0)
}

// HoldChange begins a change of the membership that lasts until the returned function is called.
func (r *Replica) HoldChange() (end func()) {
	r.changing <- struct{}{}
	return func() { <-r.changing }
}

// CheckMembers returns an error if a member has a lower level.
func (r *Replica) CheckMembers(level int) error {
	_, err := r.allowedLevel(level)
	return err
}

// ExportedOutcome translates raft's errors.
var ExportedOutcome = outcome

// MarkRestoring leaves the folder in the state that a crash in the middle of a restore would leave.
func (r *Replica) MarkRestoring(voters int) error {
	return r.stores.MarkRestoring(store.Restoring{Voters: voters})
}

// Beat sends a heartbeat to another node, as the leader of a term would.
func (r *Replica) Beat(to string, term uint64) error {
	server, _ := r.server(to)
	out := r.transport.Raft()
	self := out.EncodePeer(raft.ServerID(r.cfg.NodeID), out.LocalAddr())
	return out.AppendEntries(server.ID, server.Address, &raft.AppendEntriesRequest{Term: term, Leader: self,
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.cfg.NodeID), Addr: self}}, &raft.AppendEntriesResponse{})
}

// LastEntry returns the last entry of the node's log.
func (r *Replica) LastEntry() transport.Entry { return r.lastEntry() }

// SlowApply makes each entry take longer to apply, until the node leads.
func (r *Replica) SlowApply(by time.Duration) {
	r.machine.onChanges(func([]fsm.Change) { time.Sleep(by) })
}

// SnapshotThreshold returns how many entries raft needs for a snapshot from now on.
func (r *Replica) SnapshotThreshold() uint64 {
	r.paceSnapshots()
	return r.raft.ReloadableConfig().SnapshotThreshold
}
