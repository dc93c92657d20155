package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cmd/quiesce/guard"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/agent"
)

const (
	// stopsHeld is the size of the channel for signals to the app, which reads them at once.
	stopsHeld = 4
	// markLabel is a label whose value is unique for each run. It distinguishes the instance from others with the same
	// name.
	markLabel = "quiesce.run"
	// identifyFor limits requests whose answers are optional for the command.
	identifyFor = time.Second
	// leaveFor limits the report that the command has ended by itself. If the report fails, the lease expires.
	leaveFor = 3 * time.Second
	// signalLateMax is how long after the command's end this program may notice a signal that a supervisor has sent to both.
	signalLateMax = 50 * time.Millisecond
)

// errKilled means that the command did not end in time.
var errKilled = errors.New("the command did not end in time and was killed")

// serving is a command that runs as an instance.
type serving struct {
	*serviceRun
	signals *signals
	mark    string         // unique for this run, see markLabel
	stops   chan os.Signal // for the app
	app     *client.App
	child   *guard.Child
	socket  *agent.Server // nil if none could be created

	signalled atomic.Bool // this program was asked to end
	stopping  atomic.Bool // the command was asked to end
	killed    atomic.Bool
	died      atomic.Bool // the command ended without being asked
}

// serve returns when the command and the instance have ended.
func (s *serving) serve(parent context.Context) error {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	if s.socket != nil {
		s.socket.Start(s.app)
	}
	child, err := guard.Start(guardCommand(), s.spec(s.environment(ctx)))
	if err != nil {
		s.leave("an error at its start: " + err.Error())
		return err
	}
	s.child = child
	guard.CloseInherited()
	if err := s.tasks(); err != nil {
		child.End(0)
		<-child.Ended()
		s.leave("an error at its start: " + err.Error())
		return err
	}
	var joined sync.WaitGroup
	joined.Go(func() { s.listen(ctx) })
	if child.PID() != 0 {
		s.app.Ready() // once the gate opens; it also informs systemd
	}
	joined.Go(func() { s.flag(ctx) })
	joined.Go(func() { s.watch(ctx) })
	code := s.app.Run()
	cancel()
	joined.Wait()
	child.End(0) // after a forced end it may still run
	<-child.Ended()
	return s.finish(code)
}

// tasks adds the command to the drain. The command is asked to end when new requests would be refused, and has the time
// of all phases up to the point of no return, or --drain-timeout.
func (s *serving) tasks() error {
	errs := []error{
		s.app.On(client.PhaseReject, "command", func(ctx context.Context) error {
			s.stopping.Store(true)
			s.awaitWatchers(ctx)
			within := foreverMax
			if _, hurried := ctx.Deadline(); hurried {
				within = s.grace // the guard kills it then, even if this program has ended
			}
			s.child.Stop(s.signal, within)
			return s.await(ctx)
		}),
		s.app.On(client.PhaseFlush, "command", func(ctx context.Context) error {
			if s.timeout == 0 {
				_ = s.await(ctx)
			}
			if s.hasEnded() || ctx.Err() == nil && s.timeout == 0 {
				return nil
			}
			s.killed.Store(true)
			s.child.End(0)
			s.child.Kill()
			return errKilled
		}),
	}
	if s.timeout == 0 {
		errs = append(errs, s.app.On(client.PhaseConsumers, "command", s.await), s.app.On(client.PhaseTransactions, "command", s.await))
	}
	return errors.Join(errs...)
}

// foreverMax is the time limit of a command in a drain without a deadline. If a deadline is set later, this program
// enforces it.
const foreverMax = 30 * 24 * time.Hour

// await waits for the command during one phase. It is no error if the command needs the next phase, too.
func (s *serving) await(ctx context.Context) error {
	select {
	case <-s.child.Ended():
	case <-ctx.Done():
	}
	return nil
}

func (s *serving) hasEnded() bool {
	select {
	case <-s.child.Ended():
		return true
	default:
		return false
	}
}

