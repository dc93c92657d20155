package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/transport"
)

// DepartConfig configures how a node leaves.
type DepartConfig struct {
	DrainDelay time.Duration // between the announcement and leaving, so that clients and balancers stop using the node, and other stopping nodes announce themselves
	QuorumWait time.Duration // how long to wait for another voter if stopping would cost the quorum
	StopOnly   bool          // stop without leaving the cluster

	// Settle is called after the drain, while a leader can still log entries. It may be nil.
	Settle func(context.Context)
}

// Departure describes how a node has left.
type Departure struct {
	Left   bool   // the node was removed from the cluster, and the removal is committed
	Reason string // why it only stopped, with the next safe step
}

// Announce reports to the leader that this node will stop, so that other nodes know, above all those that stop at the
// same time. If it fails, nothing is lost.
func (r *Replica) Announce(ctx context.Context, within time.Duration) error {
	return r.untilLeader(ctx, func(to Peer) error {
		if to.ID == r.cfg.NodeID {
			_, err := r.answerStop(ctx, r.self(), stopRequest{WithinMs: uint64(within.Milliseconds())})
			return err
		}
		_, err := ask[struct{}](ctx, r.transport, to, callStop, stopRequest{WithinMs: uint64(within.Milliseconds())})
		return err
	})
}

func (r *Replica) self() transport.Peer {
	id := r.stores.Identity()
	return transport.Peer{Identity: transport.Identity{NodeID: id.NodeID, Incarnation: id.Incarnation}, ClusterID: id.ClusterID}
}

