package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	// reclaimFor is how long the client tries to release a grant that may have been made while its caller stopped
	// waiting; reclaimsMax is how many such attempts run at a time. The next keepalive starts another attempt.
	reclaimFor  = 10 * time.Second
	reclaimsMax = 64
)

var (
	// ErrLockBusy means that the lock was not granted within the time that the caller was willing to wait. The error is
	// a *BusyError, which names the holder.
	ErrLockBusy = errors.New("client: the lock is busy")
	// ErrLeaseLapsed means that a lock was granted after the lease that it should belong to had ended, or that a
	// restore overtook the answer. The lock was released.
	ErrLeaseLapsed = errors.New("client: the lease ran out before the lock was granted")
)

// BusyError is an ErrLockBusy with the known holder.
type BusyError struct {
	Holder string // session that held the lock when the cluster last answered; "" if unknown
	Token  uint64 // fencing token of that holder
	Cause  error  // why the wait ended: the cluster's refusal, or the cause of the caller's context
}

func (e *BusyError) Error() string {
	if e.Holder == "" {
		return fmt.Sprintf("%v: %v", ErrLockBusy, e.Cause)
	}
	return fmt.Sprintf("%v: session %s holds it with token %d: %v", ErrLockBusy, e.Holder, e.Token, e.Cause)
}

// Unwrap makes errors.Is true for ErrLockBusy and for the cause.
func (e *BusyError) Unwrap() []error { return []error{ErrLockBusy, e.Cause} }

// busy returns a *BusyError for refusals that mean a busy lock, and every other error unchanged.
func busy(err error) error {
	var refused *Error
	if errors.Is(err, ErrLockBusy) {
		return err
	}
	if errors.Is(err, ErrNotHolder) { // the grant was taken away before its confirmation
		return &BusyError{Cause: err}
	}
	if errors.As(err, &refused) && (refused.Code == api.CodeLockHeld || refused.Code == api.CodeLockWaitTimeout) {
		return &BusyError{Holder: refused.Holder, Token: refused.Token, Cause: err}
	}
	return err
}

// acquire takes locks for the current lease. By default it waits until ctx ends.
func (l *locking) acquire(ctx context.Context, want []Want, opts []LockOption) (*hold, error) {
	h, err := l.obtain(ctx, want, opts)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", quoted(want, func(w Want) string { return w.Name }), err)
	}
	return h, nil
}

// placeLost reports whether an error means that the position in the queue is lost although the caller would still wait.
// An unlimited wait is longer than the cluster allows for one ticket.
func placeLost(err error, limited bool) bool {
	var refused *Error
	if errors.Is(err, ErrLeaseLapsed) || errors.Is(err, ErrNotHolder) {
		return true
	}
	return errors.As(err, &refused) && (refused.Code == api.CodeTicketNotFound || refused.Code == api.CodeTicketEnded ||
		refused.Code == api.CodeLockWaitTimeout && !limited)
}

// obtain requests locks once, and waits for them.
func (c *Client) obtain(ctx context.Context, lease *lease, want []Want, o lockOptions) (*hold, error) {
	h := newHold(c, lease)
	got, err := h.takePlace(ctx, want, o)
	if err == nil && got.Ticket != 0 {
		got, err = h.standInQueue(ctx, want[0].Name, got, o)
	}
	if err == nil && len(got.Grants) != len(want) {
		h.giveBack(got)
		err = fmt.Errorf("client: %d locks were answered with %d grants", len(want), len(got.Grants))
	}
	if err == nil && got.Unconfirmed {
		err = h.confirm(ctx, got)
	}
	if err != nil {
		h.end(err)
		return nil, err
	}
	h.grants = got.Grants
	if !lease.add(h) {
		h.unused = got.Unconfirmed
		h.giveUp()
		return nil, ErrLeaseLapsed
	}
	return h, nil
}

