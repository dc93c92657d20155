package replica

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/transport"
)

// addresses has the addresses at which other nodes were found. Raft uses the addresses in its stored configuration,
// which only a leader can change. If a majority of the nodes has moved, they must find each other without a leader.
type addresses struct {
	mu    sync.Mutex
	found map[string]sighting
	named map[string]string // addresses that the nodes published
}

type sighting struct {
	stored string // in raft's configuration when the address was found; if that has changed since, it is newer
	at     string
}

const namedMax = 64

// locate returns the node's present address. stored is its address in raft's configuration.
func (a *addresses) locate(id, stored string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s, ok := a.found[id]; ok && s.stored == stored {
		return s.at
	}
	return stored
}

func (a *addresses) saw(id, stored, at string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.found == nil {
		a.found = map[string]sighting{}
	}
	if stored == at {
		delete(a.found, id)
	} else {
		a.found[id] = sighting{stored: stored, at: at}
	}
}

func (a *addresses) name(id, addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.named == nil {
		a.named = map[string]string{}
	}
	if _, known := a.named[id]; known || len(a.named) < namedMax {
		a.named[id] = addr
	}
}

func (a *addresses) names() (out []Peer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, addr := range a.named {
		out = append(out, Peer{ID: id, Addr: addr})
	}
	return out
}

// locate returns a member of raft's configuration with its present address.
func (r *Replica) locate(s raft.Server) Peer {
	return Peer{ID: string(s.ID), Addr: r.addresses.locate(string(s.ID), string(s.Address))}
}

// noteMove checks whether this node's address differs from the one in raft's configuration, and returns the result.
func (r *Replica) noteMove() bool {
	self, in := r.server(r.cfg.NodeID)
	moved := in && string(self.Address) != r.transport.Advertised()
	r.moved.Store(moved)
	return moved
}

// raftMember is the part of the replica that the transport uses.
type raftMember struct{ r *Replica }

var _ transport.Member = raftMember{}

func (m raftMember) Term() uint64 {
	if running := m.r.electing.Load(); running != nil {
		return running.CurrentTerm()
	}
	return 0
}

func (m raftMember) MayVote(last transport.Entry) bool {
	return m.r.holdsConfiguration() && m.r.ballot.mayVote(last)
}

func (m raftMember) MayStand() bool {
	return m.r.holdsConfiguration() && m.r.ballot.mayVote(m.r.lastEntry())
}

func (m raftMember) Follows(term uint64) bool {
	running := m.r.electing.Load()
	return running != nil && running.State() == raft.Follower && running.CurrentTerm() == term
}

func (m raftMember) Leads(term uint64, follower string) bool {
	running := m.r.electing.Load()
	if running == nil || running.State() != raft.Leader || running.CurrentTerm() != term {
		return false
	}
	_, in := m.r.server(follower)
	return in
}

func (m raftMember) AwaitDurable(index uint64) error { return m.r.stores.AwaitDurable(index) }

func (m raftMember) Acknowledged(follower string, last transport.Entry) {
	m.r.memory.acknowledged(follower, last, m.r.incarnationOf)
}

func (m raftMember) Locate(id, addr string) string { return m.r.addresses.locate(id, addr) }

func (m raftMember) Moved() bool { return m.r.moved.Load() }
