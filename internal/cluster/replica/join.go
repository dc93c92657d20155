package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/transport"
)

// node returns this node's public information.
func (r *Replica) node() fsm.Node {
	id := r.stores.Identity()
	sources, targets := r.duties.servers()
	return fsm.Node{ID: id.NodeID, Incarnation: id.Incarnation, HTTPAddr: r.cfg.HTTPAddr, PeerAddr: r.transport.Advertised(),
		Version: published{version: r.cfg.Version, level: fsm.Level}.String(), Sources: sources, Targets: targets}
}

// elsewhere returns all addresses at which another process of the cluster may run, including this node's former
// addresses.
func (r *Replica) elsewhere() []Peer {
	self := Peer{ID: r.cfg.NodeID, Addr: r.transport.Advertised()}
	seen := map[Peer]bool{}
	var out []Peer
	add := func(p Peer) {
		if p != self && p.Addr != "" && !seen[p] {
			seen[p] = true
			out = append(out, p)
		}
	}
	if r.electing.Load() != nil {
		for _, s := range r.configuration().Servers {
			add(Peer{ID: string(s.ID), Addr: string(s.Address)})
		}
	}
	r.View(func(s *fsm.State) {
		s.Nodes(func(n fsm.Node) bool { add(Peer{ID: n.ID, Addr: n.PeerAddr}); return true })
	})
	for _, p := range append(r.addresses.names(), r.cfg.Expect...) {
		add(p)
	}
	return out
}

// findLeader asks the other nodes for the leader, and stores the answer for forwarding while raft does not know it. A
// node that was removed, or has lost contact with the leader, still serves its last requests.
func (r *Replica) findLeader(ctx context.Context) (helloAnswer, bool) {
	return r.leaderAmong(r.greetAll(ctx, r.elsewhere()))
}

func (r *Replica) leaderAmong(greetings []greeting) (helloAnswer, bool) {
	var best helloAnswer
	for _, g := range greetings {
		h := g.answer
		if g.err == nil && h.LeaderID != "" && h.LeaderID != r.cfg.NodeID && h.Term > best.Term {
			best = h
		}
	}
	if best.LeaderID == "" {
		r.hint.Store(nil)
		return best, false
	}
	if best.LeaderHTTP != "" {
		r.hint.Store(&Leader{ID: best.LeaderID, HTTPAddr: best.LeaderHTTP})
	}
	return best, true
}

// confirm asks the leader whether this node is still a voter of its cluster, and asks to join if it is not.
func (r *Replica) confirm(ctx context.Context) {
	if l := r.leading.Load(); l != nil && l.ready.Load() {
		if !l.listed.Load() {
			r.wait("the cluster to store the addresses of this node")
			return // if it loses the lead before, it must join like any other node
		}
		r.confirmedNow()
		return
	}
	greetings := r.greetAll(ctx, r.elsewhere())
	h, ok := r.leaderAmong(greetings)
	if !ok {
		r.wait(r.missingLeader(greetings))
		return
	}
	r.join(ctx, h)
}

func (r *Replica) confirmedNow() {
	if err := r.settle(); err != nil {
		r.wait(err.Error())
		return
	}
	r.lastJoin.Store(int64(time.Since(r.started)))
	r.wasVoter = true
	r.confirmed.Store(true)
	r.wait("")
}

// inTouch reports whether this node leads, or has recently received a message from the leader. Without one, the leader
// may not reach this node, even if the node reaches the leader.
func (r *Replica) inTouch() bool {
	silence := max(silenceMin, silenceElections*r.cfg.ElectionTimeout)
	return r.raft.State() == raft.Leader || time.Since(r.raft.LastContact()) < silence || time.Since(r.started)-time.Duration(r.lastJoin.Load()) < silence
}

// A node that has received no message from the leader for this time is not ready, and asks to join again.
const (
	silenceMin       = 2 * time.Second
	silenceElections = 5 // election timeouts
)

