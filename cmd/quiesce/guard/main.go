package guard

import (
	"encoding/json"
	"errors"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

const (
	watchEvery = 200 * time.Millisecond // also to notice that the machine was suspended
	endEvery   = 20 * time.Millisecond  // while the command is being ended
)

// Exit codes of a command that could not be started, as in shells.
const (
	CodeCannotRun = 126
	CodeNotFound  = 127
)

// guard is the state of the guard's process. One goroutine owns it.
type guard struct {
	spec Spec
	out  *json.Encoder

	pid      int  // of the command and its process group
	stopped  bool // the command is stopped
	ended    bool // the command has ended and was reaped
	empty    bool // there are no more children
	outcome  Outcome
	ending   bool
	gently   bool         // the command was asked to end by itself: while it runs, it ends its own children
	killAt   Instant      // valid while ending; spec.Until applies if it is earlier
	asked    map[int]bool // targets that were sent SIGTERM
	children <-chan os.Signal
}

// Main is the main function of the guard's process, which Start has started. It returns the exit code.
func Main() int {
	runtime.LockOSThread() // the kernel kills the command when the thread that forked it ends
	if command := os.Getenv(envBecome); command != "" {
		return become(command)
	}
	in, out := pipes()
	decoder := json.NewDecoder(in)
	var first order
	if err := decoder.Decode(&first); err != nil || first.Spec == nil || first.Program == nil {
		return CodeCannotRun
	}
	catchAll()
	exits := make(chan os.Signal, 1) // one notification is enough for several exits
	signal.Notify(exits, syscall.SIGCHLD)
	g := &guard{spec: *first.Spec, out: json.NewEncoder(out), children: exits, asked: map[int]bool{}}
	if err := g.start(*first.Program); err != nil {
		g.outcome = Outcome{Code: codeOf(err), Fault: err.Error()}
	} else {
		orders := make(chan order)
		go readOrders(decoder, orders) // ends with this process, because reading from a pipe cannot be canceled
		g.run(orders)
	}
	g.tell(news{Outcome: &g.outcome})
	return 0
}

// catchAll keeps this process alive when a terminal or a person sends signals. It catches them instead of ignoring
// them, because the command would inherit ignored signals. Signals that were already ignored, as with nohup, stay
// ignored for the command.
func catchAll() {
	dropped := make(chan os.Signal, 1)
	for _, s := range []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGALRM, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGPIPE} {
		if !signal.Ignored(s) {
			signal.Notify(dropped, s)
		}
	}
}

func (g *guard) start(p program) error {
	if err := inheritOrphans(); err != nil {
		return err
	}
	attributes := commandAttributes()
	if g.spec.TTY != NoTTY {
		attributes.Foreground, attributes.Ctty = true, g.spec.TTY
	}
	pid, err := p.start(attributes)
	if err != nil {
		return err
	}
	g.pid = pid
	CloseInherited()
	g.tell(news{Started: pid})
	return nil
}

// readOrders reads until the other program ends.
func readOrders(decoder *json.Decoder, orders chan<- order) {
	defer close(orders)
	for {
		var o order
		if decoder.Decode(&o) != nil {
			return
		}
		orders <- o
	}
}

// tell ignores errors, because the other program may have ended.
func (g *guard) tell(n news) { _ = g.out.Encode(n) }

// run returns when no process of the command is left, except those that may stay.
func (g *guard) run(orders <-chan order) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for !g.over() {
		select {
		case o, ok := <-orders:
			if ok {
				g.obey(o)
				break
			}
			orders = nil // the other program has ended
			g.end(In(g.spec.Grace), true)
		case <-g.children:
			g.reap()
		case <-timer.C:
		}
		g.step()
		timer.Reset(g.pause())
	}
}

func (g *guard) over() bool { return g.ended && (g.empty || g.spec.Rest == LeaveRest && !g.ending) }

// pause returns how long nothing needs to be done.
func (g *guard) pause() time.Duration {
	switch {
	case g.gently && !g.ended:
		return min(watchEvery, max(0, min(g.killAt, g.spec.Until).until()))
	case g.ending:
		return endEvery
	}
	return min(watchEvery, max(0, (g.spec.Until-Instant(g.spec.Grace)).until()))
}

