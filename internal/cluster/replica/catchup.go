package replica

import "github.com/quiescehq/quiesce/fsm"

// replayTarget is the entry that a joining node must have applied. Raft counts an entry as applied once it is queued for the state
// machine, which may be seconds earlier after a restart. A node that got the lead in that time would serve nobody until its replay ended.
type replayTarget struct{ index uint64 }

// reached reports whether a node has applied what the leader had at the first call. The target never rises, so that a node also
// reaches it under load. It falls with the leader's index, which the restore of a backup may lower.
func (t *replayTarget) reached(byNode, byLeader uint64) bool {
	if t.index == 0 || byLeader < t.index {
		t.index = byLeader
	}
	return byNode >= t.index
}

// appliedIndex returns the index of the last entry that has reached the state.
func (m *machine) appliedIndex() (index uint64) {
	m.view(func(_ *fsm.State, applied uint64) { index = applied })
	return index
}
