package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/transport/raftlog"
)

// raftTransport is raft's own network transport with additions. It connects by id and address, so that each stream
// names its receiver. It keeps this node out of elections if Member requires that, refuses terms that no election can
// have reached, and delays entries for unreachable nodes: see absences. See also SetHeartbeatHandler.
type raftTransport struct {
	inner  *raft.NetworkTransport
	stream *streamLayer
	member Member
	away   absences
	silent outages

	consumer chan raft.RPC
	done     chan struct{}
	stop     sync.Once
}

var (
	_ raft.Transport   = (*raftTransport)(nil)
	_ raft.WithPreVote = (*raftTransport)(nil)
	_ raft.WithClose   = (*raftTransport)(nil)
)

func newRaftTransport(t *Transport) *raftTransport {
	stream := newStreamLayer(t)
	inner := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  stream,
		MaxPool: raftPoolPerPeer,
		Timeout: t.cfg.RaftTimeout,
		Logger:  raftlog.New(t.cfg.Logger),
	})
	return &raftTransport{
		inner: inner, stream: stream, member: t.cfg.Member, silent: outages{log: t.cfg.Logger, every: t.cfg.RemindEvery},
		consumer: make(chan raft.RPC), done: make(chan struct{}),
	}
}

// filterRequests checks requests between the network and raft. Heartbeats have a separate path.
func (r *raftTransport) filterRequests() {
	for {
		select {
		case rpc := <-r.inner.Consumer():
			r.deliver(rpc)
		case <-r.done:
			return
		}
	}
}

func (r *raftTransport) deliver(rpc raft.RPC) {
	if empty, err := r.check(rpc.Command); err != nil {
		rpc.Respond(empty, err)
		return
	}
	select {
	case r.consumer <- rpc:
	case <-r.done:
		rpc.Respond(nil, raft.ErrTransportShutdown)
	}
}

// termStepMax limits how much one request may raise the term. A request with the highest number would prevent all
// further elections.
const termStepMax = 1 << 32

// check returns why a request must not reach raft, with the empty response for it.
func (r *raftTransport) check(command any) (empty any, err error) {
	term, votes := uint64(0), true
	switch c := command.(type) {
	case *raft.RequestVoteRequest:
		empty, term, votes = &raft.RequestVoteResponse{}, c.Term, r.member.MayVote(Entry{Term: c.LastLogTerm, Index: c.LastLogIndex})
	case *raft.RequestPreVoteRequest:
		empty, term, votes = &raft.RequestPreVoteResponse{}, c.Term, r.member.MayVote(Entry{Term: c.LastLogTerm, Index: c.LastLogIndex})
	case *raft.TimeoutNowRequest:
		empty, votes = &raft.TimeoutNowResponse{}, r.member.MayStand()
	case *raft.AppendEntriesRequest:
		empty, term = &raft.AppendEntriesResponse{}, c.Term
	case *raft.InstallSnapshotRequest:
		empty, term = &raft.InstallSnapshotResponse{}, c.Term
	}
	switch {
	case term > termStepMax && term-termStepMax > r.member.Term():
		r.stream.transport.log.Warn("transport: request refused", "error", ErrTermStep, "term", term)
		return empty, ErrTermStep
	case !votes:
		return empty, ErrVotesRefused
	}
	return nil, nil
}

// Close closes raft's streams. Raft calls it when it shuts down.
func (r *raftTransport) Close() error {
	r.stop.Do(func() { close(r.done) })
	err := r.inner.Close() // closes the stream layer
	r.inner.CloseStreams()
	r.stream.closeDialed()
	return err
}

func (r *raftTransport) Consumer() <-chan raft.RPC { return r.consumer }

// SetHeartbeatHandler passes a heartbeat to the handler only if it changes neither the node's term nor its role. Raft
// calls the handler beside its main loop, so that a slow disk does not cause an election. With a heartbeat of a later
// term, that would be unsafe (hashicorp/raft#695): a leader that waits for requests would write the next one into its
// log as if it led that term, and the real leader's entry with the same index and term would never replace it. So the
// main loop gets such heartbeats, like all other requests.
func (r *raftTransport) SetHeartbeatHandler(handler func(raft.RPC)) {
	r.inner.SetHeartbeatHandler(func(rpc raft.RPC) {
		if beat, ok := rpc.Command.(*raft.AppendEntriesRequest); !ok || !r.member.Follows(beat.Term) {
			r.deliver(rpc)
			return
		}
		if empty, err := r.check(rpc.Command); err != nil {
			rpc.Respond(empty, err)
			return
		}
		handler(rpc)
	})
}

// LocalAddr returns the advertised address, which raft writes into its headers and compares with its configuration.
func (r *raftTransport) LocalAddr() raft.ServerAddress {
	return raft.ServerAddress(r.stream.transport.Advertised())
}

// EncodePeer returns the sender's address for raft's requests, which a voter stores as the candidate that it voted for.
// If this node has moved, it adds its id: another node may have used the same address in the same term, and raft treats
// equal addresses as the same candidate.
func (r *raftTransport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	if r.member.Moved() {
		addr = named(id, addr)
	}
	return r.inner.EncodePeer(id, addr)
}