// hasTerminal reports whether this process has a controlling terminal. Then SIGHUP means that the terminal was closed;
// otherwise its meaning depends on the command, such as reading its configuration again.
func hasTerminal() bool {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		return false
	}
	_ = tty.Close()
	return true
}

// listen passes signals to the app, which drains, or to the command.
func (s *serving) listen(ctx context.Context) {
	terminal, suspending := hasTerminal(), false
	for {
		select {
		case <-ctx.Done():
			return
		case sig := <-s.signals.heard:
			if sig == syscall.SIGTERM || sig == syscall.SIGINT || sig == s.signal || sig == syscall.SIGHUP && terminal && !hasTerminal() {
				s.stop(sig)
			} else {
				suspending = sig == syscall.SIGTSTP
				s.child.Pass(sig.(syscall.Signal))
			}
		case by := <-s.child.Stopped():
			switch {
			case suspending && terminal: // Ctrl-Z: the shell waits for this process to stop, and its SIGCONT is passed on
				_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
			case by == syscall.SIGTTIN || by == syscall.SIGTTOU:
				s.cli.say(fmt.Sprintf("the command was suspended (%s), because it has no terminal to read from: start it with </dev/null", by))
			}
		}
	}
}

func (s *serving) stop(sig os.Signal) {
	s.signalled.Store(true)
	select {
	case s.stops <- sig:
	default: // more signals than can matter
	}
}

// flagEvery is how late a pause may be noticed. A drain is noticed at once.
const flagEvery = 200 * time.Millisecond

