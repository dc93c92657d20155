package pacing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"
)

// discardedBytesMax limits what is read of an answer that nobody waits for. Beyond that, a new connection is cheaper.
const discardedBytesMax = 256 << 10

// ErrNoConnection means that a request's context ended while the request waited for a connection.
var ErrNoConnection = errors.New("no connection was ready")

// Options describe a request to a [Transport].
type Options struct {
	// KeepFor is how long after its start the request may go on without its caller, so that its connection can be used again.
	// The body of the request must stay readable for that time. With 0, canceling the request closes its connection.
	KeepFor time.Duration
	// Parked means that the server may delay the answer on purpose. The dials of other requests come first.
	Parked bool
}

type optionsKey struct{}

// With returns the context for a request with options.
func With(ctx context.Context, o Options) context.Context {
	return context.WithValue(ctx, optionsKey{}, o)
}

type lateKey struct{}

// OnLate returns the context for a request with [Options.KeepFor] whose response is useful even after the caller has stopped waiting.
// Another goroutine then calls receive, which may read the body until it returns.
func OnLate(ctx context.Context, receive func(*http.Response)) context.Context {
	return context.WithValue(ctx, lateKey{}, receive)
}

// Transport is an http.RoundTripper. It is safe for concurrent use.
type Transport struct {
	base    *http.Transport
	through http.RoundTripper
	life    context.Context
	end     context.CancelFunc

	mu      sync.Mutex
	servers map[string]*server // by address
}

// New takes over base, and paces its DialContext and DialTLSContext. Requests go to through, which is base or a wrapper of base.
func New(base *http.Transport, through http.RoundTripper) *Transport {
	t := &Transport{base: base, through: through, servers: map[string]*server{}}
	t.life, t.end = context.WithCancel(context.Background())
	base.DialContext = t.pace(base.DialContext)
	base.DialTLSContext = t.pace(base.DialTLSContext)
	return t
}

// RoundTrip sends a request, and returns as soon as the request's context ends.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	r := &request{caller: req.Context()}
	r.Options, _ = r.caller.Value(optionsKey{}).(Options)
	ctx := context.WithValue(r.caller, requestKey{}, r)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(addr string) { r.awaitConnection(t.server(addr)) },
		GotConn: func(httptrace.GotConnInfo) { r.gotConnection() },
	})
	if r.KeepFor == 0 || ctx.Err() != nil {
		return t.send(r, req.WithContext(ctx))
	}
	return t.sendDetached(ctx, r, req)
}

// CloseIdleConnections closes the connections that no request uses. Dials go on.
func (t *Transport) CloseIdleConnections() { t.base.CloseIdleConnections() }

// Close cancels the dials and the requests without a caller, and closes the idle connections. Later requests are not paced.
func (t *Transport) Close() {
	t.end()
	t.base.CloseIdleConnections()
}

func (t *Transport) send(r *request, req *http.Request) (*http.Response, error) {
	response, err := t.through.RoundTrip(req)
	at, connected := r.state()
	callerWaits := r.caller.Err() == nil
	switch {
	case err != nil && !connected && !callerWaits:
		return nil, fmt.Errorf("%w: %w", ErrNoConnection, context.Cause(r.caller))
	case err == nil && connected && callerWaits:
		at.late.Store(false)
	}
	return response, err
}

// result is what a round trip has returned.
type result struct {
	response *http.Response
	err      error
}

// sendDetached sends a request in a goroutine, which reads the answer itself if the caller has left by then.
func (t *Transport) sendDetached(ctx context.Context, r *request, req *http.Request) (*http.Response, error) {
	keepUntil := time.Now().Add(r.KeepFor)
	detached, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	abort := func() { cancel(context.Cause(ctx)) }
	sent := req.WithContext(detached)
	done := make(chan result, 1)
	go func() {
		response, err := t.send(r, sent)
		done <- result{response, err}
	}()

	var got result
	select {
	case got = <-done:
	case <-ctx.Done():
		if at, connected := r.state(); connected {
			if !r.Parked {
				at.late.Store(true)
			}
			go t.readLate(r, done, keepUntil, abort)
			return nil, context.Cause(ctx)
		}
		abort()
		got = <-done
	}
	if got.err != nil {
		abort()
		return nil, got.err
	}
	got.response.Body = boundBody{got.response.Body, context.AfterFunc(ctx, abort)}
	return got.response, nil
}

// boundBody is the body of a detached request. Until it is closed, the end of the caller's context aborts the reading.
type boundBody struct {
	io.ReadCloser
	unbind func() bool
}

func (b boundBody) Close() error {
	b.unbind()
	return b.ReadCloser.Close()
}

// readLate reads the answer to a request whose caller has left, which makes its connection idle.
func (t *Transport) readLate(r *request, done <-chan result, until time.Time, abort func()) {
	limit, cancel := context.WithDeadline(t.life, until)
	defer cancel()
	context.AfterFunc(limit, abort)
	got := <-done
	if got.err != nil {
		return
	}

	if receive, ok := r.caller.Value(lateKey{}).(func(*http.Response)); ok {
		receive(got.response)
	}
	_, _ = io.CopyN(io.Discard, got.response.Body, discardedBytesMax) // after an error, net/http closes the connection
	_ = got.response.Body.Close()
}

// request tells a dial whether its connection is still needed. net/http passes the values of a request's context on to the dial.
type request struct {
	Options
	caller context.Context

	mu        sync.Mutex
	server    *server
	connected bool
	served    chan struct{} // closed when connected becomes true
}

type requestKey struct{}

// awaitConnection is called again if net/http repeats the request because an idle connection was broken.
func (r *request) awaitConnection(at *server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.server = at
	r.connected = false
	r.served = make(chan struct{})
}

func (r *request) gotConnection() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.connected {
		close(r.served)
	}
	r.connected = true
}

func (r *request) state() (at *server, connected bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.server, r.connected
}

func (r *request) needsConnection() bool {
	_, connected := r.state()
	return !connected && r.caller.Err() == nil
}

// await receives from a channel, and reports whether that happened while the request still needed a connection.
func await[T any](r *request, from <-chan T) bool {
	r.mu.Lock()
	served := r.served
	r.mu.Unlock()
	select {
	case <-from:
		return true
	case <-served:
	case <-r.caller.Done():
	}
	return false
}
