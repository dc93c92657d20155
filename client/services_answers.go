package client

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// CountAnswer counts the answer to a request that [App.Admit] or [App.AdmitCall] has admitted, so that a rollout can tell a release that
// answers with errors. It is for adapters of frameworks. Call it with the admitted context, before the function that ends the request.
// connection identifies the caller, as its remote address does. failed reports a server error, such as a status from 500 up or a panic.
//
// It leaves out a request whose caller has gone, that a drain has cut, or that has failed because a [Class] refused it.
func (a *App) CountAnswer(ctx context.Context, connection string, failed bool) {
	a.countAnswer(ctx, connection, failed)
}

func (a *App) countAnswer(ctx context.Context, connection string, failed bool) (isCounted bool) {
	v := visitOf(ctx)
	if v == nil { // a probe
		return false
	}

	// A request may pass two gates, such as App.Handler and that of Gin. The inner one knows more.
	if v.outer != nil {
		v.outer.isUncounted.Store(true)
	}

	isRefused := failed && v.refused.Load()
	if isRefused || v.isUncounted.Load() || ctx.Err() != nil {
		return false
	}

	answer := api.RequestCount{Requests: 1, Errors: asNumber(failed)}
	a.gate.answers.add(a.gate.answers.second(), connection, answer)
	return true
}

// serveAndCount serves an admitted request, and counts its answer.
func (a *App) serveAndCount(next http.Handler, w http.ResponseWriter, r *http.Request) {
	w, seen := watchStatus(w)
	failed := true // unless the handler returns
	defer func() {
		if !a.countAnswer(r.Context(), r.RemoteAddr, failed) || failed || visitOf(r.Context()).refused.Load() {
			return
		}

		// A framework such as echo writes the error that its handler has returned only after its middleware, and so after this function.
		if own, isOwn := seen.(*statusWriter); isOwn && own.status == 0 {
			own.onLateError = func() { a.gate.answers.add(a.gate.answers.second(), r.RemoteAddr, api.RequestCount{Errors: 1}) }
		}
	}()

	next.ServeHTTP(w, r)
	failed = seen.Status() >= http.StatusInternalServerError
}

// leaveUncounted keeps a probe out of the counts, whatever its path is.
func leaveUncounted(ctx context.Context) {
	if v := visitOf(ctx); v != nil {
		v.isUncounted.Store(true)
	}
}

// answers counts the answered requests and the server errors: in all for the metrics, and by the second for the leader.
type answers struct {
	began time.Time

	mu      sync.Mutex
	total   api.RequestCount
	seconds [api.CountedSecondsMax + 1]answersInSecond // by their number, in a ring
	scanner scanner
}

type answersInSecond struct {
	number             int64
	all, oneConnection api.RequestCount
}

// second returns the number of the present second. The first one is 1.
func (s *answers) second() int64 { return 1 + int64(time.Since(s.began)/time.Second) }

// add counts a request, or the error of one that was counted before.
func (s *answers) add(second int64, connection string, answer api.RequestCount) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := &s.seconds[second%int64(len(s.seconds))]
	if counts.number != second {
		*counts = answersInSecond{number: second}
	}

	addTo := func(sum *api.RequestCount) {
		sum.Errors += answer.Errors
		sum.Requests = max(sum.Requests+answer.Requests, sum.Errors) // a late error may belong to a request of the second before
	}
	addTo(&s.total)
	addTo(&counts.all)
	if s.scanner.sends(second, connection, answer) {
		addTo(&counts.oneConnection)
	}
}

func (s *answers) totals() api.RequestCount {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// report returns the whole seconds after a reported one and before the present one, or nil if they have no requests.
func (s *answers) report(reported, present int64) *api.RequestsBySecond {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all, one api.CountsBySecond
	for second := max(reported+1, present-api.CountedSecondsMax); second < present; second++ {
		counts := s.seconds[second%int64(len(s.seconds))]
		if counts.number != second {
			counts = answersInSecond{}
		}
		all, one = withSecond(all, counts.all), withSecond(one, counts.oneConnection)
	}

	isAny := func(n uint32) bool { return n > 0 }
	if !slices.ContainsFunc(all.Requests, isAny) {
		return nil
	}
	report := &api.RequestsBySecond{Last: uint64(present - 1), CountsBySecond: all}
	if slices.ContainsFunc(one.Requests, isAny) {
		report.OneConnection = &one
	}
	return report
}

func withSecond(counts api.CountsBySecond, second api.RequestCount) api.CountsBySecond {
	return api.CountsBySecond{Requests: append(counts.Requests, uint32(second.Requests)), Errors: append(counts.Errors, uint32(second.Errors))}
}

// reporting holds the state of a member's reports of answers. Only the goroutine that sends keepalives uses it.
type reporting struct {
	reported int64 // the last second that a leader has received

	// within is how soon the leader wants the next report. It is 0 until a response has said so, and again after a failure.
	within time.Duration
}

// addReport adds the new counts to a keepalive, and returns how long that may wait for news.
func (m *member) addReport(body *api.KeepaliveInstance, wait time.Duration) time.Duration {
	if m.reporting.within == 0 {
		return wait
	}
	body.Stale = m.app.stale.report(time.Now())

	answers := &m.app.gate.answers
	if answers.totals().Requests == 0 { // a rollout needs no frequent reports from a worker without requests
		return wait
	}

	body.Answered = answers.report(m.reporting.reported, answers.second())
	return min(wait, m.reporting.within)
}

// noteReport takes the response to a keepalive, which is zero after a failure.
func (m *member) noteReport(sent *api.RequestsBySecond, got api.InstanceLease) {
	m.reporting.within = time.Duration(got.ReportWithinMs) * time.Millisecond
	if sent != nil && got.ReportWithinMs > 0 {
		m.reporting.reported = int64(sent.Last)
	}
}