func (r *Replica) join(ctx context.Context, h helloAnswer) {
	if h.LeaderID == "" {
		r.wait("the cluster of node " + h.ID + " to have a leader")
		return
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	a, err := ask[joinAnswer](ctx, r.transport, Peer{ID: h.LeaderID, Addr: h.LeaderAddr}, callJoin,
		joinRequest{Node: r.node(), Run: r.run, Cluster: r.cfg.Cluster, Copied: r.doubtful(), WasVoter: r.wasVoter})
	if err != nil {
		r.refusedJoin(h, err)
		return
	}
	if err := r.stores.SetClusterID(a.ClusterID); err != nil {
		r.wait(err.Error())
		return
	}
	if r.catchUp == 0 {
		r.catchUp = max(a.LastIndex, 1)
	}
	replayed := r.replay.reached(r.machine.appliedIndex(), a.Applied)
	if !a.Voter || r.raft.AppliedIndex() < r.catchUp || !replayed {
		r.wait("this node to catch up and become a voter")
		return
	}
	r.catchUp = 0
	r.replay = replayTarget{}
	r.confirmedNow()
}

// refusedJoin ends the process if this node must not continue, and waits if an operator can change the answer.
func (r *Replica) refusedJoin(leader helloAnswer, err error) {
	var refused *RefusedError
	switch {
	case errors.As(err, &refused) && refused.Code == CodeRunsElsewhere:
		err = fmt.Errorf("%w: %s", ErrRunsElsewhere, refused.Detail)
		r.fatal(err)
	case errors.As(err, &refused) && refused.Code == CodeReplaced:
		err = fmt.Errorf("%w: %s", ErrReplaced, refused.Detail)
		r.fatal(err)
	case errors.As(err, &refused) && refused.Code == CodeNotLeader: // its term is just beginning or ending
		r.wait("a leader")
		return
	case errors.As(err, &refused):
		err = errors.New(refused.Detail)
	}
	r.wait(fmt.Sprintf("the leader %s to admit this node: %v", leader.LeaderID, err))
}

// answerJoin handles another node's request to join: it publishes the node, and adds it as a non-voter if it is not a
// member. promote makes it a voter later.
func (r *Replica) answerJoin(ctx context.Context, peer transport.Peer, q joinRequest) (joinAnswer, error) {
	l := r.leading.Load()
	if l == nil || !l.open.Load() {
		return joinAnswer{}, &RefusedError{Code: CodeNotLeader, Detail: "this node does not lead"}
	}
	n := q.Node
	if n.ID != peer.NodeID || n.Incarnation != peer.Incarnation || n.PeerAddr == "" {
		return joinAnswer{}, &RefusedError{Code: "malformed", Detail: "the request does not speak for its sender"}
	}
	end, err := r.beginChange(ctx)
	if err != nil {
		return joinAnswer{}, err
	}
	defer end()
	server, in := r.server(n.ID)
	if err := r.refuseTooOld(n); err != nil {
		return joinAnswer{}, err
	}
	if err := r.mayJoin(ctx, peer, q, server, in); err != nil {
		return joinAnswer{}, err
	}
	if err := l.round(ctx); err != nil {
		return joinAnswer{}, err
	}
	if in && q.Copied && string(server.Address) != n.PeerAddr {
		// The process with the original folder may only be paused. It must not have a vote when it continues.
		if err := r.remove(ctx, l, server); err != nil {
			return joinAnswer{}, err
		}
		in = false
	}
	return r.admit(ctx, l, n, server, in)
}

// admit changes a member's address in place, or adds a non-voter, and publishes the node. Removing and adding a member
// instead would shrink the quorum meanwhile.
func (r *Replica) admit(ctx context.Context, l *leadership, n fsm.Node, server raft.Server, in bool) (joinAnswer, error) {
	voter := in && server.Suffrage == raft.Voter
	if !in || string(server.Address) != n.PeerAddr {
		if err := r.vacate(n); err != nil {
			return joinAnswer{}, err
		}
		r.log.Info("admitting node", "peer", n.ID, "addr", n.PeerAddr, "voter", voter)
		if err := r.place(raft.ServerID(n.ID), n.PeerAddr, voter); err != nil {
			return joinAnswer{}, err
		}
	}
	if err := r.putNode(ctx, l, n); err != nil {
		return joinAnswer{}, err
	}
	return joinAnswer{ClusterID: r.stores.Identity().ClusterID, Voter: voter, LastIndex: r.raft.LastIndex(), Applied: r.machine.appliedIndex()}, nil
}

// beginChange waits briefly for its turn: raft allows one change of the membership at a time, and most take
// milliseconds.
func (r *Replica) beginChange(ctx context.Context) (end func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	select {
	case r.changing <- struct{}{}:
		return func() { <-r.changing }, nil
	case <-ctx.Done():
		return nil, &RefusedError{Code: CodeChangeRunning, Detail: "another change of the membership is under way; try again"}
	}
}

// place stores a node's address in raft's configuration, and adds the node if necessary.
func (r *Replica) place(id raft.ServerID, addr string, voter bool) error {
	add := r.raft.AddNonvoter
	if voter {
		add = r.raft.AddVoter
	}
	return add(id, raft.ServerAddress(addr), r.raft.GetConfiguration().Index(), applyTimeout).Error()
}

// vacate frees an address that is still stored for another node, which has moved, too, because raft allows each address
// only once. Until the other node joins with its new address, its stored address is one that cannot be resolved.
func (r *Replica) vacate(n fsm.Node) error {
	for _, s := range r.configuration().Servers {
		if string(s.Address) != n.PeerAddr || string(s.ID) == n.ID {
			continue
		}
		unknown := string(s.ID) + ".moved.invalid:1"
		if now := r.locate(s).Addr; now != n.PeerAddr {
			r.addresses.saw(string(s.ID), unknown, now)
		}
		return r.place(s.ID, unknown, s.Suffrage == raft.Voter)
	}
	return nil
}

func (r *Replica) server(id string) (raft.Server, bool) {
	servers := r.configuration().Servers
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return s.ID == raft.ServerID(id) })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// publishSelf stores the leader's own address in raft's configuration and in the state. Other nodes do that by joining.
func (r *Replica) publishSelf(ctx context.Context, l *leadership) error {
	for {
		end, err := r.beginChange(ctx)
		if err == nil {
			server, in := r.server(r.cfg.NodeID)
			_, err = r.admit(ctx, l, r.node(), server, in)
			end()
		}
		if err == nil {
			l.listed.Store(true)
			return nil
		}
		if sleep(ctx, joinEvery) != nil {
			return nil
		}
	}
}

