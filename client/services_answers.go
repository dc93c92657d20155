package client

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// This file decides how a request counts. services_counts.go stores and reports the result.

// abandonedAfter is how long a request must have run for the departure of its caller to be the release's fault.
const abandonedAfter = time.Second

// answerKind is the class of a status.
type answerKind int

const (
	answerGood        answerKind = iota
	answerClientError            // a status from 400 to 499, which says nothing about the route
	answerServerError
)

// CountStatus counts the answer to a request that [App.Admit] or [App.AdmitCall] has admitted, so that a rollout can tell a bad release.
// It is for adapters of frameworks. Call it in a defer with the admitted context, before the function that ends the request.
// connection identifies the caller, as its remote address does. status is that of HTTP or the nearest one, and 500 after a panic.
//
// A request has also failed if it has passed its deadline, or if its caller has left after a second or more. A request during a drain
// does not count, and neither does one that has failed because a [Class] refused it.
func (a *App) CountStatus(ctx context.Context, connection string, status int) {
	a.gate.countStatus(ctx, connection, status)
}

// CountAnswer is [App.CountStatus] for a call that has no status, such as a message of a queue.
func (a *App) CountAnswer(ctx context.Context, connection string, failed bool) {
	status := http.StatusOK
	if failed {
		status = http.StatusInternalServerError
	}
	a.gate.countStatus(ctx, connection, status)
}

// NoteStream marks an admitted request whose answer has begun, or comes in parts. From then on it may last, and its caller may leave
// at any time. It is for adapters of frameworks.
func (a *App) NoteStream(ctx context.Context) { visitOf(ctx).noteStream() }

// IsJudged reports whether a rollout compares the releases of the service at present. Caches sample more loads then.
func (a *App) IsJudged() bool { return a.gate.answers.isJudged.Load() }

// CountLoad counts a load that a cache has sampled. A rollout judges those of each template like a route.
func (a *App) CountLoad(template string, failed bool) {
	s := &a.gate.answers
	s.addBackground(s.second(), "loads of "+template, failed)
}

func (g *gate) countStatus(ctx context.Context, connection string, status int) (isAnswered bool) {
	v := visitOf(ctx)
	if v == nil { // a probe
		return false
	}

	// A request may pass two gates, such as App.Handler and that of Gin. The inner one knows more.
	if v.outer != nil {
		v.outer.isUncounted.Store(true)
	}

	isRefused := status >= http.StatusInternalServerError && v.refused.Load()
	if isRefused || v.isUncounted.Load() {
		return false
	}

	now := time.Now()
	if isTooLate := v.hasPassedWriteTimeout(now); isTooLate || ctx.Err() != nil {
		if g.isOpen() && (isTooLate || v.wasAbandoned(now)) {
			g.answers.addAbandoned(now, v)
		}
		return false
	}

	g.answers.add(now, v, connection, kindOfAnswer(status), g.isOpen())
	return true
}

func kindOfAnswer(status int) answerKind {
	switch {
	case status >= http.StatusInternalServerError:
		return answerServerError
	case status >= http.StatusBadRequest:
		return answerClientError
	}
	return answerGood
}

// wasAbandoned reports whether a request whose caller waits no longer has failed.
func (v *visit) wasAbandoned(now time.Time) bool {
	if v.isStream() {
		return false
	}

	// The caller of a gRPC call has the same deadline, so its cancellation may arrive just before that passes here.
	const deadlineSkew = 20 * time.Millisecond
	deadline, hasDeadline := v.caller.Deadline()
	hasTimedOut := errors.Is(v.caller.Err(), context.DeadlineExceeded) || (hasDeadline && deadline.Sub(now) < deadlineSkew)
	return hasTimedOut || now.Sub(v.since) >= abandonedAfter
}

// countRunning looks at the requests that are still running, because a handler that hangs never counts its own.
func (g *gate) countRunning(now time.Time) {
	var waiting []*visit
	for _, v := range g.visits.running() {
		switch {
		case !g.isOpen(), v.isStream(), v.isUncounted.Load(), v.hasInner.Load():
		case !v.hasLostCaller():
			if !v.isUpload {
				waiting = append(waiting, v)
			}
		case v.wasAbandoned(now):
			g.answers.addAbandoned(now, v)
		}
	}
	g.answers.noteWaiting(now, waiting)
}

// serveAndCount serves an admitted request, and counts its answer.
func (a *App) serveAndCount(next http.Handler, w http.ResponseWriter, r *http.Request) {
	v := visitOf(r.Context())
	w, seen := watchStatus(w, v)
	status := http.StatusInternalServerError // unless the handler returns
	defer func() {
		if !a.gate.countStatus(r.Context(), r.RemoteAddr, status) || status != 0 || v.refused.Load() {
			return
		}

		// A framework such as echo writes the error that its handler has returned only after its middleware, and so after this function.
		if own, isOwn := seen.(*statusWriter); isOwn {
			own.onLateError = func() { a.gate.answers.addLateError(time.Now(), v, r.RemoteAddr, a.gate.isOpen()) }
		}
	}()

	next.ServeHTTP(w, r)
	status = seen.Status()
}

// leaveUncounted keeps a probe out of the counts, whatever its path is.
func leaveUncounted(ctx context.Context) {
	if v := visitOf(ctx); v != nil {
		v.isUncounted.Store(true)
	}
}
