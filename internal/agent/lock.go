package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
)

// releaseTimeout is how long a connection waits for the release of its lock. The SDK keeps trying afterwards.
const releaseTimeout = 3 * time.Second

var errCannotSignal = &refusal{codeUnsupported,
	"on_lost=kill needs an agent that may signal this process: on Linux, as the same user, and in the same PID namespace"}

// lock answers the requests "lock" and "campaign".
func (s *Server) lock(c *connection, r request) error {
	if r.kill && c.peer.signal(0) != nil {
		return errCannotSignal
	}

	w := &waiter{connection: c, server: s, request: r, began: time.Now()}
	h, err := w.acquire()
	switch {
	case err == nil:
	case c.ctx.Err() != nil:
		return context.Cause(c.ctx)
	case errors.Is(err, client.ErrLockBusy):
		c.sayLast("busy")
		return nil
	default:
		return err
	}
	defer s.release(h)

	if err := h.announce(); err != nil {
		s.cancelMinimumHold(h)
		return err
	}
	h.surrender(h.keep())
	return nil
}

func (r request) want() []client.Want {
	switch {
	case r.shared:
		return client.Shared(r.name)
	case r.limit > 0:
		return client.Permits(r.name, r.permits, r.limit)
	}
	return client.Exclusive(r.name)
}

// cancelMinimumHold releases a grant that never reached its program in such a way that at_least= keeps nobody out.
func (s *Server) cancelMinimumHold(h *holder) {
	if h.request.atLeast == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	unused := api.ReleaseLocks{Session: h.session.ID(), Locks: []api.Grant{{Name: h.request.name, Token: h.token()}}, Unused: true}
	if err := s.config.Client.Call(ctx, http.MethodPost, "/v1/locks/release", unused, nil); err != nil {
		problem := fmt.Sprintf("the lock may stay blocked for %s although its program never got it", h.request.atLeast)
		s.config.Log.Warn(problem, "lock", h.request.name, "error", err)
	}
}

// release does not wait for the cluster if the lock is lost already, or if the session is about to be closed.
func (s *Server) release(h *holder) {
	ctx, cancel := context.WithTimeout(s.life, releaseTimeout)
	defer cancel()
	if h.locks.Err() != nil {
		cancel()
	}
	_ = h.locks.Unlock(ctx) // the SDK repeats a release that fails, and the program has stopped working in any case
}
