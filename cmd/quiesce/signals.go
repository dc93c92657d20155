package main

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/cmd/quiesce/guard"
)

// Real-time signals on Linux. Go cannot receive lower ones.
const realTimeFirst, realTimeLast = 35, 64

// passedOn returns the signals that are meant for the command: all but those that cannot be caught, and those that this
// process causes itself. Without jobControl, the signals that stop a job stop this program.
func passedOn(jobControl bool) (list []os.Signal) {
	for sig := syscall.Signal(1); sig <= realTimeLast; sig++ {
		switch sig {
		case syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGCHLD, syscall.SIGPIPE, syscall.SIGURG, syscall.SIGPROF:
		case syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU:
			if jobControl && (sig != syscall.SIGTTOU || !stopsWriters()) {
				list = append(list, sig)
			}
		default:
			if unix.SignalName(sig) != "" || runtime.GOOS == "linux" && sig >= realTimeFirst {
				list = append(list, sig)
			}
		}
	}
	return list
}

const signalsHeld = 32

// signals receives signals that are to be passed on.
type signals struct {
	heard   chan os.Signal
	stopped atomic.Int32 // the signal that ended the wait
	ending  time.Time    // when the command was last asked to end
}

// repeatedWithin distinguishes a person who repeats a signal from a supervisor that signals a process and its group,
// which causes two signals at once.
const repeatedWithin = time.Second

// forward passes a signal to the command. Many programs treat a second request to end as an order to stop at once, so
// one that is repeated within a second is not passed on.
func (s *signals) forward(sig os.Signal, child *guard.Child) {
	if sig == syscall.SIGTERM || sig == syscall.SIGINT {
		if time.Since(s.ending) < repeatedWithin {
			return
		}
		s.ending = time.Now()
	}
	child.Pass(sig.(syscall.Signal))
}

// catch begins to receive the signals of a list, except those that are ignored, as SIGHUP is with nohup. They stay
// ignored, also for the command.
func catch(list []os.Signal) *signals {
	s := &signals{heard: make(chan os.Signal, signalsHeld)}
	for _, sig := range list {
		if !signal.Ignored(sig) {
			signal.Notify(s.heard, sig)
		}
	}
	return s
}

func (s *signals) stop() { signal.Stop(s.heard) }

// asksToEnd reports whether a signal asks a program to end before it has started its command.
func asksToEnd(sig os.Signal) bool {
	return sig == syscall.SIGTERM || sig == syscall.SIGINT || sig == syscall.SIGHUP || sig == syscall.SIGQUIT
}

// interrupted returns a context that ends with the first signal that asks the program to end. Other signals have no
// effect before there is a command. Call the function before anything else reads the signals.
func (s *signals) interrupted(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(parent)
	joined := make(chan struct{})
	go func() { // the returned function waits for it
		defer close(joined)
		for {
			select {
			case <-ctx.Done():
				return
			case sig := <-s.heard:
				if asksToEnd(sig) {
					s.stopped.Store(int32(sig.(syscall.Signal)))
					cancel()
				}
			}
		}
	}()
	return ctx, func() { cancel(); <-joined }
}

// first returns the signal that ended the wait, or 0.
func (s *signals) first() syscall.Signal { return syscall.Signal(s.stopped.Load()) }

// stopsWriters reports whether the terminal answers a log line from the background with SIGTTOU. If that were caught,
// the write would be repeated for ever.
func stopsWriters() bool {
	mode, err := unix.IoctlGetTermios(syscall.Stderr, getTermios)
	return err == nil && mode.Lflag&unix.TOSTOP != 0
}
