package client

import (
	"context"

	"github.com/quiescehq/quiesce/client/api"
)

// A grant with HoldAtLeast or LockDelay blocks its name beyond its end. That must not happen if the answer is lost and
// the caller never works. So the client asks for such a grant unconfirmed, and confirms it before the caller gets it.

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