// flag creates and removes the draining file according to the instance's state, until the end.
func (s *serving) flag(ctx context.Context) {
	ticker := time.NewTicker(flagEvery)
	defer ticker.Stop()
	there := false
	for {
		draining := s.app.Draining() // a new channel after an undone drain
		wanted := isClosed(draining)
		if wanted {
			draining = nil
		}
		wanted = wanted || s.app.Paused()
		if s.drainFile != "" && (wanted || there) { // again and again, because a second run that starts removes it
			there = s.putFlag(wanted)
		}
		select {
		case <-ctx.Done():
			return
		case <-draining:
		case <-ticker.C:
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// putFlag creates or removes the file, and reports whether it exists.
func (s *serving) putFlag(wanted bool) bool {
	var err error
	if wanted {
		err = os.WriteFile(s.drainFile, nil, 0o644) //nolint:gosec // another program's readiness probe reads it
	} else if err = os.Remove(s.drainFile); errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if err != nil {
		s.cli.say("cannot change the draining file, retrying: " + err.Error())
		return !wanted // try again
	}
	return wanted
}

// watch ends the instance without waiting for a grant if the command has ended by itself, because the instance no
// longer serves.
func (s *serving) watch(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-s.child.Ended():
	}
	// A running drain completes by itself, unless it is undone: then there is no command any more that could serve.
	for s.stopping.Load() && isClosed(s.app.Draining()) {
		if pauseUntil(ctx, time.Now().Add(flagEvery)) != nil {
			return
		}
	}
	s.died.Store(true)

	_ = pauseUntil(ctx, time.Now().Add(signalLateMax)) // the end is reported in any case
	switch {
	case s.stopping.Load():
		s.leave("")
	case s.signalled.Load():
		s.cli.say("the command ended too early, because it got the signal too. " +
			"Send signals only to quiesce: with systemd set KillMode=mixed")
		s.leave("")
	case s.hasEndedAsPlanned():
		ctx, cancel := context.WithTimeout(context.Background(), leaveFor)
		defer cancel()
		_ = s.app.LeaveAsPlanned(ctx) // if it fails, the lease expires
		s.app.Close()
	default:
		s.leave(s.crashCause())
	}
}

// hasEndedAsPlanned reports whether the command has succeeded, and is a worker that recycles itself or a job that runs once.
func (s *serving) hasEndedAsPlanned() bool {
	outcome, err := s.child.Outcome()
	return err == nil && outcome.Signal == 0 && outcome.Code == 0 && (s.recycles || s.intent == api.IntentRemove)
}

// crashCause returns the exit code of the command, in words.
func (s *serving) crashCause() string {
	outcome, err := s.child.Outcome()
	switch {
	case err != nil:
		return "an unknown exit code: " + err.Error()
	case outcome.Signal != 0:
		return fmt.Sprintf("exit code %d (%s)", 128+outcome.Signal, ending(outcome))
	case outcome.Code == 0:
		return fsm.CrashCleanExit + " (if that is on purpose, give quiesce run the flag --recycles)"
	}
	return ending(outcome)
}

// leave reports that the instance has left, with the cause if it has crashed. Its next run replaces it.
func (s *serving) leave(crash string) {
	ctx, cancel := context.WithTimeout(context.Background(), leaveFor)
	defer cancel()
	_ = s.app.LeaveAfterCrash(ctx, crash) // if it fails, the lease expires
	s.app.Close()
}

// identify finds this run's instance in the cluster, if the cluster knows it yet.
func (s *serving) identify(ctx context.Context) (api.Instance, bool) {
	query := url.Values{"service": {s.service}, "limit": {fmt.Sprint(api.PageMax)}}
	for range pagesMax {
		var page api.Instances
		if err := s.app.Client().Call(ctx, http.MethodGet, withQuery("/v1/instances", query), nil, &page); err != nil {
			return api.Instance{}, false
		}
		for _, i := range page.Instances {
			if i.Labels[markLabel] == s.mark {
				return i, true
			}
		}
		if page.Cursor == "" {
			return api.Instance{}, false
		}
		query.Set("cursor", page.Cursor)
	}
	return api.Instance{}, false
}

// environment returns the environment of the command. It lacks the service manager's socket, which belongs to quiesce.
func (s *serving) environment(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, identifyFor)
	defer cancel()
	var env []string
	for _, v := range os.Environ() {
		name, _, _ := strings.Cut(v, "=")
		if name != client.EnvNotify && name != envInstanceID && name != envSocket {
			env = append(env, v)
		}
	}
	env = append(env, client.EnvAddrs+"="+strings.Join(s.cli.addrs, ","), client.EnvInstance+"="+s.name, envService+"="+s.service)
	if s.socket != nil {
		env = append(env, envSocket+"="+s.socket.Path())
	}
	if self, found := s.identify(ctx); found {
		env = append(env, envInstanceID+"="+self.ID)
	}
	return env
}

// finish returns the error for the exit code. code is the app's exit code.
func (s *serving) finish(code int) error {
	var stop *client.StopError
	fenced := errors.As(context.Cause(s.app.Context()), &stop) && stop.Fenced && !s.died.Load()
	outcome, err := s.child.Outcome()
	if !fenced { // otherwise it may be the replacement's
		_ = removeFile(s.gate.file) // if it fails, the next run reports that
	}
	if s.drainFile != "" {
		s.putFlag(false)
	}
	if s.died.Load() && outcome.Rest > 0 && outcome.Code == 0 && outcome.Signal == 0 && !s.signalled.Load() {
		s.cli.say("the command has exited, and the processes that it left behind were ended. " +
			"A server must stay in the foreground, such as nginx with -g 'daemon off;'")
	}
	switch {
	case err != nil:
		return err
	case outcome.Fault != "":
		return &exitError{outcome.Code, fmt.Errorf("%s: %s", s.command[0], outcome.Fault)}
	case code > 128 && !s.died.Load():
		return silently(code)
	case fenced:
		return &exitError{exitLost, fmt.Errorf("the cluster counts %s/%s as gone: it was forced or lost, or another instance has its name; "+
			"the command was ended (%s)", s.service, s.name, ending(outcome))}
	case s.killed.Load() || outcome.Cut && outcome.Signal == int(syscall.SIGKILL):
		return &exitError{exitNotInTime, errKilled}
	case outcome.Signal != 0:
		return silently(128 + outcome.Signal)
	case outcome.Code != 0:
		return silently(outcome.Code)
	}
	return nil
}
