package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Limits. They are far higher than a few nodes need, and low enough not to harm a node.
const (
	// CallBytesMax is the size of the largest body of a request or answer.
	CallBytesMax = 1 << 20

	inboundConnsMax  = 256
	handlersMax      = 64
	callsInFlightMax = 256
	idlePerPeerMax   = 4
	raftPoolPerPeer  = 3

	handshakeTimeout     = 3 * time.Second
	raftTimeoutDefault   = 3 * time.Second
	snapshotGraceDefault = time.Minute
	callTimeoutDefault   = 10 * time.Second
	idleTimeout          = 60 * time.Second
	remindEvery          = time.Minute
)

// Identity names a node and one life of its data folder.
type Identity struct {
	NodeID      string
	Incarnation string
}

// Peer is the node at the other end of a connection, as it described itself in the handshake. Only mutual TLS proves
// that.
type Peer struct {
	Identity
	ClusterID string // "" if it belongs to no cluster yet
	Addr      string // the other end of the TCP connection; not an address to connect to
}

// Config configures a Transport. Self, ClusterID, Member and Logger are required.
type Config struct {
	Addr      string                          // address to listen on
	Accept    func(net.Listener) net.Listener // wraps the listener, for example with TLS; default: does not
	Advertise string                          // address for connections from other nodes, which raft's configuration has; default: that of the listener

	Self      Identity
	ClusterID func() string // returns "" while this node belongs to no cluster; must not block
	Member    Member

	Dial        func(ctx context.Context, addr string) (net.Conn, error) // default: TCP
	RaftTimeout time.Duration                                            // for one request of raft; default 3 s; a snapshot may take longer
	AwayTimeout time.Duration                                            // for connecting to a node that was unreachable before; default RaftTimeout
	RemindEvery time.Duration                                            // between two log lines about a node that does not answer; default 1 min
	Logger      *slog.Logger

	handshakeTimeout time.Duration // tests set a shorter one
	snapshotGrace    time.Duration
	handlersMax      int
	idleTimeout      time.Duration
}

// Transport carries raft streams and calls between nodes over one TCP port.
type Transport struct {
	cfg      Config
	log      *slog.Logger
	listener net.Listener

	ctx     context.Context // ends at Close; parent of every handler's context
	cancel  context.CancelFunc
	group   sync.WaitGroup // accept loop, handshakes, calls, request filter, expiry of idle connections
	inbound *connSet
	raft    *raftTransport

	serving chan struct{} // slots for running handlers
	calling chan struct{} // slots for outgoing calls
	idle    *idleConns

	refusalsMu sync.Mutex
	refusals   map[Reason]time.Time // when each was last logged as a warning

	handlersMu sync.RWMutex
	handlers   map[CallKind]handler
}

// Listen opens the port and starts to serve. Raft streams wait until a raft.Raft uses Raft().
func Listen(cfg Config) (*Transport, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", cfg.Addr)
	if err != nil {
		return nil, fmt.Errorf("transport: cannot listen on %s: %w", cfg.Addr, err)
	}
	if cfg.Accept != nil {
		listener = cfg.Accept(listener)
	}
	ctx, cancel := context.WithCancel(context.Background())
	t := &Transport{
		cfg: cfg, log: cfg.Logger, listener: listener, ctx: ctx, cancel: cancel,
		inbound:  newConnSet(inboundConnsMax),
		serving:  make(chan struct{}, cfg.handlersMax),
		calling:  make(chan struct{}, callsInFlightMax),
		idle:     newIdleConns(cfg.idleTimeout),
		handlers: make(map[CallKind]handler),
		refusals: make(map[Reason]time.Time),
	}
	t.raft = newRaftTransport(t)
	t.group.Go(t.acceptLoop)
	t.group.Go(t.raft.filterRequests)
	t.group.Go(func() { t.idle.expire(ctx) })
	return t, nil
}