// standInQueue is awaitGrant for a ticket that has just arrived.
func (h *hold) standInQueue(ctx context.Context, name string, place api.Acquired, o lockOptions) (api.Acquired, error) {
	if o.onQueued != nil {
		o.onQueued()
	}
	if !h.lease.addTicket(place.Ticket) {
		h.withdraw(place.Ticket)
		return api.Acquired{}, ErrLeaseLapsed
	}
	defer h.lease.dropTicket(place.Ticket)
	leave := h.client.batches.queued(name)
	defer leave()
	return h.awaitGrant(ctx, place, o.failOnDeadlock)
}

// takePlace gets the locks or a ticket, without waiting. If a request waited at the node, its idempotency key would
// delay the acknowledgement of all later ones, and a caller that lost the answer would not know its ticket.
func (h *hold) takePlace(ctx context.Context, want []Want, o lockOptions) (api.Acquired, error) {
	for _, w := range want {
		if !utf8.ValidString(w.Name) { // the encoding would replace invalid bytes, and make two names equal
			return api.Acquired{}, fmt.Errorf("%w: a name must be UTF-8", ErrLockOptions)
		}
	}

	confirm := o.hold > 0 || o.delay > 0 // see locks_confirm.go
	ask, err := newOp(api.OpAcquire, &api.AcquireLocks{Session: h.lease.session, Owner: o.owner, Locks: want, WaitMs: millis(o.wait),
		Reentrant: o.reentrant, LockDelayMs: millis(o.delay), HoldAtLeastMs: millis(o.hold), Confirm: confirm, Value: o.value})
	if err != nil {
		return api.Acquired{}, err
	}
	ask.keep, ask.tidy = true, h.giveBackUnclaimed
	if o.wait > 0 && len(want) > 0 {
		ask.queuesAt = want[0].Name
	}
	var got api.Acquired
	if err := h.client.batches.do(ctx, ask); err != nil {
		return got, err
	}
	err = readAcquired(ask.answer, &got)
	return got, err
}

// giveBackUnclaimed releases a grant, or leaves the queue, after the caller has stopped waiting.
func (h *hold) giveBackUnclaimed(o *op) {
	if o.givenUp() {
		h.lease.loseAnswer()
	}
	if !o.abandoned || o.err != nil {
		return
	}
	var got api.Acquired
	if err := readAcquired(o.answer, &got); err != nil {
		h.client.log.Warn("a canceled caller may hold a lock; it is released with its session", "error", err)
		return
	}
	h.giveBack(got)
}

// giveBack releases a grant that arrived too late for its caller. It does not change the hold itself, because the
// caller may be returning at this moment.
func (h *hold) giveBack(got api.Acquired) {
	switch {
	case len(got.Grants) > 0:
		back := newHold(h.client, h.lease)
		back.grants, back.unused = got.Grants, got.Unconfirmed
		back.giveUp()
	case got.Ticket != 0:
		h.withdraw(got.Ticket)
	}
}

// awaitGrant waits for the grant of a ticket. A ticket outlives connections, leaders and outages. It is withdrawn when the
// caller stops waiting.
func (h *hold) awaitGrant(ctx context.Context, place api.Acquired, failOnDeadlock bool) (api.Acquired, error) {
	ticket, warned := place.Ticket, false
	var blocked BusyError
	for {
		blocked.Holder, blocked.Token = place.Holder, place.HolderToken
		if len(place.Deadlock) > 0 && failOnDeadlock {
			h.withdraw(ticket)
			return api.Acquired{}, &DeadlockError{Waits: place.Deadlock}
		}
		if len(place.Deadlock) > 0 && !warned {
			warned = true
			h.client.log.Warn("deadlock: a wait for a lock waits for itself", "waits", describeWaits(place.Deadlock))
		}
		began, park := time.Now(), h.client.nodes.park()
		var err error
		place, err = h.client.askTicket(ctx, ticket, park)
		switch {
		case err != nil && ctx.Err() != nil:
			h.withdraw(ticket)
			return api.Acquired{}, h.client.waitEnded(ctx, blocked)
		case h.client.outlasts(err) && h.lease.err() == nil:
			place = api.Acquired{Holder: blocked.Holder, HolderToken: blocked.Token}
		case errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown):
			h.withdraw(ticket)
			return api.Acquired{}, err
		case err != nil || len(place.Grants) > 0:
			return place, err
		}
		if time.Since(began) < park/2 {
			// The node is stopping or no longer leads, and answers at once until that is over.
			_ = pause(ctx, backoff(2)) // if ctx ends, the next iteration leaves the queue
		}
	}
}

