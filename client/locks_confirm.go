package client

import (
	"context"
	"errors"

	"github.com/quiescehq/quiesce/client/api"
)

// A grant with HoldAtLeast or LockDelay blocks its name beyond its end. That must not happen if the answer is lost and
// the caller never works. So the client asks for such a grant unconfirmed, and confirms it before the caller gets it.

// takePlaceUnconfirmed is takePlace for a request that may need a confirmation. Nodes of earlier releases refuse the
// field, and are asked again without it.
func (h *hold) takePlaceUnconfirmed(ctx context.Context, want []Want, o lockOptions) (api.Acquired, error) {
	confirm := o.hold > 0 || o.delay > 0
	got, err := h.takePlace(ctx, want, o, confirm)
	var refused *Error
	if confirm && errors.As(err, &refused) && refused.Code == api.CodeInvalid {
		return h.takePlace(ctx, want, o, false)
	}
	return got, err
}

// confirm tells the cluster that the grants have arrived. The caller may use them only if it succeeds. Otherwise confirm
// releases them as unused, which also takes back a confirmation whose answer was lost.
func (h *hold) confirm(ctx context.Context, got api.Acquired) error {
	o, err := newOp(api.OpConfirm, api.ConfirmLocks{Session: h.lease.session, Locks: got.Grants})
	if err == nil {
		err = h.client.batches.do(ctx, o)
	}
	if err != nil {
		h.giveBack(got)
	}
	return err
}
