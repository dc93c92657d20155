package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/pacing"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	dialMax          = 2 * time.Second
	leaderWaitMax    = time.Second
	leaderPoll       = 20 * time.Millisecond
	leaderConnsIdle  = 2048 // each waiting request needs one
	leaderConnsMax   = 4_096
	forwardAnswerMax = writeMax
	// How long a request may go on without its client, so that its connection to the leader stays open.
	forwardKeepFor = 10 * time.Second
	// How long forwarded requests may continue after Drain. The leader does not know that this node is stopping, so it
	// would not end a waiting request.
	forwardLingerMax = time.Second
	// How long requests to a former leader may continue after another node leads. A leader that was paused and not
	// killed keeps its connections without answering. One that has only lost an election has answered by then.
	succeededLingerMax = 500 * time.Millisecond
	succeededPoll      = 100 * time.Millisecond
	succeededCutsMax   = 256 // per poll: their clients all turn to the new leader
	// How long they may continue while this node knows no leader. It may be cut off, and then never learns of a new one.
	leaderlessLingerMax = 2 * time.Second
)

// forwarder forwards requests to the leader.
type forwarder struct {
	s         *Server
	transport *pacing.Transport
	proxy     *httputil.ReverseProxy

	mu      sync.Mutex
	hops    map[*hop]struct{}
	busy    chan struct{} // has room for one wake-up of followLeader
	lookout chan struct{} // closed when a leader is known, or after leaderWaitMax; nil while nobody waits
}

func newForwarder(s *Server) *forwarder {
	base := &http.Transport{
		DialContext:           s.dialLeader,
		MaxIdleConnsPerHost:   leaderConnsIdle,
		MaxConnsPerHost:       leaderConnsMax,
		IdleConnTimeout:       idleMax / 2, // shorter than the other node's timeout, so that a request does not meet a connection that is being closed
		ResponseHeaderTimeout: forwardAnswerMax,
		DisableCompression:    true,
	}
	f := &forwarder{s: s, hops: map[*hop]struct{}{}, busy: make(chan struct{}, 1), transport: pacing.New(base, base)}
	f.proxy = &httputil.ReverseProxy{
		Transport: f.transport, Rewrite: f.rewrite, ErrorHandler: f.failed, FlushInterval: -1,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	return f
}

// pacingOf returns how a forwarded request treats its connection. The frequent requests keep it when their client leaves. For any
// other request, the closed connection tells the leader to stop: it may be reading a table, or about to grant a lock to that client.
func pacingOf(route string) pacing.Options {
	switch route {
	case sessionsKeepaliveRoute, "/v1/batch", "/v1/locks/release", "/v1/outbox/events":
		return pacing.Options{KeepFor: forwardKeepFor}
	case "/v1/barrier":
		return pacing.Options{KeepFor: forwardKeepFor, Parked: true}
	case "/v1/locks/acquire", observePath:
		return pacing.Options{Parked: true}
	}
	return pacing.Options{}
}

// dialLeader connects to another node's HTTP port. The dialer handles TLS.
func (s *Server) dialLeader(ctx context.Context, _, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialMax)
	defer cancel()
	if s.cfg.Dial != nil {
		return s.cfg.Dial(ctx, addr)
	}
	return (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext(ctx, "tcp", addr)
}

func (f *forwarder) close() { f.transport.Close() }

// hop is one forwarded request.
type hop struct {
	leader *url.URL
	wrote  atomic.Bool // bytes of the request may have been sent
	cut    atomic.Bool // ended by Drain
	begun  time.Time
	cancel context.CancelFunc

	succeeded time.Time // when its leader was first seen not to lead any more; guarded by forwarder.mu
}

type hopKey struct{}

// handle serves a request here if this node leads or may answer from its own state, and forwards all others to the
// leader.
func (f *forwarder) handle(c *gin.Context) {
	if !strings.HasPrefix(c.FullPath(), "/v1/") || isStale(c.Request) || c.FullPath() == changesPath {
		c.Next()
		return
	}
	leader, known := f.awaitLeader(c.Request.Context())
	switch {
	case !known && (c.FullPath() == clusterPath || c.FullPath() == whyPath && c.Query("about") == whyCluster):
		c.Next() // its answer says that there is no leader, and which nodes are missing
	case c.FullPath() == whyPath && c.Query("about") == whyCluster && !leader.Self && f.s.missesPortOf(c.Request.Context(), leader):
		c.Next() // its answer says so
	case !known && c.Request.Method == http.MethodGet:
		unread(replica.ErrNoLeader).write(c)
	case !known:
		outcomeOf(replica.ErrNoLeader).write(c)
	case leader.Self:
		c.Next()
	case c.GetHeader(api.HeaderForwarded) != "":
		problem(api.CodeNotApplied, "nothing was applied: the leader has changed; send the request again").write(c)
	case leader.HTTPAddr == "":
		problem(api.CodeNotApplied, fmt.Sprintf("nothing was applied: the address of the leader %s is not known yet; send the request again", leader.ID)).write(c)
	default:
		f.send(c, leader)
	}
}

func isStale(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.Contains(r.URL.RawQuery, "consistency") && r.URL.Query().Get("consistency") == api.Stale
}

// awaitLeader waits a short time until a leader is known, because an election takes less time than a retry of the
// client.
func (f *forwarder) awaitLeader(ctx context.Context) (replica.Leader, bool) {
	if l := f.s.rep.Leader(); l.ID != "" {
		return l, true
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWaitMax)
	defer cancel()
	for {
		select {
		case <-f.lookOut():
			f.s.takeTurn()
			if l := f.s.rep.Leader(); l.ID != "" {
				return l, true
			}
		case <-f.s.draining:
			return replica.Leader{}, false
		case <-ctx.Done():
			return replica.Leader{}, false
		}
	}
}

// lookOut returns a channel that is closed when a leader is known. All callers share one polling goroutine, because
// thousands of keepalives arrive at once when their leader is gone, while this node takes part in the election.
func (f *forwarder) lookOut() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lookout == nil {
		f.lookout = make(chan struct{})
		go f.watchForLeader(f.lookout)
	}
	return f.lookout
}