// promote makes a non-voter a voter after it has caught up twice in a row within one term, which means that its last
// index was at or past this leader's commit index at the time of the question. It must also have replayed its log.
func (r *Replica) promote(ctx context.Context, l *leadership) error {
	caught := map[raft.ServerID]*replayTarget{}
	for {
		if sleep(ctx, promoteEvery) != nil {
			return nil
		}
		for _, s := range r.configuration().Servers {
			if s.Suffrage == raft.Voter {
				continue
			}
			asked := r.raft.CommitIndex()
			st, err := r.askStatus(ctx, r.locate(s), statusTimeout)
			if err != nil || st.LastIndex < asked || st.Term != l.term {
				delete(caught, s.ID)
				continue
			}

			applied := r.machine.appliedIndex()
			if target := caught[s.ID]; target == nil {
				caught[s.ID] = &replayTarget{index: applied}
			} else if target.reached(st.Applied, applied) {
				delete(caught, s.ID)
				r.makeVoter(ctx, s)
			}
		}
	}
}

func (r *Replica) makeVoter(ctx context.Context, s raft.Server) {
	end, err := r.beginChange(ctx)
	if err != nil {
		return // the next round tries again
	}
	defer end()
	future := r.raft.GetConfiguration()
	if err := r.raft.AddVoter(s.ID, s.Address, future.Index(), applyTimeout).Error(); err != nil {
		r.log.Warn("node not promoted yet", "peer", string(s.ID), "error", err)
		return
	}
	r.log.Info("node is a voter", "peer", string(s.ID))
}

func (r *Replica) askStatus(ctx context.Context, p Peer, within time.Duration) (statusAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return ask[statusAnswer](ctx, r.transport, p, callStatus, struct{}{})
}

const (
	statusTimeout = 500 * time.Millisecond
	healthTimeout = 3 * time.Second // a voter that takes longer does not count when a member leaves
)

func (r *Replica) ownStatus() statusAnswer {
	a := statusAnswer{Term: r.raft.CurrentTerm(), LastIndex: r.raft.LastIndex(), Version: r.cfg.Version, Warnings: r.ownWarnings()}
	a.Disk, a.DiskFree = r.Disk()
	if r.cfg.Notices != nil {
		a.Notices = r.cfg.Notices()
	}
	if r.cfg.Keys != nil {
		a.Keys = r.cfg.Keys()
	}
	if r.cfg.Backups != nil {
		a.Backups = r.cfg.Backups()
	}
	r.machine.view(func(s *fsm.State, applied uint64) { a.Applied, a.Digest = applied, s.Digest().String() })
	return a
}
