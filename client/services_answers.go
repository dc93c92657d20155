package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// CountAnswer counts the answer to a request that [App.Admit] or [App.AdmitCall] has admitted, so that a rollout can tell a release that
// answers with errors. It is for adapters of frameworks. Call it with the admitted context, before the function that ends the request.
// connection tells callers apart, as the remote address does. failed means a server error, such as a status from 500 up or a panic.
//
// It leaves out a request whose caller has gone, that a drain has cut, or that has failed because a [Class] refused it.
func (a *App) CountAnswer(ctx context.Context, connection string, failed bool) {
	v := visitOf(ctx)
	if v == nil { // a probe
		return
	}

	// A request may pass two gates, such as App.Handler and that of Gin. The inner one knows more.
	if v.outer != nil {
		v.outer.isUncounted.Store(true)
	}

	isRefused := failed && v.refused.Load()
	if !isRefused && !v.isUncounted.Load() && ctx.Err() == nil {
		a.gate.answers.add(a.gate.answers.second(), connection, failed)
	}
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
	number           int64
	requests, errors uint32
}

// second returns the number of the present second. The first one is 1.
func (s *answers) second() int64 { return 1 + int64(time.Since(s.began)/time.Second) }

func (s *answers) add(second int64, connection string, failed bool) {
	var errors uint32
	if failed {
		errors = 1
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.total.Requests++
	s.total.Errors += uint64(errors)
	if s.scanner.sends(second, connection, failed) {
		return
	}

	counts := &s.seconds[second%int64(len(s.seconds))]
	if counts.number != second {
		*counts = answersInSecond{number: second}
	}
	counts.requests++
	counts.errors += errors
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
	report := &api.RequestsBySecond{Last: uint64(present - 1)}
	for second := max(reported+1, present-api.CountedSecondsMax); second < present; second++ {
		counts := s.seconds[second%int64(len(s.seconds))]
		if counts.number != second {
			counts = answersInSecond{}
		}
		report.Requests = append(report.Requests, counts.requests)
		report.Errors = append(report.Errors, counts.errors)
	}

	if !slices.ContainsFunc(report.Requests, func(n uint32) bool { return n > 0 }) {
		return nil
	}
	return report
}

// reporting is what a member knows about its reports of answers. Only the goroutine that sends keepalives uses it.
type reporting struct {
	reported int64 // the last second that a leader has received

	// within is how soon the leader wants the next report. It is 0 until a response has said so, and again after a failure, because a
	// node of an earlier release refuses a keepalive with a report.
	within time.Duration
}

// addReport adds the new counts to a keepalive, and returns how long that may wait for news.
func (m *member) addReport(body *api.KeepaliveInstance, wait time.Duration) time.Duration {
	if m.reporting.within == 0 {
		return wait
	}

	answers := &m.app.gate.answers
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
