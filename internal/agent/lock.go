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
	h, err := s.acquire(c, r)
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

// acquire waits for the lock. If the session ends meanwhile, it waits for the rest of the time in a new one.
func (s *Server) acquire(c *connection, r request) (*holder, error) {
	value := r.value
	if r.verb == verbLock {
		value = c.peer.String()
	}
	for began := time.Now(); ; {
		session, err := s.sessions.current(c.ctx)
		if err != nil {
			return nil, err
		}
		options := []client.LockOption{client.Value(value), client.HoldAtLeast(r.atLeast)}
		if r.wait != waitForever {
			options = append(options, client.WaitAtMost(r.wait-time.Since(began)))
		}
		locks, err := session.LockMany(c.ctx, r.want(), options...)
		if err == nil {
			return &holder{connection: c, request: r, session: session, locks: locks, ttl: s.config.TTL}, nil
		}
		if !errors.Is(err, client.ErrSessionGone) {
			return nil, err
		}
	}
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