func (c *Config) complete() error {
	switch {
	case c.Self.NodeID == "" || c.Self.Incarnation == "":
		return errors.New("transport: node id and incarnation are required")
	case len(c.Self.NodeID) > stringBytesMax || len(c.Self.Incarnation) > stringBytesMax:
		return fmt.Errorf("transport: node id and incarnation have at most %d bytes", stringBytesMax)
	case c.ClusterID == nil || c.Member == nil || c.Logger == nil:
		return errors.New("transport: ClusterID, Member and Logger are required")
	}
	if c.Dial == nil {
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	setDefault(&c.RaftTimeout, raftTimeoutDefault)
	setDefault(&c.AwayTimeout, c.RaftTimeout)
	setDefault(&c.snapshotGrace, snapshotGraceDefault)
	setDefault(&c.RemindEvery, remindEvery)
	setDefault(&c.handshakeTimeout, handshakeTimeout)
	setDefault(&c.idleTimeout, idleTimeout)
	setDefault(&c.handlersMax, handlersMax)
	return nil
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Raft returns the raft.Transport of this node. It also implements raft.WithPreVote and raft.WithClose. Raft closes it
// when it shuts down, which only closes raft's streams: calls continue until Transport.Close.
func (t *Transport) Raft() raft.Transport { return t.raft }

// Addr returns the address of the listener.
func (t *Transport) Addr() string { return t.listener.Addr().String() }

// Advertised returns the address for connections from other nodes.
func (t *Transport) Advertised() string {
	if t.cfg.Advertise != "" {
		return t.cfg.Advertise
	}
	return t.Addr()
}

// Close closes all connections and waits for every goroutine of this package. The contexts of handlers end.
func (t *Transport) Close() error {
	t.cancel()
	err := t.listener.Close()
	raftErr := t.raft.Close()
	t.idle.closeAll()
	t.inbound.closeAll()
	t.group.Wait()
	t.inbound.wait()
	if errors.Is(err, net.ErrClosed) {
		err = nil // Close was called before
	}
	return errors.Join(err, raftErr)
}

const acceptRetryDelay = 50 * time.Millisecond

// acceptLoop continues after errors of Accept, such as too many open files. A node that stopped accepting connections
// would believe to be alive, while all others would not reach it.
func (t *Transport) acceptLoop() {
	var told time.Time
	for {
		raw, err := t.listener.Accept()
		if err != nil {
			if t.ctx.Err() != nil {
				return
			}
			if time.Since(told) >= t.cfg.RemindEvery {
				told = time.Now()
				t.log.Warn("transport: accept failed", "error", err)
			}
			select {
			case <-t.ctx.Done():
				return
			case <-time.After(acceptRetryDelay):
			}
			continue
		}
		t.admit(raw)
	}
}

// admit starts a goroutine for a new connection.
func (t *Transport) admit(raw net.Conn) {
	conn, ok := t.inbound.add(raw)
	if !ok {
		_ = raw.Close()
		return
	}
	t.group.Go(func() { t.receive(conn) })
}

// receive handles the handshake of an incoming connection and then serves it.
func (t *Transport) receive(conn *trackedConn) {
	h, ok := t.greet(conn)
	switch {
	case !ok:
		_ = conn.Close()
	case h.purpose == purposeRaft:
		t.raft.stream.hand(conn)
	default:
		t.serveCalls(conn, t.peerOf(h, conn))
	}
}

func (t *Transport) greet(conn *trackedConn) (hello, bool) {
	_ = conn.SetDeadline(time.Now().Add(t.cfg.handshakeTimeout))
	h, err := readHello(conn)
	if err != nil {
		t.log.Debug("transport: handshake failed", "remote", conn.RemoteAddr().String(), "error", err)
		return h, false
	}
	reason, detail := t.judge(h, t.peerOf(h, conn))
	if reason != ReasonNone {
		t.log.Log(t.ctx, t.levelOfRefusal(reason), "transport: handshake refused", "peer", h.sender.NodeID, "remote", conn.RemoteAddr().String(),
			"reason", reason.String(), "detail", detail)
	}
	if reason == ReasonNone { // before the other node learns that it was accepted
		conn.use.Store(int32(useOf(h.purpose)))
	}
	if err := t.reply(conn, reason, detail); err != nil || reason != ReasonNone {
		return h, false
	}
	t.raft.silent.heard(h.sender.NodeID)
	return h, conn.SetDeadline(time.Time{}) == nil
}

// levelOfRefusal lets a reason be a warning only now and then, because a refused node tries again several times a second.
func (t *Transport) levelOfRefusal(reason Reason) slog.Level {
	t.refusalsMu.Lock()
	defer t.refusalsMu.Unlock()
	if time.Since(t.refusals[reason]) < t.cfg.RemindEvery {
		return slog.LevelDebug
	}
	t.refusals[reason] = time.Now()
	return slog.LevelWarn
}

func (t *Transport) peerOf(h hello, conn net.Conn) Peer {
	return Peer{Identity: h.sender, ClusterID: h.cluster, Addr: conn.RemoteAddr().String()}
}

func (t *Transport) reply(conn net.Conn, reason Reason, detail string) error {
	frame, err := answer{reason: reason, cluster: t.cfg.ClusterID(), self: t.cfg.Self, detail: detail}.encode()
	if err != nil {
		return err
	}
	_ = conn.SetWriteDeadline(time.Now().Add(t.cfg.handshakeTimeout))
	_, err = conn.Write(frame)
	return err
}

// judge decides whether to accept a connection. For a raft stream all ids must match. A call may come from or go to a
// node without a cluster (to form or join one), which its handler then checks.
func (t *Transport) judge(h hello, peer Peer) (Reason, string) {
	ours := t.cfg.ClusterID()
	switch {
	case h.version != protocolVersion:
		return ReasonVersion, otherVersion(h.version)
	case h.purpose != purposeRaft && h.purpose != purposeCall:
		return ReasonPurpose, ""
	case h.receiver != t.cfg.Self.NodeID && (h.receiver != "" || h.purpose == purposeRaft):
		return ReasonReceiver, fmt.Sprintf("%q, here is %q", h.receiver, t.cfg.Self.NodeID)
	case h.purpose == purposeRaft && ours == "":
		return ReasonNotFormed, ""
	case h.cluster != ours && (h.purpose == purposeRaft || h.cluster != "" && ours != ""):
		return ReasonCluster, fmt.Sprintf("%q, here %q", h.cluster, ours)
	case h.purpose == purposeCall:
		return ReasonNone, ""
	}
	return t.judgeRaft(peer)
}

func (t *Transport) judgeRaft(peer Peer) (Reason, string) {
	if peer.NodeID == t.cfg.Self.NodeID {
		return ReasonSender, "it carries this node's own id"
	}
	if t.raft.stream.stopped() {
		return ReasonStopped, ""
	}
	return ReasonNone, ""
}

// connect connects to the receiver and performs the handshake. addr is its address in the cluster's configuration.
func (t *Transport) connect(ctx context.Context, addr string, h hello) (net.Conn, error) {
	frame, err := h.encode()
	if err != nil {
		return nil, err
	}
	conn, err := t.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	_ = conn.SetDeadline(time.Now().Add(t.cfg.handshakeTimeout))
	err = exchangeHello(conn, frame, h)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	return conn, nil
}

func exchangeHello(conn net.Conn, frame []byte, h hello) error {
	if _, err := conn.Write(frame); err != nil {
		return err
	}
	a, err := readAnswer(conn)
	if err != nil {
		return err
	}
	by := Peer{Identity: a.self, ClusterID: a.cluster, Addr: conn.RemoteAddr().String()}
	if a.reason != ReasonNone {
		return &RefusedError{Reason: a.reason, Detail: a.detail, By: by}
	}
	// The listener has already compared the ids, so this can only be a bug there.
	if h.receiver != "" && a.self.NodeID != h.receiver {
		return &RefusedError{Reason: ReasonReceiver, Detail: "accepted under another name", By: by}
	}
	return nil
}

// ClusterOf asks the node at the other end of a new connection for the id of its cluster. That is empty if it has none yet.
func ClusterOf(conn net.Conn) (string, error) {
	frame, err := hello{version: protocolVersion, purpose: purposeCall, sender: Identity{NodeID: "check", Incarnation: "check"}}.encode()
	if err != nil {
		return "", err
	}
	if _, err := conn.Write(frame); err != nil {
		return "", err
	}
	a, err := readAnswer(conn)
	return a.cluster, err
}
