package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
)

// Lock is a granted lock: exclusive, shared, or some permits of a semaphore.
type Lock struct{ *hold }

// Name returns the name of the lock.
func (l *Lock) Name() string { return l.grants[0].Name }

// Token returns the fencing token of this grant, which is higher than that of every earlier grant. Pass it to the
// resource that the lock protects, and make the resource refuse lower tokens. Only that protects it from a process that
// was stopped for longer than its lease and does not know it yet.
func (l *Lock) Token() uint64 { return l.grants[0].Token }

// Downgrade turns a writer into a reader, with the same token, and without letting another writer in between. The
// opposite is impossible: two readers that both tried would wait for each other for ever.
func (l *Lock) Downgrade(ctx context.Context) error {
	return l.change(ctx, api.OpDowngrade, api.DowngradeLock{Session: l.lease.session, Name: l.Name(), Token: l.Token()})
}

// HandOff passes the lock to the waiting session with the id to, or to the first waiter if to is "". ErrNoSuccessor
// means that no waiter can take it, and that the caller still holds it. End the work that needs the lock first: until
// HandOff returns, Done does not show who has the lock.
func (l *Lock) HandOff(ctx context.Context, to string) error {
	if l.isLocal() {
		return fmt.Errorf("hand off %s: %w", l, ErrNoSuccessor)
	}
	o, err := newOp(api.OpHandOff, api.HandOffLock{Session: l.lease.session, Name: l.Name(), Token: l.Token(), To: to})
	if err != nil {
		return err
	}
	o.sticky, o.tidy = true, l.handedOff
	l.handOffs.Add(1)
	defer l.handOffs.Add(-1)
	if err := l.client.batches.do(ctx, o); err != nil {
		if errors.Is(err, errAway) { // the hand-off may happen at any moment from now on
			l.handedOff(&op{err: err})
		}
		return fmt.Errorf("hand off %s: %w", l, err)
	}
	l.handedOff(o) // the next holder learns of its grant before tidy runs, so this handle must be closed first
	return nil
}

// handedOff closes the handle after the hand-off, even if the caller did not wait for it. If the outcome is unknown,
// the lock counts as lost, and is released in case this session still has it.
func (h *hold) handedOff(o *op) {
	switch {
	case o.err == nil:
		h.lease.drop(h)
		h.end(ErrUnlocked)
	case errors.Is(o.err, ErrOutcomeUnknown):
		h.lease.drop(h)
		h.end(ErrLockLost)
		h.lease.owe(h)
	}
}

// change sends a change of a grant that the caller keeps.
func (h *hold) change(ctx context.Context, name string, body any) error {
	if h.isLocal() {
		return h.client.local.change(h, body)
	}
	o, err := newOp(name, body)
	if err == nil {
		err = h.client.batches.do(ctx, o)
	}
	if err != nil {
		return fmt.Errorf("%s of %s: %w", name, h, err)
	}
	return nil
}

// Locks are several locks that were granted together. If one of them is lost, all count as lost.
type Locks struct{ *hold }

// Token returns the fencing token of one of the names, or 0 if it is not among them.
func (l *Locks) Token(name string) uint64 { return l.Tokens()[name] }

// Tokens returns the fencing token of each name.
func (l *Locks) Tokens() map[string]uint64 {
	tokens := make(map[string]uint64, len(l.grants))
	for _, g := range l.grants {
		tokens[g.Name] = g.Token
	}
	return tokens
}
