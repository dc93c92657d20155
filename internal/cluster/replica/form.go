package replica

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/transport"
)

// belong makes this node a member of a cluster: it forms one with the expected nodes, once, or joins the existing one.
// Afterwards it looks for the leader whenever raft does not know it.
func (r *Replica) belong(ctx context.Context) error {
	if err := r.resumeForming(ctx); err != nil {
		return ignoreDone(ctx, err)
	}
	for {
		moved := r.noteMove()
		switch {
		case r.stores.Identity().ClusterID == "":
			r.formOrJoin(ctx)
		case r.ballot.isBarred():
			r.vouch(ctx)
		case !r.confirmed.Load():
			r.confirm(ctx)
		case !r.inTouch() || moved && r.raft.State() != raft.Leader:
			// The leader may not know this node's address any more, or the node may no longer be a member.
			r.confirmed.Store(false)
		case r.duties.unpublished.Load():
			r.republish(ctx)
		case r.raftKnowsLeader():
			r.hint.Store(nil)
		default:
			r.findLeader(ctx)
		}
		if sleep(ctx, joinEvery) != nil {
			return nil
		}
	}
}

func (r *Replica) raftKnowsLeader() bool {
	if l := r.leading.Load(); l != nil && l.deposed.Load() {
		return false
	}
	_, id := r.raft.LeaderWithID()
	return id != ""
}

func ignoreDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// wait stores what this node is waiting for, for readiness and the log.
func (r *Replica) wait(reason string) {
	if old := r.waiting.Swap(&reason); reason != "" && (old == nil || *old != reason) {
		r.log.Info("waiting", "for", reason)
	}
}

// answerHello returns what another node needs to form or join a cluster.
func (r *Replica) answerHello(_ context.Context, peer transport.Peer, q helloRequest) (helloAnswer, error) {
	if q.Addr != "" && peer.NodeID != r.cfg.NodeID {
		r.addresses.name(peer.NodeID, q.Addr)
	}
	h := r.hello()
	h.Run, h.Cluster, h.Last, h.Remembers = r.run, r.cfg.Cluster, r.lastEntry(), r.memory.of(peer.NodeID, peer.Incarnation)
	h.Last.Index = r.stores.DurablePart(h.Last.Index) // others may vote only for a log with that entry, so it must outlast a power failure
	h.Voters = r.voterIDs()
	for _, s := range r.configuration().Servers {
		h.Members = append(h.Members, r.locate(s))
	}
	return h, nil
}

func (r *Replica) hello() helloAnswer {
	id := r.stores.Identity()
	h := helloAnswer{ID: id.NodeID, Incarnation: id.Incarnation, ClusterID: id.ClusterID, Expect: r.expected(), Term: r.raft.CurrentTerm()}
	if l := r.leading.Load(); l != nil && l.open.Load() {
		h.LeaderID, h.LeaderAddr, h.LeaderHTTP = r.cfg.NodeID, r.transport.Advertised(), r.cfg.HTTPAddr
	} else if addr, id := r.raft.LeaderWithID(); id != "" && string(id) != r.cfg.NodeID {
		h.LeaderID, h.LeaderAddr, h.LeaderHTTP = string(id), string(addr), r.Leader().HTTPAddr
	}
	return h
}

