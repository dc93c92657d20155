package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/transport"
)

// The cluster decides who becomes a member: a node joins if this leader expects its id, or if an operator admits it.

// askers has the nodes that ask the leader to be admitted and are not expected.
type askers struct {
	mu    sync.Mutex
	nodes map[string]asker
}

type asker struct {
	node fsm.Node
	seen time.Time
}

const (
	askersMax   = 16
	askerLapses = 5 * time.Second // a node asks several times per second
	admitWait   = time.Second     // for a node that was started a moment ago
)

func (a *askers) add(n fsm.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, have := range a.nodes {
		if time.Since(have.seen) > askerLapses {
			delete(a.nodes, id)
		}
	}
	if a.nodes == nil {
		a.nodes = map[string]asker{}
	}
	if _, known := a.nodes[n.ID]; known || len(a.nodes) < askersMax {
		a.nodes[n.ID] = asker{node: n, seen: time.Now()}
	}
}

func (a *askers) get(id string) (fsm.Node, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	have, ok := a.nodes[id]
	return have.node, ok && time.Since(have.seen) <= askerLapses
}

func (a *askers) list() (out []Peer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, have := range a.nodes {
		if time.Since(have.seen) <= askerLapses {
			out = append(out, Peer{ID: id, Addr: have.node.PeerAddr})
		}
	}
	slices.SortFunc(out, byID)
	return out
}

func (r *Replica) expects(id string) bool {
	return slices.ContainsFunc(r.cfg.Expect, func(p Peer) bool { return p.ID == id })
}

// mayJoin returns an error if a node must not become or remain a member. in reports whether raft's configuration
// already has its id, as server.
func (r *Replica) mayJoin(ctx context.Context, peer transport.Peer, q joinRequest, server raft.Server, in bool) error {
	n := q.Node
	known := fsm.Node{Incarnation: n.Incarnation}
	r.View(func(s *fsm.State) {
		if have, ok := s.Node(n.ID); ok {
			known = have
		}
	})
	switch {
	case peer.ClusterID == "" && q.Cluster != r.cfg.Cluster:
		return &RefusedError{Code: CodeOtherCluster, Detail: fmt.Sprintf("node %s belongs to the cluster named %q and node %s to %q; "+
			"correct the addresses in expect, or the name (cluster)", r.cfg.NodeID, r.cfg.Cluster, n.ID, q.Cluster)}
	case in && known.Incarnation != n.Incarnation:
		return r.otherFolder(ctx, peer, n, Peer{ID: n.ID, Addr: string(server.Address)})
	case in && string(server.Address) != n.PeerAddr:
		h, err := r.greet(ctx, Peer{ID: n.ID, Addr: string(server.Address)})
		if err == nil && h.Incarnation == n.Incarnation && h.Run != q.Run {
			return &RefusedError{Code: CodeRunsElsewhere, Detail: fmt.Sprintf("node %s runs at %s, and the data folder at %s is a copy of its own. "+
				"To move the node, stop that process first. To add a node, start it with a node_id of its own and an empty data folder", n.ID, server.Address, n.PeerAddr)}
		}
	case in:
	case q.WasVoter:
		return &RefusedError{Code: CodeRemoved, Detail: fmt.Sprintf("node %s was removed from the cluster; restart it to let it join again", n.ID)}
	case !r.expects(n.ID):
		r.askers.add(n)
		return &RefusedError{Code: CodeNotExpected, Detail: fmt.Sprintf("the cluster %s does not expect a node %s. If it belongs there, admit it: quiesce node admit %s. "+
			"If not, correct expect in its configuration, which names a node of that cluster", r.describe(), n.ID, n.ID)}
	}
	return nil
}

// otherFolder returns the refusal of a node whose id belongs to a member with another data folder, at the address old.
func (r *Replica) otherFolder(ctx context.Context, peer transport.Peer, n fsm.Node, old Peer) error {
	if peer.ClusterID != "" {
		return &RefusedError{Code: CodeReplaced, Detail: fmt.Sprintf("the cluster has another data folder for node %s since, at %s. If that one is to stay, this one can go. If not: %s",
			n.ID, old.Addr, startEmpty(n.ID))}
	}
	if h, err := r.greet(ctx, old); err == nil && h.Incarnation != n.Incarnation {
		return &RefusedError{Code: CodeOtherFolder, Detail: fmt.Sprintf("the cluster %s has a node %s already, which runs at %s. Give this node another node_id, "+
			"or correct expect in its configuration, which names a node of that cluster", r.describe(), n.ID, old.Addr)}
	}
	r.askers.add(n)
	return &RefusedError{Code: CodeOtherFolder, Detail: fmt.Sprintf("node %s is a member of the cluster %s, and its data is not in this node's data folder. Is the volume mounted? "+
		"If the data is permanently lost, admit the node with its empty folder: quiesce node admit %s", n.ID, r.describe(), n.ID)}
}

// describe returns the cluster's name, if it has one, and its nodes.
func (r *Replica) describe() string {
	text := r.cfg.Cluster
	if text != "" {
		text += " "
	}
	text += "("
	for i, s := range r.configuration().Servers {
		if i > 0 {
			text += ", "
		}
		text += string(s.ID)
	}
	return text + ")"
}

// AdmitNode admits a node that no configuration expects, or a node that returns with an empty data folder. If that is
// not possible, it returns a *RefusedError.
func (r *Replica) AdmitNode(ctx context.Context, id string) error {
	l := r.leading.Load()
	if l == nil || !l.open.Load() {
		return &RefusedError{Code: CodeNotLeader, Detail: "this node does not lead"}
	}
	n, asks := r.askers.get(id)
	for began := time.Now(); !asks; n, asks = r.askers.get(id) { // it may just have been started
		if server, in := r.server(id); in {
			if h, err := r.greet(ctx, r.locate(server)); err == nil && h.ClusterID != "" {
				return nil // it is a member, and runs with its own data
			}
		}
		if time.Since(began) > admitWait || sleep(ctx, joinEvery) != nil {
			return &RefusedError{Code: CodeNodeNotFound, Detail: fmt.Sprintf("no node %s asks to be admitted; start it with a node of this cluster in expect, and try again", id)}
		}
	}
	end, err := r.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err := l.round(ctx); err != nil {
		return err
	}
	if server, in := r.server(id); in {
		if h, err := r.greet(ctx, r.locate(server)); err == nil && h.Incarnation != n.Incarnation {
			return &RefusedError{Code: CodeUnsafe, Detail: fmt.Sprintf("node %s runs at %s; stop it first", id, server.Address)}
		}
		if err := r.remove(ctx, l, server); err != nil {
			return err
		}
	}
	_, err = r.admit(ctx, l, n, raft.Server{}, false)
	return outcome(err)
}
