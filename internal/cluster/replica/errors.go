package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

// Errors of Propose. After any error that does not wrap ErrNotApplied, the outcome is unknown.
var (
	// ErrNotApplied means that no log has the command or will have it. It is safe to send again.
	ErrNotApplied = leader.ErrNotApplied
	// ErrNotLeader means that another node leads, see Leader. It wraps ErrNotApplied.
	ErrNotLeader = leader.ErrNotLeader
	// ErrNoLeader means that no leader is known. It wraps ErrNotApplied.
	ErrNoLeader = fmt.Errorf("%w: no leader", ErrNotApplied)
	// ErrBusy means that too many commands are waiting. It wraps ErrNotApplied.
	ErrBusy = fmt.Errorf("%w: too many commands are waiting", ErrNotApplied)
	// ErrOutcomeUnknown means that the command may have been applied, or may still be.
	ErrOutcomeUnknown = errors.New("outcome unknown")
)

// Errors that end the process.
var (
	// ErrInstallLoop means that raft has installed the same snapshot three times and will not stop, because its log
	// contradicts it.
	ErrInstallLoop = errors.New("the same snapshot is installed again and again")
	// ErrBadEntry means that an entry of the log is damaged, or that this version cannot apply it.
	ErrBadEntry = errors.New("log entry cannot be applied")
	// ErrTransferStuck means that raft refuses every command because of a leadership transfer that never ends.
	ErrTransferStuck = errors.New("leadership transfer never ends")
	// ErrRestoreUnfinished means that this node has the state of a backup that the other nodes may never have.
	ErrRestoreUnfinished = errors.New("the restore of a backup did not reach the other nodes")
)

// RefusedError is a refused change of the membership. Code is for programs; Detail has the next safe step for people.
type RefusedError struct {
	Code   string
	Detail string
}

func (e *RefusedError) Error() string { return e.Code + ": " + e.Detail }

// outcome returns the error of Propose for raft's error about an entry.
func outcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %v", ErrNotApplied, err)
	default:
		// This includes ErrRaftShutdown, which raft returns even for committed entries.
		return fmt.Errorf("%w: %v", ErrOutcomeUnknown, err)
	}
}

func canceled(ctx context.Context) error {
	return fmt.Errorf("%w: %v", ErrOutcomeUnknown, context.Cause(ctx))
}