func (r *Replica) expected() []Peer {
	peers := slices.Clone(r.cfg.Expect)
	slices.SortFunc(peers, func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
	return peers
}

// formOrJoin is one attempt of a node without a cluster. If an expected node belongs to a cluster, this node will only
// join that one. To form a cluster, all expected nodes must confirm that they are empty and expect the same nodes.
func (r *Replica) formOrJoin(ctx context.Context) {
	expected := r.expected()
	members := []member{{ID: r.cfg.NodeID, Incarnation: r.stores.Identity().Incarnation, Addr: r.transport.Advertised()}}
	var missing, differing []string
	var awaited []api.AwaitedNode
	var joined *helloAnswer // a node that belongs to a cluster
	for _, g := range r.greetAll(ctx, slices.DeleteFunc(slices.Clone(expected), func(p Peer) bool { return p.ID == r.cfg.NodeID })) {
		p, h, err := g.peer, g.answer, g.err
		switch {
		case err != nil:
			text := p.ID + " at " + p.Addr
			if refused := (*transport.RefusedError)(nil); errors.As(err, &refused) && refused.Reason == transport.ReasonVersion {
				text += " (" + refused.Detail + ")"
			}
			missing = append(missing, text)
			awaited = append(awaited, absentNode(p, err))
		case h.ClusterID != "" && joined != nil && joined.ClusterID != h.ClusterID:
			r.wait(fmt.Sprintf("you to choose: the expected nodes %s and %s belong to different clusters. Stop the nodes of the one that you do not need, "+
				"move their data folders away and start them again", joined.ID, h.ID))
			r.awaited.Store(nil)
			return
		case h.ClusterID != "":
			joined = &h
		case !slices.Equal(h.Expect, expected) || h.Cluster != r.cfg.Cluster:
			differing = append(differing, p.ID)
			awaited = append(awaited, r.differingNode(p, h))
		default:
			members = append(members, member{ID: p.ID, Incarnation: h.Incarnation, Addr: p.Addr})
		}
	}
	slices.SortFunc(members, func(a, b member) int { return cmp.Compare(a.ID, b.ID) })
	founds := len(missing)+len(differing) == 0 && expected[0].ID == r.cfg.NodeID
	var hindrance string
	if joined == nil {
		hindrance = r.whyNotFound(ctx, members, founds)
	}
	r.unfounded.Store(joined == nil && hindrance == "" && len(missing) > 0)
	if joined != nil || hindrance != "" {
		awaited = nil // the other nodes would not help
	}
	r.awaited.Store(&awaited)
	switch {
	case joined != nil:
		r.join(ctx, *joined)
	case hindrance != "":
		r.wait(hindrance)
	case len(missing) > 0:
		r.wait("the first start needs all expected nodes; no answer from " + strings.Join(missing, ", "))
	case len(differing) > 0:
		r.wait("these nodes to expect the same nodes and to have the same cluster name as this one: " + strings.Join(differing, ", "))
	case expected[0].ID != r.cfg.NodeID:
		r.wait("node " + expected[0].ID + " to found the cluster")
	default:
		if err := r.found(ctx, members); err != nil && ctx.Err() == nil {
			r.log.Error("the cluster could not be founded", "error", err)
		}
	}
}

// whyNotFound returns what keeps empty nodes from forming a cluster, or "". With founds, it records that this node does so now.
func (r *Replica) whyNotFound(ctx context.Context, members []member, founds bool) string {
	if !r.cfg.Existing || store.MayFound(r.cfg.DataDir) {
		return ""
	}
	noData := fmt.Sprintf("the cluster's data: there is none in %s, and this cluster exists. Is the volume mounted? "+
		"If the data of all nodes is lost for good, start each once with --existing=false, and restore a backup", r.cfg.DataDir)
	if r.cfg.Founder == nil {
		return noData
	}
	candidate := ""
	if founds {
		candidate = r.stores.Identity().Incarnation
	}
	founder, err := r.cfg.Founder(ctx, candidate)
	isPresent := slices.ContainsFunc(members, func(m member) bool { return m.Incarnation == founder })
	switch {
	case err != nil:
		return "MySQL, which knows whether this cluster was founded before: " + err.Error()
	case isPresent, founder == "" && !founds:
		return ""
	}
	return noData
}

// AwaitsFounding reports whether the node would help to form a new cluster, and some of the other nodes do not answer yet.
func (r *Replica) AwaitsFounding() bool {
	return r.unfounded.Load() && r.stores.Identity().ClusterID == ""
}

func (r *Replica) greet(ctx context.Context, p Peer) (helloAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	return ask[helloAnswer](ctx, r.transport, p, callHello, helloRequest{Addr: r.transport.Advertised()})
}

// met stores the address of a node and those that it knows. It ignores a copy of a node's data folder.
func (r *Replica) met(at Peer, h helloAnswer) {
	for _, p := range h.Members {
		r.addresses.name(p.ID, p.Addr)
	}
	if r.electing.Load() == nil {
		return
	}
	if s, in := r.server(h.ID); in && h.ID != r.cfg.NodeID && cmp.Or(r.incarnationOf(h.ID), h.Incarnation) == h.Incarnation {
		r.addresses.saw(h.ID, string(s.Address), at.Addr)
	}
}

type greeting struct {
	peer   Peer
	answer helloAnswer
	err    error
}

// greetAll asks all nodes in parallel. It takes at most roundTimeout.
func (r *Replica) greetAll(ctx context.Context, peers []Peer) []greeting {
	out := make([]greeting, len(peers))
	var calls sync.WaitGroup
	for i, p := range peers {
		calls.Go(func() {
			h, err := r.greet(ctx, p)
			if err == nil {
				r.met(p, h)
			}
			out[i] = greeting{p, h, err}
		})
	}
	calls.Wait()
	return out
}

// found forms the cluster. The plan is on disk before other nodes learn of it, so that a founder that dies resumes it
// after its restart. If only some nodes knew the cluster, they could never elect a leader.
func (r *Replica) found(ctx context.Context, members []member) error {
	form := formRequest{ClusterID: "c-" + strings.ToLower(rand.Text()), Members: members}
	if err := r.stores.SetForming(form); err != nil {
		return err
	}
	return r.resumeForming(ctx)
}

func (r *Replica) resumeForming(ctx context.Context) error {
	var form formRequest
	found, err := r.stores.Forming(&form)
	if err != nil || !found {
		return err
	}
	if err := r.accept(ctx, form); err != nil {
		return err
	}
	for _, m := range form.Members {
		for m.ID != r.cfg.NodeID {
			callCtx, cancel := context.WithTimeout(ctx, roundTimeout)
			_, err := ask[struct{}](callCtx, r.transport, Peer{ID: m.ID, Addr: m.Addr}, callForm, form)
			cancel()
			if err == nil {
				break
			}
			r.awaited.Store(&[]api.AwaitedNode{absentNode(Peer{ID: m.ID, Addr: m.Addr}, err)})
			r.wait(fmt.Sprintf("node %s to accept the new cluster: %v", m.ID, err))
			if err := sleep(ctx, joinEvery); err != nil {
				return err
			}
		}
	}
	r.awaited.Store(nil)
	if r.cfg.DataDir == "" || r.cfg.Existing {
		return r.stores.ClearForming()
	}
	r.log.Warn("founded a new, empty cluster; now add \"existing: true\" to the configuration of its nodes, so that none founds another one when its volume is missing",
		"cluster", form.ClusterID, "data_dir", r.cfg.DataDir)
	return r.stores.ClearForming()
}

func (r *Replica) answerForm(ctx context.Context, _ transport.Peer, form formRequest) (struct{}, error) {
	self := r.stores.Identity()
	if self.ClusterID != "" && self.ClusterID != form.ClusterID {
		return struct{}{}, &RefusedError{Code: "member", Detail: "this node belongs to another cluster"}
	}
	peers := make([]Peer, 0, len(form.Members))
	mine := false
	for _, m := range form.Members {
		peers = append(peers, Peer{ID: m.ID, Addr: m.Addr})
		mine = mine || m.ID == self.NodeID && m.Incarnation == self.Incarnation
	}
	switch {
	case !mine:
		return struct{}{}, &RefusedError{Code: CodeOtherFolder, Detail: "this node's data folder is not the one that agreed to form"}
	case !slices.Equal(peers, r.expected()):
		return struct{}{}, &RefusedError{Code: "expect", Detail: "this node expects another set of nodes"}
	}
	return struct{}{}, r.accept(ctx, form)
}

// accept makes this node an initial member, and stores that on disk. It may be repeated.
func (r *Replica) accept(ctx context.Context, form formRequest) error {
	end, err := r.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err := r.stores.SetClusterID(form.ClusterID); err != nil {
		return err
	}
	r.awaited.Store(nil)
	var conf raft.Configuration
	for _, m := range form.Members {
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Addr)})
	}
	err = r.raft.BootstrapCluster(conf).Error()
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("store the first configuration: %w", err)
	}
	return nil
}

// ClusterID returns the id of the cluster to which this node belongs, or "".
func (r *Replica) ClusterID() string { return r.stores.Identity().ClusterID }
