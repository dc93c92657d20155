package httpapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/trunk"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A follower forwards the keepalives of instances over one connection: see package trunk. It begins as a request that
// only a node may make. The leader passes each keepalive through its whole handler, with the token of its sender. If
// there is no trunk, keepalives are forwarded like all other requests.
//
// A call has a line each for path, authorization and request id, and then the body. An answer has a line for the status
// and for each of trunkHeaders, and then the body.
const (
	keepaliveRoute = "/v1/instances/:id/keepalive"
	trunkPath      = "/trunk"
	trunkProtocol  = "quiesce-trunk/1"
	trunkUpgrade   = "Connection: Upgrade\r\nUpgrade: " + trunkProtocol + "\r\n"
	trunkRetry     = time.Second // after a trunk could not be opened
)

// trunkHeaders are the headers of an answer that a follower cannot set by itself.
var trunkHeaders = [...]string{"Content-Type", api.HeaderIndex, api.HeaderRetryAfter}

// trunks has the trunks from and to this node. They exist only while Serve runs.
type trunks struct {
	running sync.WaitGroup

	mu   sync.Mutex
	life context.Context     // nil while there can be none
	to   map[string]*opening // by address
}

// opening is an attempt to open a trunk.
type opening struct {
	done   chan struct{}
	client *trunk.Client // set before done is closed; nil if the attempt failed
}

// allow lets trunks be opened. end closes them, and waits for that.
func (t *trunks) allow(ctx context.Context) (end func()) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.life, t.to = life, map[string]*opening{}
	return func() {
		t.mu.Lock()
		t.life = nil
		t.mu.Unlock()
		cancel()
		t.running.Wait()
	}
}

// sendByTrunk forwards a keepalive. It reports false if the request must be forwarded in the usual way.
func (f *forwarder) sendByTrunk(ctx context.Context, c *gin.Context, h *hop) bool {
	r, body := c.Request, rawBody(c)
	if c.FullPath() != keepaliveRoute || r.URL.RawQuery != "" || len(body) > freeBytes {
		return false
	}
	client := f.s.trunkTo(ctx, h.leader.Host)
	if client == nil {
		return false
	}

	c.Abort()
	id := exchange{c}.id()
	h.wrote.Store(true)
	answer, err := client.Call(ctx, fmt.Appendf(nil, "%s\n%s\n%s\n%s", r.URL.EscapedPath(), r.Header.Get("Authorization"), id, body))
	f.s.takeTurn()

	if err == nil {
		err = writeTrunkAnswer(c.Writer, string(answer))
	}
	if err != nil {
		r.Header.Set(api.HeaderRequestID, id)
		f.failed(c.Writer, r.WithContext(ctx), err)
	}
	return true
}

func writeTrunkAnswer(w http.ResponseWriter, answer string) error {
	lines := strings.SplitN(answer, "\n", len(trunkHeaders)+2)
	status, err := strconv.Atoi(lines[0])
	if err != nil || len(lines) < len(trunkHeaders)+2 {
		return errors.New("the leader could not answer the call")
	}
	for i, name := range trunkHeaders {
		if lines[1+i] != "" {
			w.Header().Set(name, lines[1+i])
		}
	}
	w.WriteHeader(status)
	_, _ = w.Write([]byte(lines[len(lines)-1])) // if the client has left, nobody needs the answer
	return nil
}

// trunkTo returns the trunk to a node, and opens it if necessary. It returns nil if there is none.
func (s *Server) trunkTo(ctx context.Context, addr string) *trunk.Client {
	t := &s.trunks
	t.mu.Lock()
	o := t.to[addr]
	if life := t.life; o == nil && life != nil {
		o = &opening{done: make(chan struct{})}
		t.to[addr] = o
		t.running.Go(func() { s.runTrunk(life, addr, o) })
	}
	t.mu.Unlock()
	if o == nil {
		return nil
	}
	select {
	case <-o.done:
		return o.client
	case <-ctx.Done():
		return nil
	}
}

