package client

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	// hungAfter is longer than a long poll usually lasts.
	hungAfter = time.Minute

	// slowestDecay lets the slowest answer of a route fade over about so many later ones.
	slowestDecay = 1024
)

// answers counts requests and errors: in all for the metrics, and by the second for the leader.
//
// It counts by route even while no rollout asks for that, because a rollout needs the last minute of the first instance that it stops.
type answers struct {
	began    time.Time
	isJudged atomic.Bool

	mu     sync.Mutex
	total  api.RequestCount
	all    ring
	routes map[routeName]*routeCounts
}

// routeName has what is known of a request before its handler runs. What a router finds later would put a request that fails or hangs
// in a middleware into another route than one that succeeds.
type routeName struct {
	method, pattern string
	isBackground    bool
}

// otherRoutes stands for all routes beyond the limit.
var otherRoutes = routeName{pattern: "other routes"}

func (r routeName) String() string {
	if hasMethod := strings.Contains(r.pattern, " "); hasMethod {
		return r.pattern
	}
	return strings.TrimSpace(r.method + " " + r.pattern)
}

type routeCounts struct {
	ring
	usedIn     int64         // the last second with a request
	answeredAt time.Time     // of the last good answer
	slowest    time.Duration // of the recent good answers

	// These describe the requests that were running at the last report, as api.RouteCounts does.
	waiting                uint32
	waitingFor, runningFor time.Duration
}

// second returns the number of the present second. The first one is 1.
func (s *answers) second() int64 { return s.secondAt(time.Now()) }

func (s *answers) secondAt(now time.Time) int64 { return 1 + int64(now.Sub(s.began)/time.Second) }

// add counts a request whose handler has answered. During a drain, only the metrics count it.
func (s *answers) add(now time.Time, v *visit, connection string, kind answerKind, isServing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	answer := api.RequestCount{Requests: 1, Errors: asNumber(kind == answerServerError)}
	s.total.Requests += answer.Requests
	s.total.Errors += answer.Errors
	if !isServing {
		return
	}

	second := s.secondAt(now)
	s.all.add(second, connection, answer)
	if kind == answerClientError {
		return
	}

	route := s.routeLocked(second, v.routeName())
	route.add(second, connection, answer)
	if kind == answerGood {
		route.answeredAt = now
		route.slowest = max(now.Sub(v.since), route.slowest-route.slowest/slowestDecay, 1)
	}
}

// addLateError turns a request that was counted as good into an error.
func (s *answers) addLateError(now time.Time, v *visit, connection string, isServing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total.Errors++
	if isServing {
		second, late := s.secondAt(now), api.RequestCount{Errors: 1}
		s.all.add(second, connection, late)
		s.routeLocked(second, v.routeName()).add(second, connection, late)
	}
}

// addAbandoned counts a request whose caller waits no longer as an error of its route. It may be called again for the same request.
func (s *answers) addAbandoned(now time.Time, v *visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	second := s.secondAt(now)
	route := s.routeLocked(second, v.routeName())
	if !v.isCountedAbandoned {
		v.isCountedAbandoned = true
		route.at(second).all.add(api.RequestCount{Requests: 1, Errors: 1})
	}
	s.countIfHungLocked(now, v, route, true)
}

// countIfHungLocked counts a request for the alert, which has no other release to tell it what is usual. Impatient callers and long polls
// must not raise it. So the route must have answered nothing for far longer than it has ever needed, and show two of three further signs.
func (s *answers) countIfHungLocked(now time.Time, v *visit, route *routeCounts, hasLostCaller bool) {
	waited := now.Sub(v.since)
	isSilent := route.answeredAt.Before(v.since) && waited > 2*route.slowest
	signs := asNumber(route.slowest > 0) + asNumber(hasLostCaller) + asNumber(waited > hungAfter)
	if isSilent && signs >= 2 && !v.isCountedHung {
		v.isCountedHung = true
		s.all.at(s.secondAt(now)).hung++
	}
}

// noteWaiting stores which requests are running, and still have their callers.
func (s *answers) noteWaiting(now time.Time, running []*visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	second := s.secondAt(now)
	maps.DeleteFunc(s.routes, func(_ routeName, route *routeCounts) bool {
		route.waiting, route.waitingFor, route.runningFor = 0, 0, 0
		needsRoom := len(s.routes) >= api.RoutesMax-1
		return needsRoom && second-route.usedIn > api.RouteSecondsMax
	})

	for _, v := range running {
		route, age := s.routeLocked(second, v.routeName()), now.Sub(v.since)
		route.runningFor = max(route.runningFor, age)
		if route.answeredAt.Before(v.since) {
			route.waiting++
			route.waitingFor = max(route.waitingFor, age)
		}
		s.countIfHungLocked(now, v, route, false)
	}
}

// addBackground counts work that no caller has asked for.
func (s *answers) addBackground(second int64, name string, failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	route := s.routeLocked(second, routeName{pattern: name, isBackground: true})
	route.at(second).all.add(api.RequestCount{Requests: 1, Errors: asNumber(failed)})
}

// routeLocked returns the counts of a route, and first adds them if there are none.
func (s *answers) routeLocked(second int64, name routeName) *routeCounts {
	name.method = name.method[:min(len(name.method), api.RouteBytesMax)] // the caller chooses it
	route := s.routes[name]
	if route == nil && len(s.routes) >= api.RoutesMax-1 {
		name = otherRoutes
		route = s.routes[name]
	}

	if route == nil {
		if s.routes == nil {
			s.routes = map[routeName]*routeCounts{}
		}
		name.method = strings.Clone(name.method) // it would keep the whole request line in memory
		route = &routeCounts{}
		s.routes[name] = route
	}
	route.usedIn = max(route.usedIn, second)
	return route
}

func (s *answers) totals() api.RequestCount {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// isEmpty reports whether nothing was ever counted, as in a worker without requests and jobs.
func (s *answers) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total.Requests == 0 && len(s.routes) == 0
}

// report returns the whole seconds before the present one that the leader lacks, or nil if there is nothing to tell.
func (s *answers) report(to reporting, present int64) *api.RequestsBySecond {
	s.mu.Lock()
	defer s.mu.Unlock()
	report := &api.RequestsBySecond{Last: uint64(present - 1)}
	var hung []uint32
	report.CountsBySecond, report.OneConnection, hung = s.all.between(max(to.reported+1, present-api.CountedSecondsMax), present)
	if to.wantsHung && slices.ContainsFunc(hung, isPositive) {
		report.Hung = hung
	}

	if to.wantsRoutes {
		report.Routes = s.reportRoutesLocked(max(to.routesReported+1, present-api.RouteSecondsMax), present)
	}
	if report.Routes == nil && report.Hung == nil && !slices.ContainsFunc(report.Requests, isPositive) {
		return nil
	}
	return report
}

func (s *answers) reportRoutesLocked(from, present int64) []api.RouteCounts {
	all := []api.RouteCounts{}
	for name, route := range s.routes {
		if route.usedIn < from {
			continue
		}

		counts := api.RouteCounts{Name: cut(name.String(), api.RouteBytesMax), Background: name.isBackground,
			SlowestMs: millis(max(route.slowest, route.runningFor, time.Millisecond)), Waiting: route.waiting, WaitingMs: millis(route.waitingFor)}
		counts.CountsBySecond, counts.OneConnection, _ = route.between(from, present)
		all = append(all, counts)
	}
	return all
}

func isPositive(n uint32) bool { return n > 0 }
