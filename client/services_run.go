package client

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// StopError is the reason why an instance stops. It is the cause of its contexts.
type StopError struct {
	Reason string
	Signal os.Signal // nil if the reason was not a signal
	Fenced bool      // the instance was replaced or forced; with ExitWhenLost also: it was lost

	at      time.Time // when the reason occurred
	until   time.Time // end of the time that the caller of Shutdown has; zero: only the grace applies
	intent  Intent    // replaces the instance's intent unless it is ""
	granted bool      // the cluster has already granted the drain
	failed  bool      // the instance itself failed
}

func (e *StopError) Error() string { return "the instance stops: " + e.Reason }

// crash returns the cause for the cluster if the instance itself has failed, and otherwise "".
func (e *StopError) crash() string {
	if !e.failed {
		return ""
	}
	return cut(fmt.Sprintf("exit code %d: %s", ExitFailed, e.Reason), api.ReasonBytesMax)
}

// Exit codes of Run. It is 128 plus the signal's number if another signal forced the end.
const (
	ExitClean     = 0
	ExitFailed    = 1  // a server could not listen, or failed
	ExitLeftovers = 75 // some work was not finished, requests were canceled, or another incarnation has replaced this one: see the log
)

// forceAfter is the time from the first signal after which another one ends the process at once. Some supervisors
// signal a process and its group, which causes two signals within milliseconds.
const forceAfter = time.Second

// shutdownMargin determines how much of the time of Shutdown the drain leaves unused.
const shutdownMargin = 20 // time / shutdownMargin

// lastReportFor limits the last report of a forced end.
const lastReportFor = 200 * time.Millisecond

// Run serves until SIGTERM, SIGINT, SIGHUP, Drain or the cluster stops the instance, then drains it. If the drain is
// undone, it continues to serve. Run returns the exit code for os.Exit. Another signal, a second or more after the
// first, ends the drain at once. Close what requests use, such as database pools, after Run, or in a task of phase
// close after TaskServers.
//
// A server whose TLSConfig has a certificate serves TLS.
//
// Run without servers drains an application whose servers are run elsewhere, see [App.Shutdown]. A second call waits
// for the first and returns its exit code.
func (a *App) Run(list ...*http.Server) int {
	if a.take() {
		a.finish(list)
	}
	<-a.ended
	return a.code
}

// take waits until no other goroutine drains the instance, and reports whether the caller may run it. It returns false
// after the first Run.
func (a *App) take() bool {
	select {
	case <-a.begun:
		return false
	case <-a.turn:
		close(a.begun)
		<-a.attended
		return true
	}
}

func (a *App) finish(list []*http.Server) {
	defer close(a.ended)
	a.code = a.run(list)
}

// Shutdown stops the instance as a platform's signal does, waits for the drain, and returns the exit code of Run. It is
// for frameworks that have a Run of their own, such as fx, kratos and go-zero: call Run without servers in a goroutine
// when the application starts, and Shutdown in its stop hook, before the servers are stopped. Without a Run, Shutdown
// drains by itself.
//
// The drain has the grace, or the time until the deadline of ctx if that is shorter. If ctx ends first, Shutdown
// returns ExitLeftovers and the drain goes on.
func (a *App) Shutdown(ctx context.Context) int {
	now := time.Now()
	why := &StopError{Reason: "the application shuts down", at: now, until: now.Add(a.options.grace)}
	if deadline, ok := ctx.Deadline(); ok {
		// The rest of the time is for Run to return.
		why.until = earlier(why.until, deadline.Add(-deadline.Sub(now)/shutdownMargin))
	}
	if a.take() {
		go a.finish(nil) // ends with the drain
	}
	select {
	case a.signals.heard <- why:
	case <-a.ended:
	case <-ctx.Done():
	}
	select {
	case <-a.ended:
		return a.code
	case <-ctx.Done():
		return ExitLeftovers
	}
}

func (a *App) run(list []*http.Server) int {
	defer a.Close()
	s, err := listen(list)
	if err != nil {
		a.log.Error("cannot serve", "error", err)
		why := StopError{Reason: err.Error(), failed: true}
		a.leaveEarly(why.crash())
		return ExitFailed
	}
	s.serve(func(err error) {
		a.requestStop(&StopError{Reason: err.Error(), failed: true})
	})
	for i, l := range s.open {
		a.log.Info("listening", "server", i, "addr", l.Addr().String())
	}
	if !a.options.manualReady {
		a.Ready()
	}
	for why := a.awaitStop(); why != nil; {
		code, over, signalled := a.drainOn(why, s)
		if over {
			return code
		}
		if why = signalled; why == nil { // otherwise a signal came while the drain was being undone
			why = a.awaitStop()
		}
	}
	s.abort()
	return ExitFailed
}

