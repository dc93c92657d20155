package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// lateUnlockFor is how long Unlock waits for the cluster if its context has ended before the call.
const lateUnlockFor = 500 * time.Millisecond

// hold is the common part of all lock handles: grants that one owner received together and releases together.
type hold struct {
	client *Client
	lease  *lease
	grants []api.Grant
	order  uint64 // increases with each hold
	unused bool   // no caller has got the grants, and the cluster can be told so
	ticket uint64 // instead of grants: a wait that could not be withdrawn, and may have been granted

	life context.Context // ends when the grants can no longer be relied on; its cause says why
	end  context.CancelCauseFunc

	handOffs atomic.Int32 // calls of HandOff that wait for their answer, which decides how the hold ends

	// Guarded by lease.mu.
	release    *op // once begun
	revoked    chan struct{}
	revocation Revocation
	taking     *time.Timer // for the deadline of the revocation
}

func newHold(c *Client, l *lease) *hold {
	h := &hold{client: c, lease: l}
	h.life, h.end = context.WithCancelCause(context.Background())
	return h
}

// Done is closed when the lock can no longer be relied on, some time before the cluster may grant it to another holder,
// and by Unlock. If an operator forces a release or a hand-off, Done is closed only afterwards, by the next keepalive.
func (h *hold) Done() <-chan struct{} { return h.life.Done() }

// Err returns nil while the lock can be relied on. Afterwards it always returns the same error, the first that applied:
// ErrLockLost, ErrLockRevoked, ErrLockTaken or ErrUnlocked. It checks the clock, so it is right even immediately after
// the process was stopped and resumed, when Done may not be closed yet.
func (h *hold) Err() error {
	if h.life.Err() != nil {
		return context.Cause(h.life)
	}
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	switch {
	case !h.lease.aliveLocked():
		return ErrLockLost
	case !h.revocation.Until.IsZero() && !h.lease.now().Before(h.revocation.Until):
		return ErrLockRevoked
	}
	return nil
}

// Context returns a context for the work that needs the lock. It ends with ctx, and when the lock can no longer be
// relied on or is released. Then its cause is the lock's Err.
func (h *hold) Context(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(h.life, func() { cancel(context.Cause(h.life)) })
	context.AfterFunc(ctx, func() { stop() }) // otherwise the lock would keep ctx for as long as it is held
	return ctx
}

// Unlock releases the lock. Done is closed before the cluster frees it. ErrNotHolder means that the lock had been lost
// before. If ctx ends or the cluster is away, the release continues in the background; call Unlock again to wait for
// it. A ctx that has ended already, as in a deferred call, waits for half a second.
func (h *hold) Unlock(ctx context.Context) error {
	if ctx.Err() != nil && h.client.outage.failure() == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(context.Background(), lateUnlockFor, context.Cause(ctx))
		defer cancel()
	}
	h.lease.drop(h)
	h.end(ErrUnlocked)
	if h.isLocal() {
		h.client.local.release(h)
		return nil
	}
	o, err := h.startRelease()
	if err := h.await(ctx, o, err); err != nil {
		return fmt.Errorf("unlock %s: %w", h, err)
	}
	return nil
}

func (h *hold) await(ctx context.Context, o *op, err error) error {
	if err != nil {
		return err
	}
	return h.client.batches.wait(ctx, h.client.presence(ctx), o)
}

// startRelease returns the operation that releases the hold, and sends it if it is new. There must be only one, because
// two would lower the count of a reentrant owner twice.
func (h *hold) startRelease() (*op, error) {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	if o := h.release; o != nil && !h.client.batches.surelyNotApplied(o) {
		return o, nil
	}
	o, err := newOp(api.OpRelease, &api.ReleaseLocks{Session: h.lease.session, Locks: h.grants, Unused: h.unused})
	if err != nil {
		return nil, err
	}
	o.sticky, o.keep, o.tidy = true, true, h.released
	if err := h.client.batches.add(o); err != nil {
		return nil, err
	}
	h.release = o
	return o, nil
}

// released handles the result of a release.
func (h *hold) released(o *op) {
	switch {
	case o.err == nil:
	case errors.Is(o.err, ErrUnavailable):
		h.lease.owe(h)
	case errors.Is(o.err, ErrNotHolder) && len(h.grants) > 1:
		// The cluster releases all or none. If one name was taken away before, the others must still be released.
		for _, g := range h.grants {
			rest := newHold(h.client, h.lease)
			rest.grants, rest.unused = []api.Grant{g}, h.unused
			rest.giveUp()
		}
	case errors.Is(o.err, ErrOutcomeUnknown):
		h.client.log.Warn("could not confirm the release of a lock; it is checked when the cluster answers again", "lock", h.String(), "error", o.err)
		h.lease.loseAnswer()
	}
}

// giveUp releases the hold in the background.
func (h *hold) giveUp() {
	if h.ticket != 0 {
		h.withdraw(h.ticket)
		return
	}
	h.end(ErrUnlocked)
	if _, err := h.startRelease(); err != nil {
		h.client.log.Warn("could not release a lock; it is released with its session", "lock", h.String(), "error", err)
	}
}

// String returns the names of the locks.
func (h *hold) String() string { return quoted(h.grants, func(g api.Grant) string { return g.Name }) }

func quoted[T any](list []T, name func(T) string) string {
	var text strings.Builder
	for i, item := range list {
		if i > 0 {
			text.WriteString(", ")
		}
		fmt.Fprintf(&text, "%q", name(item))
	}
	return text.String()
}
