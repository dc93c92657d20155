package client

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/internal/statement"
)

const (
	// routesMax is the largest number of routes in a list of unfinished requests.
	routesMax = 16
	// routeBytesMax limits the name of a route that is a path, which a client has chosen.
	routeBytesMax = 128
	// uploadBytesMin is the size of a body from which a slow link may need seconds for it.
	uploadBytesMin = 64 << 10
)

// visit is one admitted request, with the data to describe it if it is not finished. It copies what it needs, because
// the request belongs to its handler.
type visit struct {
	statement.Request

	method, path string
	pattern      string          // of the route, if it is known before the handler runs
	caller       context.Context // with which the request has come
	since        time.Time
	writes       bool
	hasWritten   atomic.Bool // through a pool of the instance
	hasBody      bool
	isUpload     bool                  // its caller decides how long it takes
	class        atomic.Pointer[Class] // the innermost class
	refused      atomic.Bool           // by a class
	isUncounted  atomic.Bool           // its answer: it is a probe, or an inner gate has counted it
	outer        *visit                // of a gate that the request has passed before, or nil
	hasInner     atomic.Bool           // it is the outer visit of another one
	endless      atomic.Bool           // a stream: it does not end by itself, and its client reconnects
	hasParts     atomic.Bool           // its answer has begun, as that of a download or a stream does
	unawaited    atomic.Bool           // it may have committed something since its last barrier
	upgraded     bool                  // to another protocol, such as WebSocket
	conn         net.Conn              // nil if requests share it, or if Run does not know the server
	cancel       context.CancelCauseFunc

	isCountedAbandoned, isCountedHung bool // guarded by answers.mu
}

type visitKey = statement.RequestKey

// visitOf returns the request to which a context belongs, or nil.
func visitOf(ctx context.Context) *visit {
	v, _ := ctx.Value(visitKey{}).(*visit)
	return v
}

// noteStream marks an answer that has begun while its caller was waiting. The visit may be nil.
func (v *visit) noteStream() {
	if v != nil && v.caller.Err() == nil {
		v.hasParts.Store(true)
	}
}

func (v *visit) isStream() bool { return v.endless.Load() || v.hasParts.Load() }

func (v *visit) routeName() routeName { return routeName{method: v.method, pattern: v.pattern} }

// route describes the request for the log, which may have its path.
func (v *visit) route() string {
	name := v.routeName()
	name.pattern = cmp.Or(name.pattern, v.path[:min(len(v.path), routeBytesMax)])
	pattern := name.String()
	if c := v.class.Load(); c != nil {
		pattern += " (" + c.name + ")"
	}
	return pattern
}

// visits has the running requests.
type visits struct {
	mu  sync.Mutex
	all map[*visit]struct{}
}

func (s *visits) add(v *visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[*visit]struct{}{}
	}
	s.all[v] = struct{}{}
}

func (s *visits) remove(v *visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, v)
}

func (s *visits) running() []*visit {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.all))
}

// streaming reports whether a request will last until its client leaves: a WebSocket, or the EventSource of a browser.
// Other clients request events by POST, and their answers end.
func streaming(r *http.Request) (upgraded, endless bool) {
	upgraded = strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
	return upgraded, upgraded || r.Method == http.MethodGet && r.Header.Get("Accept") == "text/event-stream"
}

// endStreams ends the streams that are still open, and returns how many there were of each kind.
func (s *visits) endStreams(why error) (streams, upgraded int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for v := range s.all {
		if !v.endless.Load() {
			continue
		}
		v.cancel(why)
		switch {
		case v.upgraded:
			upgraded++
			if v.conn != nil {
				_ = v.conn.Close() // the server no longer owns it, so nobody else closes it
			}
		default:
			streams++
			if v.conn != nil { // the handler may wait to read, or for its client to leave
				_ = v.conn.SetDeadline(time.Now())
			}
		}
	}
	return streams, upgraded
}

// cut returns how many requests fail for their clients if they are canceled now.
func (s *visits) cut() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for v := range s.all {
		if !v.endless.Load() {
			n++
		}
	}
	return n
}

// list returns the routes of the running requests with their numbers, the most frequent first.
func (s *visits) list() []string {
	all := s.running()
	type group struct {
		route  string
		count  int
		oldest time.Duration
	}
	byRoute := map[string]*group{}
	for _, v := range all {
		route := v.route()
		g := byRoute[route]
		if g == nil {
			g = &group{route: route}
			byRoute[route] = g
		}
		g.count++
		g.oldest = max(g.oldest, time.Since(v.since))
	}
	groups := make([]*group, 0, len(byRoute))
	for _, g := range byRoute {
		groups = append(groups, g)
	}
	slices.SortFunc(groups, func(a, b *group) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.route, b.route))
	})
	var names []string
	for i, g := range groups {
		if i == routesMax {
			return append(names, fmt.Sprintf("and %d other routes", len(groups)-i))
		}
		names = append(names, fmt.Sprintf("%s: %d, the oldest for %v", g.route, g.count, g.oldest.Round(time.Millisecond)))
	}
	return names
}
