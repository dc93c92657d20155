package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
)

// An old data folder opens with its old level in use, but this build writes commands of fsm.LevelMin without asking. So a leader
// first raises the cluster to that level. While a member is older, it runs no task and accepts no command, because either could
// stop that member. It still admits and removes nodes, which is how the operator ends that state.

// levelMinRelease is the release whose nodes know fsm.LevelMin, and can also lead older ones.
const levelMinRelease = "630e1642"

// reachLevelMin returns nil when the cluster uses at least fsm.LevelMin, and otherwise an error that wraps ErrNotApplied.
func (r *Replica) reachLevelMin(ctx context.Context, l *leadership) error {
	if l.hasLevelMin.Load() {
		return nil
	}

	if why := r.whyBelowLevelMin(); why != "" {
		return refuseOlder("%s", why)
	}
	if r.levels().inUse < fsm.LevelMin {
		if err := r.raiseToLevelMin(ctx, l); err != nil {
			return errors.Join(ErrNotApplied, err)
		}
	}
	l.hasLevelMin.Store(true)
	return nil
}

// whyBelowLevelMin names a member that keeps this node from working as the leader, or returns "".
func (r *Replica) whyBelowLevelMin() string {
	// Nodes that have left do not count, because they are refused if they return too old.
	for _, n := range r.olderNodes(fsm.LevelMin) {
		if !n.left && n.id != r.cfg.NodeID {
			return fmt.Sprintf("node %s runs %s, which is too old for leader %s; restart it with version %s or %s or, if it is gone for good, "+
				"remove it: quiesce node rm %[1]s", n.id, n.version, r.cfg.NodeID, r.cfg.Version, levelMinRelease)
		}
	}
	return ""
}

// raiseToLevelMin goes no higher, so that the way back to the last release stays open.
func (r *Replica) raiseToLevelMin(ctx context.Context, l *leadership) error {
	end, err := r.beginChange(ctx)
	if err != nil {
		return err
	}
	defer end()

	if r.levels().inUse >= fsm.LevelMin { // another caller was first
		return nil
	}
	return r.storeLevelInUse(ctx, l, fsm.LevelMin)
}

// awaitLevelMin returns when the cluster uses at least fsm.LevelMin, or ctx has ended. It logs each new reason for waiting.
func (r *Replica) awaitLevelMin(ctx context.Context, l *leadership) {
	for lastReason := ""; ; {
		err := r.reachLevelMin(ctx, l)
		if err == nil || sleep(ctx, joinEvery) != nil {
			return
		}
		if err.Error() != lastReason {
			lastReason = err.Error()
			r.log.Warn("the leader cannot begin its work yet", "error", err)
		}
	}
}
