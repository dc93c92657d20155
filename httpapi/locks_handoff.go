package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// The state lets only a session's own access token, or the cluster itself, hand off the session's locks. So the leader
// logs an operator's hand-off as a command of the cluster, and adds the operator's audit entry afterwards. Nodes of every
// level apply such a command alike.

// asOperator returns the op that hands off the lock of another token, if the given one asks for that and its caller has
// the level operate. It returns every other op unchanged. audit is called when the op has succeeded.
func (s *Server) asOperator(ctx context.Context, op fsm.Op) (logged fsm.Op, audit func()) {
	x := exchangeOf(ctx)
	handOff, ok := op.Command.(fsm.HandOffLock)
	if !ok || !x.who().rights.Cover(access.Operate, handOff.Name) {
		return op, func() {}
	}

	logged = fsm.Op{Command: handOff, Key: clusterKeyFor(op)}
	var foreign, repeated bool
	s.view(func(v view) {
		foreign = v.foreign(handOff.Session, x.who())
		repeated = logged.Key != nil && v.HasResult(*logged.Key, logged.By)
	})

	switch {
	case repeated: // the session may have ended since
		return logged, func() {}
	case !foreign:
		return op, func() {}
	}
	return logged, func() {
		x.concerns(handOff.Name, "")
		s.record(x, api.OpHandOff)
	}
}

// clusterKeyFor returns the idempotency key under which the cluster logs a caller's op, or nil if the op has none. The keys
// of different callers stay different.
func clusterKeyFor(op fsm.Op) *fsm.Key {
	if op.Key == nil {
		return nil
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", op.By.Token, op.Key.ID))
	return &fsm.Key{ID: hex.EncodeToString(sum[:]), Fingerprint: op.Key.Fingerprint}
}