func (s *Server) runTrunk(ctx context.Context, addr string, o *opening) {
	conn, err := s.dialTrunk(ctx, addr)
	if err == nil {
		o.client = trunk.NewClient(conn)
		close(o.done)
		err = o.client.Run(ctx)
	} else {
		close(o.done)
		_ = pause.For(ctx, trunkRetry)
	}
	s.log.DebugContext(ctx, "no trunk to the node", "addr", addr, "err", err)
	s.trunks.mu.Lock()
	defer s.trunks.mu.Unlock()
	delete(s.trunks.to, addr)
}

func (s *Server) dialTrunk(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := s.dialLeader(ctx, "", addr)
	if err != nil {
		return nil, err
	}

	head := "GET " + trunkPath + " HTTP/1.1\r\nHost: " + addr + "\r\n" + trunkUpgrade
	if keyed, ok := conn.(interface{ Authorization() string }); ok { // see package clusterkey
		head += "Authorization: " + keyed.Authorization() + "\r\n"
	}

	_ = conn.SetDeadline(time.Now().Add(dialMax))
	var answer *http.Response
	if _, err = io.WriteString(conn, head+"\r\n"); err == nil {
		answer, err = http.ReadResponse(bufio.NewReader(io.LimitReader(conn, headerBytesHard)), nil) // nothing follows it before the first call
	}
	if err == nil && answer.StatusCode != http.StatusSwitchingProtocols {
		err = fmt.Errorf("it answers %s", answer.Status)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}

	_ = conn.SetDeadline(time.Time{})
	return conn, nil
}

// acceptTrunk takes over the connection of a node that asks for a trunk. It reports false for any other request.
func (s *Server) acceptTrunk(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path != trunkPath || r.Header.Get("Upgrade") != trunkProtocol {
		return false
	}
	if who, _ := s.identify(r); who.Token != fsm.CallerKey && !s.cfg.Access.Open {
		return false
	}

	s.trunks.mu.Lock()
	defer s.trunks.mu.Unlock()
	life, host := s.trunks.life, r.Host
	if life == nil {
		return false
	}

	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return false
	}

	s.trunks.running.Go(func() {
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n"+trunkUpgrade+"\r\n") // if it fails, so does the first read
		err := trunk.Serve(life, conn, func(ctx context.Context, call []byte) []byte { return s.answerCall(ctx, host, string(call)) })
		s.log.DebugContext(life, "the trunk from a node has ended", "addr", conn.RemoteAddr(), "err", err)
	})
	return true
}

// answerCall returns nothing for a call that is no keepalive, or whose answer was aborted.
func (s *Server) answerCall(ctx context.Context, host, call string) []byte {
	defer func() { _ = recover() }() // Server.recover has logged the cause
	lines := strings.SplitN(call, "\n", 4)
	if len(lines) < 4 {
		return nil
	}
	r, err := http.NewRequestWithContext(ctx, post, lines[0], strings.NewReader(lines[3]))
	if err != nil || !strings.HasSuffix(r.URL.Path, "/keepalive") {
		return nil
	}
	r.Host = host
	r.Header = http.Header{"Authorization": {lines[1]}, api.HeaderRequestID: {lines[2]}, "Content-Type": contentJSON, api.HeaderForwarded: {"trunk"}}
	w := &callAnswer{header: http.Header{}}
	s.engine.ServeHTTP(w, r)
	return w.encoded
}

// callAnswer encodes what a handler writes as the answer to a call. gin calls WriteHeader once, and first.
type callAnswer struct {
	header  http.Header
	encoded []byte
}

func (a *callAnswer) Header() http.Header { return a.header }

func (a *callAnswer) WriteHeader(status int) {
	a.encoded = append(strconv.AppendInt(make([]byte, 0, 128), int64(status), 10), '\n')
	for _, name := range trunkHeaders {
		a.encoded = append(append(a.encoded, a.header.Get(name)...), '\n')
	}
}

func (a *callAnswer) Write(b []byte) (int, error) {
	a.encoded = append(a.encoded, b...)
	return len(b), nil
}

// SetReadDeadline does nothing, because the body is in memory.
func (*callAnswer) SetReadDeadline(time.Time) error { return nil }
