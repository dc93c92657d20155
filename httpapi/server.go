package httpapi

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/cluster/overload"
	"github.com/quiescehq/quiesce/internal/errorrate"
	"github.com/quiescehq/quiesce/internal/selfreport"
)

const (
	headerReadMax = 5 * time.Second
	bodyReadMax   = 10 * time.Second
	idleMax       = 2 * time.Minute
	// A waiting request sends its answer after api.ParkMaxMs at the latest; the rest is for a slow client.
	writeMax = (api.ParkMaxMs + 30_000) * time.Millisecond
	// Above this size of all headers, net/http answers 431 by itself, without a problem. This package already refuses
	// more than api.HeaderBytesMax.
	headerBytesHard = 4 * api.HeaderBytesMax
	closeMax        = 5 * time.Second
	inFlightPoll    = 5 * time.Millisecond
)

// Config has the dependencies of a Server. All from Replica to Transactions are required.
type Config struct {
	Node            string
	Version         string
	ConfigFile      string // the path of the node's configuration, for advice; may be empty
	Replica         Replica
	Status          func(context.Context) api.Cluster // as this node sees the cluster
	Mappings        Mappings
	Servers         Servers
	Outbox          Outbox
	Relays          Relays
	Reconciliations Reconciliations
	Caches          Caches
	// Transactions is empty unless this node leads.
	Transactions Transactions
	Backups      Backups                // nil: there are no backups
	Collectors   []prometheus.Collector // additional metrics for /metrics
	Page         http.Handler           // serves /ui/; nil: there is no web page
	Access       Access
	Dial         func(ctx context.Context, addr string) (net.Conn, error) // connects to the HTTP port of the leader; nil: TCP
	TLS          bool                                                     // the nodes' HTTP ports use TLS
	Log          *slog.Logger
	// DrainMax limits how long Serve waits for running requests after its context has ended. 0 means 10 s.
	DrainMax time.Duration
	// Overload is shared with the listener of the node. If it is nil, the server has a monitor of its own.
	Overload *overload.Monitor
	// Errors is shared with the webhooks of the node. If it is nil, the server has a ledger of its own.
	Errors *errorrate.Ledger

	// So is Reports.
	Reports *selfreport.Board
}

// Access determines how callers are identified. The zero value requires a token for every request.
type Access struct {
	Open          bool                   // every caller is an administrator, without a token
	Administrator func(token.Token) bool // reports whether a token belongs to a cluster key; nil: none does
	Hosts         []string               // names, in lower case, by which callers without a token may address the node, besides those of the members
}

// Server is one node's HTTP server.
type Server struct {
	cfg     Config
	rep     Replica
	log     *slog.Logger
	engine  *gin.Engine
	huma    huma.API
	metrics *metrics
	forward *forwarder
	ops     map[string]batchable // by the names of package api
	rules   map[string]rule      // by method and path
	reads   reads
	missing []string // operations that have no level

	keepaliveSchema *huma.Schema // see fastKeepalive

	fenceless sync.Map // its keys are the sources without a usable fence table; see checkFences

	notReady  atomic.Pointer[string] // the reason; nil if ready
	inFlight  atomic.Int64
	bodies    *room
	answers   *room
	leading   leading
	boot      string        // beginning of the ids of requests without one: it differs between nodes and starts
	requests  atomic.Uint64 // number of ids that were given
	conns     *connections
	streams   atomic.Int64
	parked    tickets
	reports   reports
	stale     staleReports
	outdated  outdatedTokens
	presence  presence
	admission admission
	turnstile turnstile
	renewals  turnstile
	trunks    trunks
	leaderURL leaderURL
	busy      map[string]func(*gin.Context) bool // see fast
	bodyMax   time.Duration                      // time for reading a body
	draining  chan struct{}                      // closed by the first Drain
	drain     sync.Once
}

// New returns a Server that is not ready yet; see SetReady.
func New(cfg Config) (*Server, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Overload == nil {
		cfg.Overload = overload.NewMonitor(cfg.Log)
	}
	if cfg.Reports == nil {
		cfg.Reports = &selfreport.Board{}
	}
	if cfg.Errors == nil {
		cfg.Errors = &errorrate.Ledger{}
	}
	if cfg.DrainMax == 0 {
		cfg.DrainMax = 10 * time.Second
	}
	s := &Server{cfg: cfg, rep: cfg.Replica, log: cfg.Log, ops: map[string]batchable{}, rules: map[string]rule{}, reads: reads{last: map[readBy]time.Time{}}, boot: randomID()[:12] + "-", parked: tickets{n: map[uint64]int{}},
		reports: reports{of: map[string]report{}}, bodyMax: bodyReadMax, draining: make(chan struct{}), turnstile: newTurnstile(), renewals: newTurnstile(),
		bodies: newRoom(bodiesBytesMax), answers: newRoom(answersBytesMax), conns: newConnections(connectionsMax(openFilesMax()))}
	s.leading.leads = func() bool { return s.rep.Leader().Self }
	s.SetReady(false, "starting")
	var err error
	if s.metrics, err = newMetrics(s); err != nil {
		return nil, fmt.Errorf("httpapi: metrics: %w", err)
	}
	s.forward = newForwarder(s)
	s.busy = s.busyPaths()
	if err := s.build(); err != nil {
		return nil, fmt.Errorf("httpapi: routes: %w", err)
	}
	return s, nil
}