// DecodePeer returns the address without the id.
func (r *raftTransport) DecodePeer(peer []byte) raft.ServerAddress {
	encoded := r.inner.DecodePeer(peer)
	if _, addr, ok := splitNamed(encoded); ok {
		return raft.ServerAddress(addr)
	}
	return encoded
}

func (r *raftTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := r.inner.AppendEntriesPipeline(id, named(id, target))
	if err != nil {
		return nil, err
	}
	return newPipeline(inner, id, r.member), nil
}

func (r *raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		err := r.inner.AppendEntries(id, named(id, target), req, resp)
		r.away.beat(id, err)
		return r.noted(id, err)
	}
	if err := r.awaitReturn(id, req.Term); err != nil {
		return err
	}
	limitCommit(req)
	if err := r.noted(id, r.inner.AppendEntries(id, named(id, target), req, resp)); err != nil {
		return err
	}
	return admitAnswer(r.member, id, req, resp)
}

// noted logs nodes that do not answer. It ignores errors that come from this node's own shutdown.
func (r *raftTransport) noted(id raft.ServerID, err error) error {
	if !r.stream.stopped() {
		r.silent.note(id, err)
	}
	return err
}

func (r *raftTransport) awaitReturn(id raft.ServerID, term uint64) error {
	return r.away.await(id, func() bool { return r.member.Leads(term, string(id)) })
}

func (r *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if !r.member.MayStand() {
		*resp = raft.RequestVoteResponse{}
		return nil
	}
	return r.noted(id, r.inner.RequestVote(id, named(id, target), req, resp))
}

func (r *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !r.member.MayStand() {
		*resp = raft.RequestPreVoteResponse{}
		return nil
	}
	return r.noted(id, r.inner.RequestPreVote(id, named(id, target), req, resp))
}

func (r *raftTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return r.inner.TimeoutNow(id, named(id, target), req, resp)
}

// named adds the receiver's id to the target. Raft's transport connects and pools by target alone, so two nodes that
// used the same address at different times could otherwise share a pooled stream.
func named(id raft.ServerID, target raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + string(target))
}

// splitNamed splits the result of named. Addresses have no '@', but ids may.
func splitNamed(target raft.ServerAddress) (id, addr string, ok bool) {
	at := strings.LastIndexByte(string(target), '@')
	if at <= 0 {
		return "", "", false
	}
	return string(target[:at]), string(target[at+1:]), true
}

// streamLayer provides raft's transport with streams after their handshake.
type streamLayer struct {
	transport *Transport
	accepted  chan net.Conn
	done      chan struct{}
	stop      sync.Once

	mu     sync.Mutex
	dialed map[net.Conn]struct{}
}

var (
	errStreamClosed = errors.New("raft stream layer closed")
	errNoStream     = errors.New("no raft stream")
)

func newStreamLayer(t *Transport) *streamLayer {
	return &streamLayer{transport: t, accepted: make(chan net.Conn), done: make(chan struct{}), dialed: make(map[net.Conn]struct{})}
}

// hand passes an accepted stream to raft's transport, which then owns it.
func (s *streamLayer) hand(conn net.Conn) {
	select {
	case s.accepted <- conn:
	case <-s.done:
		_ = conn.Close()
	}
}

func (s *streamLayer) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accepted:
		return conn, nil
	case <-s.done:
		return nil, errStreamClosed
	}
}

func (s *streamLayer) Addr() net.Addr { return s.transport.listener.Addr() }

// Close closes the stream layer, but not the listener, which also accepts calls.
func (s *streamLayer) Close() error {
	s.stop.Do(func() { close(s.done) })
	return nil
}

func (s *streamLayer) stopped() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// Dial opens a raft stream within RaftTimeout. target is a result of named.
func (s *streamLayer) Dial(target raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	id, addr, ok := splitNamed(target)
	if !ok {
		return nil, fmt.Errorf("raft target %q names no node", target)
	}
	t := s.transport
	cluster := t.cfg.ClusterID()
	if cluster == "" {
		return nil, errors.New("this node belongs to no cluster")
	}
	timeout := t.cfg.RaftTimeout
	if t.raft.away.isAway(raft.ServerID(id)) {
		timeout = min(timeout, t.cfg.AwayTimeout) // so that lost packets do not cost a whole timeout after the node is back
	}
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	conn, err := t.connect(ctx, t.cfg.Member.Locate(id, addr), hello{purpose: purposeRaft, cluster: cluster, sender: t.cfg.Self, receiver: id})
	if err != nil {
		return nil, fmt.Errorf("%w to node %q: %w", errNoStream, id, err)
	}
	return s.track(conn)
}

// track remembers an outgoing stream, because raft's transport does not close those in use.
func (s *streamLayer) track(conn net.Conn) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped() {
		_ = conn.Close()
		return nil, errStreamClosed
	}
	s.dialed[conn] = struct{}{}
	return &dialedConn{Conn: conn, layer: s}, nil
}

func (s *streamLayer) closeDialed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.dialed {
		_ = conn.Close()
	}
	clear(s.dialed)
}

type dialedConn struct {
	net.Conn
	layer *streamLayer
}

func (c *dialedConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.dialed, c.Conn)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}