// askTicket sends no idempotency key: the request is safe to repeat, and its answer must not be an old one.
func (c *Client) askTicket(ctx context.Context, ticket uint64, park time.Duration) (got api.Acquired, err error) {
	_, err = c.do(ctx, call{method: http.MethodPost, path: "/v1/locks/acquire", parks: park, answer: &got,
		body: api.AcquireLocks{Ticket: ticket, WaitMs: millis(park)}, unparked: api.AcquireLocks{Ticket: ticket, WaitMs: 1}})
	return got, err
}

// withdraw leaves the queue without delaying the caller. A grant that came first is released. If the grant was already
// on its way to the caller, it counts as claimed and would stay until the session ends, so withdraw fetches it by its
// ticket.
func (h *hold) withdraw(ticket uint64) {
	o, err := newOp(api.OpCancelWait, api.CancelWait{Ticket: ticket})
	if err != nil {
		h.client.log.Warn("could not cancel a ticket; it expires", "ticket", ticket, "error", err)
		return
	}
	o.tidy = func(o *op) {
		var refused *Error
		switch {
		case o.err == nil:
		case errors.As(o.err, &refused) && refused.Code == api.CodeTicketEnded:
			h.client.reclaim(h, ticket)
		case errors.Is(o.err, ErrUnavailable) || errors.Is(o.err, ErrOutcomeUnknown):
			h.withdrawLater(ticket)
		default:
			h.client.log.Warn("a ticket was not canceled; it expires", "ticket", ticket, "error", o.err)
		}
	}
	h.client.batches.fire(o)
}

// withdrawLater has the next renewal of the lease withdraw a ticket.
func (h *hold) withdrawLater(ticket uint64) {
	owed := newHold(h.client, h.lease)
	owed.ticket = ticket
	h.lease.owe(owed)
}

// reclaim fetches the grant of a ticket and releases it. It runs in a goroutine that Client.Close waits for.
func (c *Client) reclaim(h *hold, ticket uint64) {
	select {
	case c.reclaims <- struct{}{}:
	default:
		h.withdrawLater(ticket)
		return
	}
	c.joined.Go(func() {
		defer func() { <-c.reclaims }()
		ctx, cancel := context.WithTimeout(c.life, reclaimFor)
		defer cancel()
		got, err := c.askTicket(ctx, ticket, time.Millisecond)
		switch {
		case err == nil && len(got.Grants) > 0:
			h.giveBack(got)
		case errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown):
			h.withdrawLater(ticket)
		}
	})
}

// DeadlockError means that a wait would have completed a deadlock. The wait was withdrawn.
type DeadlockError struct {
	Waits []api.WaitFor // each waiter, the lock that it waits for, and its holder
}

func (e *DeadlockError) Error() string {
	return "client: the wait would close a circle: " + describeWaits(e.Waits)
}

func describeWaits(waits []api.WaitFor) string {
	steps := make([]string, len(waits))
	for i, w := range waits {
		steps[i] = fmt.Sprintf("%s/%s waits for %q, which %s holds", w.Session, w.Owner, w.Name, w.BlockedBy)
		if w.BlockedByTurn {
			steps[i] = fmt.Sprintf("%s/%s waits for %q behind %s", w.Session, w.Owner, w.Name, w.BlockedBy)
		}
	}
	return strings.Join(steps, "; ")
}