func (g *guard) obey(o order) {
	switch {
	case o.Signal != 0 && o.KillAt != 0:
		g.stop(syscall.Signal(o.Signal), o.KillAt)
	case o.Signal != 0 && o.Alone:
		g.signal(g.pid, syscall.Signal(o.Signal))
	case o.Signal != 0:
		g.forward(syscall.Signal(o.Signal))
	case o.KillAt != 0:
		g.gently = false
		g.end(o.KillAt, true)
	default:
		g.spec.Until = o.Until
	}
}

// forward sends a signal to the command's process group.
func (g *guard) forward(s syscall.Signal) { g.signal(-g.pid, s) }

// stop sends a signal only to the command, as service managers do: a server may want to end its workers in its own
// order. Processes that still run at killAt are killed.
func (g *guard) stop(s syscall.Signal, killAt Instant) {
	g.gently = !g.ending
	g.end(killAt, true)
	g.signal(g.pid, s)
}

// signal signals the command, or its group. If it is stopped, it is also continued, so that it can handle the signal.
func (g *guard) signal(target int, s syscall.Signal) {
	if g.ended {
		return
	}
	_ = syscall.Kill(target, s) // EPERM means that the command now runs as another user, which cannot be changed here
	if g.stopped && s != syscall.SIGTSTP && s != syscall.SIGTTIN && s != syscall.SIGTTOU {
		g.stopped = false
		_ = syscall.Kill(-g.pid, syscall.SIGCONT)
	}
}

// reap collects the ended children. Only this function does it, so that the process ids in use elsewhere always belong
// to our children.
func (g *guard) reap() {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
			continue
		case err != nil: // ECHILD
			g.empty = true
			return
		case pid == 0:
			return
		case pid == g.pid:
			g.note(status)
		}
	}
}

// note records how the command ended or stopped.
func (g *guard) note(status syscall.WaitStatus) {
	switch {
	case status.Stopped():
		if status.StopSignal() == syscall.SIGTSTP && !g.spec.Suspendable {
			// After Ctrl-Z the command would keep the lock without working, and the shell would not know that it has
			// the terminal back.
			g.forward(syscall.SIGCONT)
		} else {
			g.stopped = true
		}
		g.tell(news{Stopped: int(status.StopSignal())})
	case status.Exited():
		g.ended, g.outcome.Code = true, status.ExitStatus()
	case status.Signaled():
		g.ended, g.outcome.Signal = true, int(status.Signal())
	}
}

// end begins to end the command, or moves its end to an earlier time. cut is true if the command itself is ended, and
// not only its remaining children.
func (g *guard) end(killAt Instant, cut bool) {
	if g.ending {
		g.killAt = min(g.killAt, killAt)
		return
	}
	g.ending, g.killAt = true, killAt
	g.outcome.Cut = cut
}

// step does what is due.
func (g *guard) step() {
	if !g.ending && Now() >= g.spec.Until-Instant(g.spec.Grace) {
		g.end(g.spec.Until, true)
	}
	if g.ended && !g.empty && !g.ending {
		g.outcome.Rest = max(g.outcome.Rest, len(children()))
		if g.spec.Rest == EndRest {
			g.end(In(g.spec.Grace), false)
		}
	}
	if !g.ending || g.empty {
		return
	}
	kill := Now() >= min(g.killAt, g.spec.Until)
	for target := range g.targets() {
		switch {
		case kill:
			_ = syscall.Kill(target, syscall.SIGKILL) // EPERM as in signal
		case g.gently && !g.ended:
		case !g.asked[target]:
			g.asked[target] = true
			_ = syscall.Kill(target, syscall.SIGTERM)
			_ = syscall.Kill(target, syscall.SIGCONT) // a stopped process does not handle signals
		}
	}
}

// targets returns the arguments of kill(2) for the command's process group, if it was not reaped yet, and for the
// groups of its children, including orphans. A child that was not reaped is in its group, so the number cannot belong
// to another process. Groups of their children follow after these have ended.
func (g *guard) targets() map[int]bool {
	out := map[int]bool{}
	if !g.ended {
		out[-g.pid] = true
	}
	own := syscall.Getpgrp()
	for _, pid := range children() {
		switch group, err := syscall.Getpgid(pid); {
		case err != nil:
		case group == own: // the child has moved to the guard's own group
			out[pid] = true
		default:
			out[-group] = true
		}
	}
	return out
}