// Handler returns the API without a listener.
func (s *Server) Handler() http.Handler { return http.HandlerFunc(s.serve) }

// serve handles HEAD as GET, and net/http omits the body. Streams are excepted, because they would run without a
// reader.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	if s.acceptTrunk(w, r) || s.servePage(w, r) {
		return
	}
	if r.Method == http.MethodHead && r.URL.Path != observePath && r.URL.Path != changesPath && r.URL.Path != backupPath {
		r = r.WithContext(r.Context()) // a copy, because net/http uses the method of the original
		r.Method = http.MethodGet
	}
	s.engine.ServeHTTP(w, r)
}

// SetReady sets the answer of /readyz. The reason is for people.
func (s *Server) SetReady(ready bool, reason string) {
	if ready {
		s.notReady.Store(nil)
		return
	}
	s.notReady.Store(&reason)
}

// Drain ends every waiting request with an answer that makes its client continue at another node, asks clients to close
// their connections, and waits until no request is running or ctx ends. New requests are still served until the
// listener is closed.
func (s *Server) Drain(ctx context.Context) error {
	s.drain.Do(func() { close(s.draining) })
	linger := time.Now().Add(forwardLingerMax)
	ticker := time.NewTicker(inFlightPoll)
	defer ticker.Stop()
	for {
		if now := time.Now(); now.After(linger) {
			s.forward.cutBegunBefore(now.Add(-forwardLingerMax))
		}
		n := s.inFlight.Load()
		if n == 0 {
			return nil
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return fmt.Errorf("%d requests in flight: %w", n, context.Cause(ctx))
		}
	}
}

func (s *Server) isDraining() bool {
	select {
	case <-s.draining:
		return true
	default:
		return false
	}
}

// Serve serves until ctx ends, then drains and closes. It returns nil after all connections are closed.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	srv := &http.Server{
		Handler: s.Handler(), ReadHeaderTimeout: headerReadMax, IdleTimeout: idleMax, WriteTimeout: writeMax, MaxHeaderBytes: headerBytesHard,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug), ConnState: s.conns.track,
	}
	defer s.trunks.allow(ctx)()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	g.Go(func() error {
		s.forward.followLeader(ctx)
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		return s.close(context.WithoutCancel(ctx), srv)
	})
	return g.Wait()
}

func (s *Server) close(ctx context.Context, srv *http.Server) error {
	defer s.forward.close()
	drained, cancel := context.WithTimeout(ctx, s.cfg.DrainMax)
	defer cancel()
	if err := s.Drain(drained); err != nil {
		s.log.WarnContext(ctx, "closing with requests in flight", "err", err)
	}
	closing, cancel := context.WithTimeout(ctx, closeMax)
	defer cancel()
	s.conns.closeIdle()
	if err := srv.Shutdown(closing); err != nil {
		return errors.Join(fmt.Errorf("httpapi: shut down: %w", err), srv.Close())
	}
	return nil
}

// connections limits the connections from clients, because the log needs open files, too, and a node without any left
// would end. Beyond the limit, the connection that has been idle for the longest time is closed, which its client sees
// as an idle timeout.
type connections struct {
	limit int

	mu     sync.Mutex
	open   map[net.Conn]*list.Element // in idle; nil while a request is running
	idle   *list.List                 // of net.Conn, idle for the longest time first
	closed bool
}

const (
	connectionsMost = 16_384
	filesReserved   = 1_024 // for the log, snapshots, other nodes, MySQL and Redis
)

// connectionsMax returns how many connections fit below a limit on open files.
func connectionsMax(files uint64) int {
	return int(min(connectionsMost, files-min(filesReserved, files/2)))
}

func newConnections(limit int) *connections {
	return &connections{limit: limit, open: map[net.Conn]*list.Element{}, idle: list.New()}
}

// track is the ConnState hook of http.Server.
func (c *connections) track(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if element := c.open[conn]; element != nil {
		c.idle.Remove(element)
		c.open[conn] = nil
	}
	switch state {
	case http.StateNew, http.StateIdle:
		if c.closed {
			_ = conn.Close()
			return
		}
		if _, known := c.open[conn]; !known && len(c.open) >= c.limit && !c.closeLongestIdle() {
			_ = conn.Close() // no other connection is idle
			return
		}
		c.open[conn] = c.idle.PushBack(conn)
	case http.StateActive:
		c.open[conn] = nil
	default:
		delete(c.open, conn)
	}
}

func (c *connections) closeLongestIdle() bool {
	front := c.idle.Front()
	if front == nil {
		return false
	}
	conn := c.idle.Remove(front).(net.Conn)
	delete(c.open, conn)
	_ = conn.Close()
	return true
}

// closeIdle closes all idle connections, and each that becomes idle from now on. http.Server.Shutdown would wait five
// seconds for each new connection without a request, and browsers and pools open such connections in advance.
func (c *connections) closeIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for c.closeLongestIdle() {
	}
}

// count returns the numbers of open and of idle connections.
func (c *connections) count() (open, idle int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open), c.idle.Len()
}