// Depart removes this node from the cluster if that is safe. The node serves and forwards requests until Depart
// returns, and may then be stopped. It announces itself, waits, and hands over leadership; then the new leader removes
// it. A leader never removes itself.
func (r *Replica) Depart(ctx context.Context, cfg DepartConfig) Departure {
	if r.stores.Identity().ClusterID == "" {
		return Departure{Reason: "the node belongs to no cluster yet"}
	}
	deadline := time.Now().Add(cfg.DrainDelay + r.leaveWithin())
	if r.drain(ctx, cfg) != nil {
		return Departure{Reason: "there was no time left to leave"}
	}
	if cfg.Settle != nil {
		cfg.Settle(ctx)
	}
	if len(r.voters()) == 1 && r.voterIDs()[0] == r.cfg.NodeID {
		return Departure{Reason: "the last voter cannot leave; its data folder keeps the state"}
	}
	standing, absent := dispensable, []string(nil)
	if r.stopping(r.cfg.NodeID) == 0 { // nodes that announced their stop will not come back for this one
		standing, absent = r.standing(ctx, cfg.StopOnly)
	}
	if standing == needed {
		standing = r.awaitRelief(ctx, cfg, absent)
		deadline = time.Now().Add(r.leaveWithin())
	}
	switch standing {
	case needed:
		return Departure{Reason: "leaving is not safe, so this node stays a member; the cluster has no quorum until it or another member is back"}
	case quorumLost:
		return Departure{Reason: "the cluster has no quorum, so its members stay as they are"}
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return r.leave(ctx, cfg)
}

// leaveWithin returns how long a departure may take besides DrainDelay and QuorumWait. A node that fails to leave only stays a
// member, whereas Docker kills it after ten seconds.
func (r *Replica) leaveWithin() time.Duration { return 4 * max(time.Second, r.cfg.ElectionTimeout) }

// drain announces the stop, and returns when DrainDelay has passed. The announcement may take that long, or the time of an election.
func (r *Replica) drain(ctx context.Context, cfg DepartConfig) error {
	drained := time.Now().Add(cfg.DrainDelay)
	announcing, cancel := context.WithTimeout(ctx, max(cfg.DrainDelay, r.leaveWithin()/4))
	defer cancel()
	if err := r.Announce(announcing, cfg.DrainDelay+cfg.QuorumWait+2*applyTimeout); err != nil {
		r.log.Warn("could not announce the departure", "error", err)
	}
	return sleep(ctx, time.Until(drained))
}

// leave hands over the leadership, and has this node removed unless it should stay a member.
func (r *Replica) leave(ctx context.Context, cfg DepartConfig) Departure {
	others := r.stopping(r.cfg.NodeID)
	if err := r.handOver(ctx, ""); err != nil {
		return Departure{Reason: fmt.Sprintf("leadership could not be handed over, stopping in place: %v", err)}
	}
	switch {
	case cfg.StopOnly:
		return Departure{Reason: "membership is kept by configuration"}
	case others > 0:
		return Departure{Reason: "several nodes are stopping; all keep their membership, so that any of them can start the cluster again"}
	}
	return r.beRemoved(ctx)
}

// stopping returns the number of voters, except one, that have announced to stop.
func (r *Replica) stopping(except string) int {
	n := 0
	r.View(func(s *fsm.State) {
		for _, v := range r.voters() {
			node, ok := s.Node(string(v.ID))
			if ok && node.ID != except && node.LeavingUntil > s.Now() {
				n++
			}
		}
	})
	return n
}

// handOver transfers leadership to a voter, or to the most advanced healthy one if to is "". It first stops its own
// proposals, because entries that arrive during a transfer make it fail. It tries only once: after a failed transfer, a
// second one can make raft refuse all commands.
func (r *Replica) handOver(ctx context.Context, to string) error {
	l := r.leading.Load()
	if l == nil || l.deposed.Load() {
		return nil
	}
	best, err := r.successor(ctx, to) // this may take some time, in which clients are still served
	l.open.Store(false)
	if err != nil {
		return err
	}
	limit := applyTimeout // the end of ctx itself is no failure, because a successful transfer ends the context of a task
	if deadline, limited := ctx.Deadline(); limited {
		limit = min(limit, time.Until(deadline))
	}
	if err := r.transferWhenSettled(best, limit); err != nil {
		return r.checkTransfer(ctx, l, best, err)
	}
	select {
	case <-l.ended:
		return nil
	case <-ctx.Done(): // the term cannot end while one of its tasks waits here
		return nil
	case <-time.After(applyTimeout):
		return errors.New("still leading after the transfer")
	}
}

// transferWhenSettled asks raft for the transfer as soon as no entry is under way. Raft gives a transfer only one election timeout, and
// counts the successor as behind until this node's own disk has every entry, which can take longer.
func (r *Replica) transferWhenSettled(to raft.Server, limit time.Duration) error {
	expired := time.After(limit)
	r.sending.Lock()
	defer r.sending.Unlock()
	if r.lastSent != nil {
		select {
		case <-r.lastSent:
		case <-expired:
			return errors.New("the last entry is not committed yet")
		}
	}

	future := r.raft.LeadershipTransferToServer(to.ID, to.Address)
	done := make(chan error, 1)
	go func() { done <- future.Error() }() // raft limits it by the election timeout, unless raft itself fails
	select {
	case err := <-done:
		return err
	case <-expired:
		return errors.New("no answer")
	}
}

// checkTransfer returns nil if a transfer has taken effect although raft reports a failure. Raft steps down only after it has stored
// the new term, which takes seconds on a slow disk. Meanwhile this node must forward requests instead of accepting them.
func (r *Replica) checkTransfer(ctx context.Context, l *leadership, to raft.Server, failure error) error {
	theirs, err := r.askStatus(ctx, r.locate(to), statusTimeout)
	if err != nil || theirs.Term <= l.term {
		return fmt.Errorf("transfer to %s: %w", to.ID, failure)
	}
	l.deposed.Store(true)
	return nil
}

// successor returns the voter that is to lead next, if it answers. Raft sends it the entries that it lacks.
func (r *Replica) successor(ctx context.Context, id string) (raft.Server, error) {
	if id == "" {
		voters := r.healthy(ctx, r.cfg.NodeID, 1)
		if len(voters) == 0 {
			return raft.Server{}, errors.New("no other voter answers")
		}
		return voters[0], nil
	}
	server, in := r.server(id)
	if !in || server.Suffrage != raft.Voter {
		return server, fmt.Errorf("node %s is not a voter now; start it, and wait until `quiesce status` shows it as one", id)
	}
	if _, err := r.askStatus(ctx, r.locate(server), healthTimeout); err != nil {
		return server, fmt.Errorf("node %s does not answer at %s", id, server.Address)
	}
	return server, nil
}

// Transfer transfers leadership to the most advanced healthy voter. If it fails, this node accepts proposals again.
func (r *Replica) Transfer(ctx context.Context) error { return r.TransferTo(ctx, "") }

// TransferTo is Transfer to a chosen node. It changes nothing if that node leads already.
func (r *Replica) TransferTo(ctx context.Context, id string) error {
	l := r.leading.Load()
	switch {
	case l == nil || l.deposed.Load():
		return ErrNotLeader
	case id == r.cfg.NodeID:
		return nil
	case id != "" && !r.knows(id):
		return &RefusedError{Code: CodeNodeNotFound, Detail: "the cluster knows no node " + id}
	}
	if err := r.handOver(ctx, id); err != nil {
		l.open.Store(l.ready.Load())
		return &RefusedError{Code: "transfer_failed", Detail: err.Error()}
	}
	return nil
}

// beRemoved asks the leader to remove this node until there is an answer, even if the leader changes. If the answer is
// unknown, it checks the configuration of the other nodes.
func (r *Replica) beRemoved(ctx context.Context) Departure {
	err := r.untilLeader(ctx, func(to Peer) error {
		_, err := ask[removeAnswer](ctx, r.transport, to, callRemove, struct{}{})
		return err
	})
	var refused *RefusedError
	switch {
	case err == nil:
		return Departure{Left: true}
	case errors.As(err, &refused) && refused.Code == CodeUnsafe: // the advice in its text is for a person who removes a node
		return Departure{Reason: "leaving is not safe, because too few voters would remain; this node stays a member"}
	case errors.As(err, &refused) && ctx.Err() == nil:
		return Departure{Reason: "stopping in place, leaving is not safe: " + refused.Detail}
	default:
		return Departure{Reason: fmt.Sprintf("stopping in place, the removal could not be confirmed: %v", err)}
	}
}

// untilLeader calls the leader until it answers, or refuses for a permanent reason.
func (r *Replica) untilLeader(ctx context.Context, call func(to Peer) error) error {
	var last error
	for {
		h := r.hello()
		if h.LeaderID == "" {
			h, _ = r.findLeader(ctx)
		}
		if h.LeaderID != "" {
			err := call(Peer{ID: h.LeaderID, Addr: h.LeaderAddr})
			var refused *RefusedError
			if err == nil || errors.As(err, &refused) && refused.Code != CodeNotLeader && refused.Code != CodeChangeRunning {
				return err
			}
			last = err
		}
		if err := sleep(ctx, tickEvery); err != nil {
			return errors.Join(last, err)
		}
	}
}

func (r *Replica) answerStop(ctx context.Context, peer transport.Peer, q stopRequest) (struct{}, error) {
	l := r.leading.Load()
	if l == nil || !l.open.Load() {
		return struct{}{}, &RefusedError{Code: CodeNotLeader, Detail: "this node does not lead"}
	}
	_, err := r.propose(ctx, l, []fsm.Op{{Command: fsm.MarkLeaving{ID: peer.NodeID, Incarnation: peer.Incarnation, WithinMs: q.WithinMs}}})
	return struct{}{}, err
}

func (r *Replica) answerRemove(ctx context.Context, peer transport.Peer, _ struct{}) (removeAnswer, error) {
	if others := r.stopping(peer.NodeID); others > 0 {
		return removeAnswer{}, &RefusedError{Code: CodeManyStopping, Detail: "another voter is stopping too; all keep their membership, so that any of them can start the cluster again"}
	}
	err := r.removeSafely(ctx, peer.NodeID, false)
	return removeAnswer{Removed: err == nil}, err
}

// RemoveNode removes a member for good at an operator's request, if that is safe.
func (r *Replica) RemoveNode(ctx context.Context, id string) error {
	if !r.knows(id) { // repeating a removal is no error, but an unknown name is
		return &RefusedError{Code: CodeNodeNotFound, Detail: "the cluster knows no node " + id}
	}
	return r.removeSafely(ctx, id, true)
}

// knows reports whether a node is a member, or has been one.
func (r *Replica) knows(id string) bool {
	_, member := r.server(id)
	var published bool
	r.View(func(s *fsm.State) { _, published = s.Node(id) })
	return member || published
}

// removeSafely removes a member if the remaining ones can continue at once. A configuration is in force as soon as it
// is appended, so the voters that answer must be a quorum of the new one. At least MinVoters must remain, so that an
// acknowledged write is on two disks.
func (r *Replica) removeSafely(ctx context.Context, id string, forGood bool) error {
	l := r.leading.Load()
	if l == nil || !l.open.Load() {
		return &RefusedError{Code: CodeNotLeader, Detail: "this node does not lead"}
	}
	if id == r.cfg.NodeID {
		return &RefusedError{Code: CodeUnsafe, Detail: "a leader does not remove itself; transfer leadership first with `quiesce node lead` or POST /v1/cluster/transfer, or send the node SIGTERM"}
	}
	end, err := r.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()
	if server, in := r.server(id); in {
		err = r.remove(ctx, l, server)
	}
	if err != nil || !forGood {
		return err
	}
	return r.forgetRemoved(ctx, l, id)
}

// remove deletes a member from the configuration. The caller must have called beginChange.
func (r *Replica) remove(ctx context.Context, l *leadership, server raft.Server) error {
	id, index := string(server.ID), r.raft.GetConfiguration().Index()
	if server.Suffrage == raft.Voter {
		if err := r.checkRemoval(ctx, id); err != nil {
			return err
		}
	}
	if err := r.keepLevelInUse(ctx, l); err != nil {
		return err
	}
	if err := l.round(ctx); err != nil {
		return err
	}
	r.log.Info("removing node", "peer", id)
	return outcome(r.raft.RemoveServer(server.ID, index, applyTimeout).Error())
}

func (r *Replica) checkRemoval(ctx context.Context, id string) error {
	voters := len(r.voters())
	remain := voters - 1
	if remain < r.cfg.MinVoters {
		return &RefusedError{Code: CodeUnsafe, Detail: fmt.Sprintf("%d voters would remain, at least %d must; stop the node in place instead: send it SIGTERM", remain, r.cfg.MinVoters)}
	}
	healthy := r.healthy(ctx, id, quorumOf(remain))
	if len(healthy) >= remain/2+1 {
		return nil
	}
	dead := ""
	for _, v := range r.voters() {
		if string(v.ID) != id && !contains(healthy, v) {
			dead = string(v.ID)
		}
	}
	return &RefusedError{Code: CodeUnsafe, Detail: fmt.Sprintf(
		"only %d of the %d voters that would remain answer, so the cluster would lose its majority; first start node %s again or, if it is permanently lost, remove it: quiesce node rm %s", len(healthy), remain, dead, dead)}
}

func contains(servers []raft.Server, s raft.Server) bool {
	for _, have := range servers {
		if have.ID == s.ID {
			return true
		}
	}
	return false
}
