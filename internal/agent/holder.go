package agent

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client"
)

const (
	// marginParts determines the safety margins: a promise ends ping/marginParts before a silent program loses its lock,
	// and on_lost=kill kills ttl/marginParts before the SDK gives the lock up.
	marginParts = 10
	// graceParts determines the time between SIGTERM and SIGKILL, which is at most ttl/graceParts.
	graceParts = 3
)

// holder is a connection that has a lock.
type holder struct {
	*connection
	request request
	session *client.Session
	locks   *client.Locks
	ttl     time.Duration

	promised time.Time // the program may work until then; never earlier than any time that it was told
	signaled bool      // it has had its SIGTERM or SIGKILL
}

func (h *holder) token() uint64 { return h.locks.Token(h.request.name) }

// announce writes the grant. An error means that the program has certainly not read it.
func (h *holder) announce() error {
	if h.ctx.Err() != nil {
		return context.Cause(h.ctx)
	}
	h.granted.Store(true)
	return h.say(fmt.Sprintf("granted %d", h.token()))
}

// keep answers pings for as long as the program may keep the lock, and returns why it may not.
func (h *holder) keep() error {
	checks := time.NewTicker(h.ttl / checksPerTTL)
	defer checks.Stop()

	silent := h.silence()
	for {
		var err error
		select {
		case <-h.ctx.Done():
			err = context.Cause(h.ctx)
		case <-h.locks.Done():
			err = h.locks.Err()
		case <-silent:
			err = fmt.Errorf("no ping came for %s", h.request.ping)
		case <-checks.C:
			err = h.check()
		case now := <-h.pings:
			err = h.answerPing(now)
			silent = h.silence()
		}
		if err != nil {
			return err
		}
	}
}

// silence returns a channel that fires when the next ping is overdue. It is nil without the option ping=.
func (h *holder) silence() <-chan time.Time {
	if h.request.ping == 0 {
		return nil
	}
	return time.After(h.request.ping)
}

// answerPing adds the remaining time to the program's own time. The program read its clock before the remaining time is
// computed here, so the sum is never too late, however long either process is stopped.
func (h *holder) answerPing(now int64) error {
	left, revoked, err := h.remaining()
	if err != nil {
		return err
	}
	if ping := h.request.ping; ping > 0 {
		left = min(left, ping-ping/marginParts)
	}
	if until := time.Now().Add(left); until.After(h.promised) {
		h.promised = until
	}
	word := "valid"
	if revoked {
		word = "revoked"
	}
	return h.say(fmt.Sprintf("%s %d", word, now+left.Milliseconds()))
}

// remaining returns how long the lock can be relied on. It asks the lock last, because a session may be renewed after its
// locks were given up.
func (h *holder) remaining() (left time.Duration, revoked bool, err error) {
	left = h.session.Remaining()
	if until := h.locks.Revocation().Until; !until.IsZero() {
		left, revoked = min(left, time.Until(until)), true
	}
	if err := h.locks.Err(); err != nil {
		return 0, revoked, err
	}
	return left, revoked, nil
}

// check notices the exit of a process whose child keeps the connection open, and begins on_lost=kill in time.
func (h *holder) check() error {
	if h.peer.exited() {
		return errPeerExited
	}
	if !h.request.kill {
		return nil
	}
	left, revoked, err := h.remaining()
	switch {
	case err != nil:
		return err
	case revoked && left < h.ttl/marginParts:
		return client.ErrLockRevoked
	case left < h.ttl/marginParts:
		return client.ErrLockLost
	case revoked, left < h.ttl/graceParts:
		h.terminate()
	}
	return nil
}

// surrender tells the program why its lock ends, and returns when the lock may be released. A program that has not closed
// the connection may not have read that, so it keeps the time that it was promised.
//
// So does a program whose connection was closed after a signal from the agent. The signal may have ended only a helper such
// as socat, or the parent of the process that does the work.
func (h *holder) surrender(why error) {
	if !isClosed(h.closed) {
		h.dismiss(why)
	}
	finished := h.closed
	if h.signaled {
		finished = nil
	}
	promise := time.NewTimer(time.Until(h.promised))
	defer promise.Stop()
	select {
	case <-finished:
	case <-promise.C:
	case <-h.locks.Done():
	}
}

// dismiss writes the last line, and ends a program that has asked for that.
func (h *holder) dismiss(why error) {
	h.end(why) // from now on the reader discards pings, so that it reaches the end of file
	if errors.As(why, new(*refusal)) {
		h.sayLast(errorLine(why))
	} else {
		h.sayLast("lost " + lossText(why))
	}
	if h.request.kill {
		h.endProgram()
	}
}

// endProgram gives the program as much of its grace as the lease allows, and kills it if it does not close the connection.
func (h *holder) endProgram() {
	left, _, _ := h.remaining() // 0 if the lock is lost
	grace := min(h.ttl/graceParts, left-h.ttl/marginParts)
	if grace > 0 {
		h.terminate()
	}
	if h.awaitClose(grace, h.locks.Done()) {
		return
	}
	h.signaled = true
	_ = h.peer.signal(syscall.SIGKILL) // it fails if the process has exited
	h.awaitClose(h.ttl/marginParts, nil)
}

func (h *holder) terminate() {
	if !h.signaled {
		h.signaled = true
		_ = h.peer.signal(syscall.SIGTERM) // it fails if the process has exited
	}
}

func lossText(why error) string {
	switch {
	case errors.Is(why, client.ErrLockRevoked):
		return "the lock was revoked"
	case errors.Is(why, client.ErrLockTaken):
		return "the lock was taken by force or handed off"
	case errors.Is(why, client.ErrLockLost):
		return "the lease ended, or could not be renewed in time"
	}
	return sentence(why)
}
