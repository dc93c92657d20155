package httpapi

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"mime"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
)

// Middleware for all requests, in this order: name, count, recover, headers, limits, body; then shed and forward for the API
// itself.

func randomID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

func randomNumber() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// count counts the request before anything checks the draining flag. In the other order, Drain could see no requests
// while one is about to begin.
func (s *Server) count(c *gin.Context) {
	s.inFlight.Add(1)
	defer s.inFlight.Add(-1)
	c.Writer = &answerWriter{ResponseWriter: c.Writer, room: s.answers}
	begun := time.Now()
	defer func() {
		took := time.Since(begun)
		s.metrics.observe(c.Request.Method, c.FullPath(), c.Writer.Status(), took)
		if ctx := c.Request.Context(); s.log.Enabled(ctx, slog.LevelDebug) {
			s.log.DebugContext(ctx, "request", "id", exchange{c}.id(), "method", c.Request.Method, "route", c.FullPath(), "status", c.Writer.Status(), "took", took)
		}
	}()
	c.Next()
}

// recover answers a panic with status 500. After the first byte of the answer it breaks the connection instead, because
// the client must not treat half an answer as complete.
func (s *Server) recover(c *gin.Context) {
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		if err, ok := cause.(error); ok && errors.Is(err, http.ErrAbortHandler) {
			panic(http.ErrAbortHandler)
		}
		if c.Writer.Written() {
			s.log.ErrorContext(c.Request.Context(), "panic while the answer was being written", "code", api.CodeInternal, "id", exchange{c}.id(),
				"panic", fmt.Sprint(cause), "stack", string(debug.Stack()))
			panic(http.ErrAbortHandler)
		}
		s.bug(exchange{c}.context(), fmt.Errorf("panic: %v\n%s", cause, debug.Stack())).write(c)
	}()
	c.Next()
}

// Values of constant headers. Their names are in canonical form, because Set would convert them at each request.
var (
	headerFeatureLevel = []string{strconv.Itoa(api.FeatureLevel)}
	headerNoSniff      = []string{"nosniff"}
	headerNoStore      = []string{"no-store"}
)

// name gives a request an id, unless it has one that is fit for a log line.
func (s *Server) name(c *gin.Context) {
	id := c.Request.Header[api.HeaderRequestID]
	if len(id) != 1 || id[0] == "" || len(id[0]) > api.RequestIDBytesMax || strings.ContainsFunc(id[0], notVisible) {
		id = []string{s.boot + strconv.FormatUint(s.requests.Add(1), 10)}
	}
	c.Writer.Header()[api.HeaderRequestID] = id
	c.Next()
}

func (s *Server) headers(c *gin.Context) {
	h := c.Writer.Header()
	h[api.HeaderFeatureLevel] = headerFeatureLevel
	h["X-Content-Type-Options"] = headerNoSniff
	h["Cache-Control"] = headerNoStore
	if l := s.rep.Leader(); l.HTTPAddr != "" {
		h[api.HeaderLeader] = s.leaderURL.of(l.HTTPAddr, s.cfg.TLS)
	}
	if s.isDraining() {
		h.Set("Connection", "close")
	}
	c.Next()
}

// BaseURL returns the URL of a node's HTTP port.
func BaseURL(tls bool, addr string) string {
	if tls {
		return "https://" + addr
	}
	return "http://" + addr
}

// leaderURL caches the header's value for the last known leader.
type leaderURL struct{ last atomic.Pointer[leaderAt] }

type leaderAt struct {
	addr  string
	value []string
}

func (u *leaderURL) of(addr string, tls bool) []string {
	at := u.last.Load()
	if at == nil || at.addr != addr {
		at = &leaderAt{addr, []string{BaseURL(tls, addr)}}
		u.last.Store(at)
	}
	return at.value
}

func (s *Server) limits(c *gin.Context) {
	if c.Request.ContentLength != 0 {
		// The deadline stays until the body was read completely, because net/http reads on after a refusal to keep the
		// connection. Recorders in tests have no deadline.
		_ = http.NewResponseController(c.Writer).SetReadDeadline(time.Now().Add(s.bodyMax))
	}
	if n := len(c.Request.RequestURI); n > api.URIBytesMax {
		overLimit(api.CodeURITooLong, fmt.Sprintf("the URI has %d bytes", n), api.URIBytesMax).write(c)
		return
	}
	n := 0
	for name, values := range c.Request.Header {
		for _, v := range values {
			n += len(name) + len(v)
		}
	}
	if n > api.HeaderBytesMax {
		overLimit(api.CodeHeadersTooLarge, fmt.Sprintf("the headers have %d bytes", n), api.HeaderBytesMax).write(c)
		return
	}
	c.Next()
}

// heldBody is a body that was read completely. It can be read again from its beginning.
type heldBody struct {
	bytes.Reader
	raw []byte
}

func (*heldBody) Close() error { return nil }

// rawBody returns what the middleware body has read, or nil.
func rawBody(c *gin.Context) []byte {
	if held, ok := c.Request.Body.(*heldBody); ok {
		return held.raw
	}
	return nil
}

// body reads the whole body, because the fingerprint of an idempotency key covers it, and forwarding may have to send
// it. Uploads are excepted: they are too large and have no idempotency keys.
func (s *Server) body(c *gin.Context) {
	if uploading(c) {
		if p := s.takeUpload(c); p != nil {
			p.write(c)
			return
		}
		c.Next()
		return
	}
	raw, taken, p := s.readBody(c)
	defer s.bodies.give(taken)
	if p != nil {
		p.write(c)
		return
	}
	if len(raw) > 0 && !isJSON(c.GetHeader("Content-Type")) {
		problem(api.CodeMediaType, "send the body as application/json; with curl: --json").write(c)
		return
	}
	held := &heldBody{raw: raw}
	held.Reset(raw)
	c.Request.Body = held
	c.Request.ContentLength = int64(len(raw))
	c.Next()
}

// readBody also returns how much of the shared room the body uses.
func (s *Server) readBody(c *gin.Context) (raw []byte, taken int, p *refusal) {
	r := c.Request
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		return nil, 0, nil
	}
	if r.ContentLength > api.BodyBytesMax {
		return nil, 0, overLimit(api.CodeBodyTooLarge, fmt.Sprintf("the body has %d bytes", r.ContentLength), api.BodyBytesMax)
	}
	raw, taken, err := readAll(r, s.bodies)
	switch {
	case errors.Is(err, errNoRoom):
		return nil, taken, noRoom()
	case err != nil:
		return nil, taken, problem(api.CodeMalformed, "the body ended early, or came too slowly")
	case len(raw) > api.BodyBytesMax:
		return nil, taken, overLimit(api.CodeBodyTooLarge, "the body is too large", api.BodyBytesMax)
	}
	// A deadline that stayed on the connection would end a waiting request, because net/http continues to read in the
	// background to notice a client that leaves.
	_ = http.NewResponseController(c.Writer).SetReadDeadline(time.Time{})
	return raw, taken, nil
}

func isJSON(contentType string) bool {
	if contentType == api.ContentJSON {
		return true
	}
	media, _, err := mime.ParseMediaType(contentType)
	return err == nil && (media == api.ContentJSON || media == api.ContentPatch)
}