// watchForLeader returns within leaderWaitMax. Callers that still wait then start another one.
func (f *forwarder) watchForLeader(known chan struct{}) {
	changes, stop := f.s.rep.Watch(replica.LeaderTopic, "")
	defer stop()
	ticker := time.NewTicker(leaderPoll) // for a leader that only another node has named
	defer ticker.Stop()
	limit := time.NewTimer(leaderWaitMax)
	defer limit.Stop()
	for looking := true; looking && f.s.rep.Leader().ID == ""; {
		select {
		case <-changes:
		case <-ticker.C:
		case <-limit.C:
			looking = false
		case <-f.s.draining:
			looking = false
		}
	}
	f.mu.Lock()
	f.lookout = nil
	f.mu.Unlock()
	close(known)
}

func (f *forwarder) send(c *gin.Context, leader replica.Leader) {
	raw := rawBody(c)
	h := &hop{leader: &url.URL{Scheme: "http", Host: leader.HTTPAddr}, begun: time.Now()}
	ctx, cancel := context.WithCancel(context.WithValue(c.Request.Context(), hopKey{}, h))
	defer cancel()
	h.cancel = cancel
	f.began(h)
	defer f.ended(h)
	if f.sendByTrunk(ctx, c, h) {
		return
	}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteHeaderField: func(string, []string) { h.wrote.Store(true) },
	})
	r := c.Request.WithContext(pacing.With(ctx, pacingOf(c.FullPath())))
	switch {
	case len(raw) > 0:
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil }
	case !uploading(c):
		r.Body = http.NoBody
	}
	own := c.Writer.Header()
	r.Header[api.HeaderRequestID] = own[api.HeaderRequestID]
	for _, name := range []string{api.HeaderRequestID, api.HeaderFeatureLevel, api.HeaderLeader, "X-Content-Type-Options", "Cache-Control"} {
		own.Del(name) // the leader's answer has them
	}
	c.Abort()
	if c.FullPath() == observePath || c.FullPath() == backupPath {
		_ = http.NewResponseController(c.Writer).SetWriteDeadline(time.Time{}) // the leader decides when a stream ends
	}
	c.Writer.(*answerWriter).isBackup = c.FullPath() == backupPath
	f.proxy.ServeHTTP(c.Writer, r)
}

func (f *forwarder) began(h *hop) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hops[h] = struct{}{}
	select {
	case f.busy <- struct{}{}:
	default: // a wake-up is already waiting
	}
}

func (f *forwarder) ended(h *hop) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.hops, h)
}

// cutBegunBefore ends the requests that must have ended since then.
func (f *forwarder) cutBegunBefore(t time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for h := range f.hops {
		if h.begun.Before(t) {
			h.cut.Store(true)
			h.cancel()
		}
	}
}

// followLeader ends requests to a former leader. It polls only while requests are being forwarded.
func (f *forwarder) followLeader(ctx context.Context) {
	for {
		select {
		case <-f.busy:
		case <-ctx.Done():
			return
		}
		for f.forwarding() && pause.For(ctx, succeededPoll) == nil {
			f.cutSucceeded(f.s.rep.Leader(), time.Now())
		}
	}
}

func (f *forwarder) forwarding() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.hops) > 0
}

func (f *forwarder) cutSucceeded(leader replica.Leader, now time.Time) {
	linger := succeededLingerMax
	if leader.ID == "" {
		linger = leaderlessLingerMax
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	cuts := 0
	for h := range f.hops {
		switch {
		case h.leader.Host == leader.HTTPAddr:
			h.succeeded = time.Time{}
		case h.succeeded.IsZero():
			h.succeeded = now
		case now.Sub(h.succeeded) >= linger && cuts < succeededCutsMax:
			cuts++
			h.cancel()
		}
	}
}

func (f *forwarder) rewrite(r *httputil.ProxyRequest) {
	h := r.In.Context().Value(hopKey{}).(*hop)
	r.SetURL(h.leader)
	r.Out.Host = h.leader.Host
	r.Out.Header.Set(api.HeaderForwarded, f.s.cfg.Node)
}

// failed answers a forwarded request without an answer from the leader. If no byte was sent, nothing was applied. A
// read never changes anything.
func (f *forwarder) failed(w http.ResponseWriter, r *http.Request, err error) {
	h := r.Context().Value(hopKey{}).(*hop)
	w.Header()[api.HeaderRequestID] = r.Header[api.HeaderRequestID]
	p := problem(api.CodeOutcomeUnknown, "the leader at "+h.leader.Host+" did not answer: send the request again with the same idempotency key")
	mayGoOn := r.Context().Err() != nil && !errors.Is(err, pacing.ErrNoConnection) // see pacingOf
	unsent := !h.wrote.Load() && !mayGoOn
	switch {
	case r.Method == http.MethodGet && h.cut.Load():
		p = problem(api.CodeDraining, "this node is stopping: send the request to another node")
	case r.Method == http.MethodGet || unsent:
		p = problem(api.CodeNotApplied, "nothing was applied: the leader at "+h.leader.Host+" cannot be reached; send the request again")
	}
	f.s.log.DebugContext(r.Context(), "cannot forward the request to the leader", "leader", h.leader.Host, "err", err)
	p.writeTo(w)
}
