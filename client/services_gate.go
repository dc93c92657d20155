package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

type gateMode int32

const (
	gateOpen     gateMode = iota
	gateLameDuck          // serve, and ask clients to close their connections
	gateReject            // refuse, and ask clients to try another instance
)

// gate counts the running requests, and refuses new ones when the instance stops.
//
// A request is counted before it checks the mode. In the other order, a request that saw an open gate might not be
// counted yet: a drain that reads zero would then close the pools while the handler runs.
type gate struct {
	inFlight  atomic.Int64
	mode      atomic.Int32
	cancelled atomic.Uint64 // requests that drains have canceled
	changed   chan struct{} // holds one hint that inFlight fell in gateReject

	hard  atomic.Pointer[ending] // for handlers that still run when a drain stops waiting; replaced when the drain is undone
	yield func()                 // test hook between counting and checking; nil outside tests

	// hasAnonymousWrite means that some handler has written without its request's context. The end of a request clears it, so it always
	// concerns one that is still running.
	hasAnonymousWrite atomic.Bool
	anonymousWrites   atomic.Int64 // that are running

	turns     turns
	drains    atomic.Uint64 // number of drains that have begun
	late      atomic.Uint64 // requests refused because the instance stops
	writes    atomic.Uint64 // requests refused because the service is read-only
	answers   answers
	panics    panics // of App.Go
	jobPanics panics // apart, so that many jobs hide no other work
	visits    visits
	reads     reads
	classes   classes
	databases databases
}

func newGate() *gate {
	g := &gate{changed: make(chan struct{}, 1), answers: answers{began: time.Now()}}
	g.hard.Store(newEnding())
	return g
}

// cancel ends the contexts of the running requests.
func (g *gate) cancel(why error) { g.hard.Load().end(why) }

func (g *gate) set(m gateMode) { g.mode.Store(int32(m)) }

func (g *gate) isOpen() bool { return gateMode(g.mode.Load()) == gateOpen }

// duck makes an open gate a lame duck. A gate that already rejects, because the instance was fenced, stays closed.
func (g *gate) duck() { g.mode.CompareAndSwap(int32(gateOpen), int32(gateLameDuck)) }

// enter counts a request. It returns false if the request is refused; then it is not counted.
func (g *gate) enter() (gateMode, bool) {
	g.inFlight.Add(1)
	if g.yield != nil {
		g.yield()
	}
	mode := gateMode(g.mode.Load())
	if mode == gateReject {
		g.leave()
		return mode, false
	}
	return mode, true
}

func (g *gate) leave() {
	g.inFlight.Add(-1)
	if gateMode(g.mode.Load()) != gateReject {
		return
	}
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// wait waits until no requests are running or ctx ends, and returns their number. Only after set(gateReject) does zero
// mean that no handler runs or will run.
func (g *gate) wait(ctx context.Context) int64 {
	for {
		n := g.inFlight.Load()
		if n == 0 {
			return 0
		}
		select {
		case <-ctx.Done():
			return n
		case <-g.changed:
		}
	}
}

// exempt reports whether requests for a path are never refused or counted: probes and metrics.
func exempt(path string) bool {
	return path == "/healthz" || path == "/readyz" || path == "/metrics"
}

// Route has what a web framework knows about a request before the gate.
type Route struct {
	Pattern string // as registered, such as /orders/:id; rollouts compare errors by it, and logs name unfinished requests
	Reads   bool   // the route only reads, although its method is one that writes
}

// Admit admits a request, or refuses it. It is for [App.Handler] and for adapters of web frameworks. If it returns
// true, serve the returned request and call the function afterwards, in a defer. If it returns false, the refusal has
// been written.
func (a *App) Admit(w http.ResponseWriter, r *http.Request, route Route) (*http.Request, func(), bool) {
	return a.admit(w, r, route, nil)
}

func (a *App) admit(w http.ResponseWriter, r *http.Request, route Route, router *http.ServeMux) (*http.Request, func(), bool) {
	if exempt(r.URL.Path) {
		return r, func() {}, true
	}
	writes := a.mayWrite(r, route)
	mode, err := a.letIn(writes)
	if mode == gateLameDuck {
		w.Header().Set("Connection", "close")
	}
	if err != nil {
		turnedAwayFor(err).write(w)
		return nil, nil, false
	}
	v := &visit{method: r.Method, path: r.URL.Path, pattern: patternOf(r, route, router), writes: writes,
		hasBody: r.ContentLength != 0, isUpload: r.ContentLength < 0 || r.ContentLength >= uploadBytesMin, outer: visitOf(r.Context())}
	if v.outer != nil {
		v.outer.hasInner.Store(true)
	}
	if r.ProtoMajor == 1 { // requests of HTTP/2 share a connection
		v.conn, _ = r.Context().Value(connKey{}).(net.Conn)
	}
	upgraded, endless := streaming(r)
	v.upgraded = upgraded
	v.endless.Store(endless)
	ctx, leave := a.host(r.Context(), v)
	return r.WithContext(ctx), leave, true
}

// patternOf returns the pattern of a request's route as far as it is known before the handler runs, or "".
func patternOf(r *http.Request, route Route, router *http.ServeMux) string {
	switch {
	case r.Method == http.MethodConnect: // a ServeMux may give its path as the pattern
		return route.Pattern
	case router != nil:
		_, pattern := router.Handler(r)
		return pattern
	}
	return cmp.Or(route.Pattern, r.Pattern)
}

func (a *App) mayWrite(r *http.Request, route Route) bool {
	return !safe(r.Method) && !route.Reads && !a.gate.reads.match(r)
}

// safe reports whether a method requests no change (RFC 9110, 9.2.1).
func safe(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions || method == http.MethodTrace || method == "QUERY"
}

// Reads declares requests that only read although their method is one that writes, such as a search by POST, by
// patterns in the form of [http.ServeMux]: "POST /search". They are served while the service is read-only. It panics on
// a pattern that is not valid or was given before, like ServeMux. For routes of Gin see package ginquiesce.
func (a *App) Reads(patterns ...string) {
	for _, p := range patterns {
		a.gate.reads.add(p)
	}
}

// reads has patterns of requests that only read. A ServeMux matches them, so that they have the same meaning as
// elsewhere.
type reads struct {
	mu  sync.RWMutex
	mux *http.ServeMux
}

func (s *reads) add(pattern string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mux == nil {
		s.mux = http.NewServeMux()
	}
	s.mux.Handle(pattern, http.NotFoundHandler())
}

func (s *reads) match(r *http.Request) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.mux == nil {
		return false
	}
	_, pattern := s.mux.Handler(r)
	return pattern != ""
}