// awaitStop waits for a reason to stop, such as the first signal. It returns nil after Close.
func (a *App) awaitStop() *StopError {
	if why := a.early; why != nil {
		a.early = nil
		return why
	}
	select {
	case <-a.life.Done():
		return nil
	case why := <-a.signals.heard:
		return why
	case why := <-a.stops:
		return why
	}
}

// drainOn drains in another goroutine, so that signals are handled meanwhile. over is false if the drain was undone.
func (a *App) drainOn(why *StopError, s *servers) (code int, over bool, signalled *StopError) {
	began := time.Now()
	a.present.Load().stopping.end(why)
	a.log.Info("stopping", "reason", why.Reason)
	ctx, force := context.WithCancelCause(context.Background())
	defer force(context.Canceled)
	d := a.beginStop(ctx, why, s)
	defer d.reports.cancel()
	done := make(chan struct{})
	a.joined.Go(func() {
		defer close(done)
		d.run()
	})
	var first time.Time // of the first signal
	if why.Signal != nil {
		first = why.at
	}
	for {
		select {
		case <-done:
			if code = d.exitCode(); !d.wasUndone() {
				a.log.Info("stopped", "exit_code", code, "took", rounded(time.Since(began)))
			}
			return code, !d.wasUndone(), signalled
		case next := <-a.signals.heard:
			switch {
			case next.Signal == nil: // from Shutdown: no other reason
				if !d.hurry(next) {
					signalled = next
				}
			case !first.IsZero() && next.at.Sub(first) < forceAfter: // the same signal again, see forceAfter
			case !first.IsZero():
				force(&StopError{Reason: "another " + next.Reason, Signal: next.Signal})
				return a.forced(next.Signal, d), true, nil
			case d.hurry(next): // the first signal in a drain that began for another reason
				first = next.at
				a.joined.Go(d.askAgain)
			default:
				first, signalled = next.at, next
			}
		}
	}
}

// beginStop creates the drain, which receives the keepalives' news from now on.
func (a *App) beginStop(force context.Context, why *StopError, s *servers) *drain {
	d := a.newDrain(force, why, s)
	a.member.drainBegins(d, why.granted)
	return d
}

// forgetStops drops the reasons that arrived during an undone drain, except those for which the instance cannot serve.
func (a *App) forgetStops() {
	select {
	case why := <-a.stops:
		if why.failed || why.Fenced {
			a.requestStop(why)
		}
	default:
	}
}

// forced closes all servers, and makes a short attempt to report the end to the cluster.
func (a *App) forced(sig os.Signal, d *drain) int {
	a.log.Warn("forced to stop", "signal", sig.String())
	ctx, cancel := context.WithTimeout(context.Background(), lastReportFor)
	defer cancel()
	if phase, ok := d.phase.Load().(Phase); ok && a.member.reachable() {
		if err := d.reports.send(ctx, phase, a.readCounters()); err != nil {
			a.log.Warn("could not send the last report", "error", err)
		}
	}
	d.servers.abort()
	return signalExit(sig)
}

func signalExit(sig os.Signal) int {
	number, ok := sig.(syscall.Signal)
	if !ok {
		return ExitFailed
	}
	return 128 + int(number)
}

// leaveEarly unregisters a process that never served, with the cause if it has crashed.
func (a *App) leaveEarly(crash string) {
	ctx, cancel := context.WithTimeout(context.Background(), reportFor)
	defer cancel()
	if err := a.LeaveAfterCrash(ctx, crash); err != nil {
		a.log.Warn("could not report the exit; the instance counts as lost when its lease ends", "error", err)
	}
}

// Leave unregisters the instance without a drain. It is for a process that has nothing to drain, such as a finished
// job. If a replacement is expected, the disruption budget waits for it as after any other stop. Call Close afterwards.
func (a *App) Leave(ctx context.Context) error { return a.LeaveAfterCrash(ctx, "") }

// LeaveAfterCrash is [App.Leave] for a process that cannot continue. The cluster records a crash, which can fail a running rollout.
// cause completes the words "crashed with", as "exit code 1" does; without a cause, no crash is recorded. Run reports the failure
// of a server or of [Essential] work by itself.
func (a *App) LeaveAfterCrash(ctx context.Context, cause string) error {
	if !a.member.reachable() {
		return nil
	}
	return a.member.leave(ctx, api.Incarnation{Crash: cut(cause, api.ReasonBytesMax)})
}

// LeaveAsPlanned is [App.Leave] for a process that has done its share of work, such as a worker at its time limit. A rollout goes on
// observing a canary that recycles itself in this way, whereas Leave makes the observation begin again.
func (a *App) LeaveAsPlanned(ctx context.Context) error {
	if !a.member.reachable() {
		return nil
	}
	return a.member.leave(ctx, api.Incarnation{Intent: string(a.options.intent)})
}
