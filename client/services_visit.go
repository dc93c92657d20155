package client

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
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
)

// visit is one admitted request, with the data to describe it if it is not finished. It copies what it needs, because
// the request belongs to its handler.
type visit struct {
	statement.Request

	method, host, path string
	pattern            string         // of the route, if the framework found it before the gate
	router             *http.ServeMux // finds the route later, or nil
	since              time.Time
	writes             bool
	class              atomic.Pointer[Class] // the innermost class
	refused            atomic.Bool           // by a class
	isUncounted        atomic.Bool           // its answer: it is a probe, or an inner gate has counted it
	outer              *visit                // of a gate that the request has passed before, or nil
	endless            atomic.Bool           // a stream: it does not end by itself, and its client reconnects
	unawaited          atomic.Bool           // it may have committed something since its last barrier
	upgraded           bool                  // to another protocol, such as WebSocket
	conn               net.Conn              // nil if requests share it, or if Run does not know the server
	cancel             context.CancelCauseFunc
}

type visitKey = statement.RequestKey

// visitOf returns the request to which a context belongs, or nil.
func visitOf(ctx context.Context) *visit {
	v, _ := ctx.Value(visitKey{}).(*visit)
	return v
}

// route returns the name of the request's route. It asks the router again, instead of reading the pattern that the
// router wrote into the request, because others must not read the request while its handler runs. It is rarely needed.
func (v *visit) route() string {
	pattern := v.pattern
	if pattern == "" && v.router != nil {
		_, pattern = v.router.Handler(&http.Request{Method: v.method, Host: v.host, URL: &url.URL{Path: v.path}})
	}
	if pattern == "" {
		pattern = v.path[:min(len(v.path), routeBytesMax)]
	}
	if v.method != "" && !strings.Contains(pattern, " ") {
		pattern = v.method + " " + pattern
	}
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
	s.mu.Lock()
	all := make([]*visit, 0, len(s.all))
	for v := range s.all {
		all = append(all, v)
	}
	s.mu.Unlock()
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