// turnedAway is a refusal before the request reaches the application.
type turnedAway struct {
	code   api.Code
	detail string
	closes bool // another instance can serve the request now, if the client opens a new connection
}

var (
	refusedDraining = turnedAway{code: api.CodeDraining, detail: "this instance is stopping; another one can serve the request", closes: true}
	refusedReadOnly = turnedAway{code: "read_only", detail: "the service takes no changes at present"}
	refusedFull     = turnedAway{code: "overloaded", detail: "too many requests of this kind are under way"}
	refusedCircuit  = turnedAway{code: "circuit_open", detail: "what this request needs does not work at present"}
)

func turnedAwayFor(err error) turnedAway {
	switch {
	case errors.Is(err, ErrStopping):
		return refusedDraining
	case errors.Is(err, ErrReadOnly):
		return refusedReadOnly
	case errors.Is(err, ErrCircuitOpen):
		return refusedCircuit
	}
	return refusedFull
}

// refusalRetrySeconds is short, because the reason may soon be over, or not apply to other instances.
const refusalRetrySeconds = "1"

func (f turnedAway) write(w http.ResponseWriter) {
	h := w.Header()
	if f.closes {
		h.Set("Connection", "close")
	}
	h.Set("Retry-After", refusalRetrySeconds)
	h.Set("Content-Type", api.ContentProblem)
	w.WriteHeader(http.StatusServiceUnavailable)
	body := api.Problem{Type: "urn:quiesce:problem:" + string(f.code), Title: http.StatusText(http.StatusServiceUnavailable), Status: http.StatusServiceUnavailable,
		Code: f.code, Detail: f.detail, RetryAfterMs: 1000}
	_ = json.NewEncoder(w).Encode(body) // the client may have left; there is nobody to inform
}

// RequestCutoff returns a context that ends when the present or the next drain stops waiting for the running requests. It is for
// adapters whose server waits for its handlers too.
func (a *App) RequestCutoff() context.Context { return a.gate.hard.Load().ctx }

// Handler counts the requests to next while they run, except /healthz, /readyz and /metrics. When the instance stops,
// answers first carry "Connection: close"; then new requests get 503 with Retry-After. While the service is read-only,
// requests that write get the same: see [App.Reads]. The log names unfinished requests by path, or by pattern if next
// is an [http.ServeMux]. It also counts the requests that fail, by pattern or else by method: see [App.CountStatus].
func (a *App) Handler(next http.Handler) http.Handler {
	router, _ := next.(*http.ServeMux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		admitted, leave, ok := a.admit(w, r, Route{}, router)
		if !ok {
			return
		}
		defer leave()
		a.serveAndCount(next, w, admitted)
	})
}

// Liveness returns a handler that answers 200 as long as the process works, also during a drain. A platform that killed
// a draining instance would end its requests.
func (a *App) Liveness() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		leaveUncounted(r.Context())
		w.WriteHeader(http.StatusOK)
	})
}

// Readiness returns a handler that answers 200 from [App.Ready] until a drain begins, unless the instance is paused or
// fails its [ReadyCheck]. It does not depend on the cluster, because the instance also serves without one.
func (a *App) Readiness() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		leaveUncounted(r.Context())
		if a.serving() {
			w.WriteHeader(http.StatusOK)
			return
		}
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
}
