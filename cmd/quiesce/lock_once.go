package main

import (
	"context"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// With --hold-at-least, several machines start the same job and one of them is to run it. A machine that has the lock
// but does not start the command must not keep the others from running it.

// otherGaveUp waits while another client has an unconfirmed grant of one of the locks, because that client may never
// learn of it. It reports whether the locks are free afterwards. The wait ends with the other client's session.
func (r *lockRun) otherGaveUp(ctx context.Context, until time.Time) bool {
	for said := false; time.Now().Before(until); said = true {
		unconfirmed := false
		for _, name := range r.names {
			lock, err := r.cli.findLock(ctx, name)
			switch {
			case err != nil:
				return false
			case len(lock.Holders) > 0 && lock.Holders[0].Unconfirmed:
				unconfirmed = true
			case lock.HoldersTotal > 0 || lock.Waiting > 0 || lock.DelayRemainingMs > 0:
				return false
			}
		}
		if !unconfirmed {
			return true
		}

		if !said {
			r.tell("another client was granted %s, but has not confirmed it; waiting until it does or is lost", r.quoted())
		}
		if pauseUntil(ctx, time.Now().Add(again)) != nil {
			return false
		}
	}
	return false
}

// giveBackUnused is giveBack for a command that was not started, which leaves no hold.
func (h *holding) giveBackUnused(ctx context.Context) {
	if h.hold > 0 {
		unused := api.ReleaseLocks{Session: h.session.ID(), Unused: true}
		for name, token := range h.locks.Tokens() {
			unused.Locks = append(unused.Locks, api.Grant{Name: name, Token: token})
		}
		releasing, cancel := context.WithTimeout(ctx, h.cli.timeout)
		defer cancel()
		if err := h.client.Call(releasing, http.MethodPost, "/v1/locks/release", unused, nil); err != nil {
			h.say("%s", h.mayStayBlocked())
		}
	}
	_ = h.giveBack(ctx) // if it fails, the session expires
}

// mayStayBlocked returns the warning for a job that did not start, although the cluster may count it as started.
func (r *lockRun) mayStayBlocked() string {
	return "the hold on " + r.quoted() + " may be in effect although the job did not run here; if it ran nowhere, end the hold with " +
		"quiesce lock release --force --reason TEXT " + argument(r.names[0])
}
