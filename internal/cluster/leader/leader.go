package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// Log is the replicated log as a task sees it. Its methods may be called from any goroutine.
type Log interface {
	// Propose writes the operations into one log entry and returns their results. After an error the outcome may be unknown.
	Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error)
	// View runs f over the state under a read lock. f must not block, must not keep the state, and must not call the log.
	View(f func(*fsm.State))
	// Watch returns a channel that receives after the table has changed or, if key is not "", after that row has. Several
	// changes may cause one wake-up. The caller must call stop.
	Watch(table, key string) (wake <-chan struct{}, stop func())
	// Now returns the leader's cluster time in milliseconds.
	Now() uint64
	// ClusterID returns the id of the cluster.
	ClusterID() string
	// Level returns the level up to which commands can be logged: see fsm.Level. It must not be called within View.
	Level() int
}

// Errors of a proposal. After any error that does not wrap ErrNotApplied, the outcome is unknown.
var (
	// ErrNotApplied means that no log has the command or will have it. It is safe to send again.
	ErrNotApplied = errors.New("not applied")
	// ErrNotLeader means that another node leads. It wraps ErrNotApplied.
	ErrNotLeader = fmt.Errorf("%w: this node does not lead", ErrNotApplied)
)

var errSilent = errors.New("the log did not answer in time")

// Propose writes commands into one entry, and waits for at most the given time. A refusal is a result, not an error.
func Propose(ctx context.Context, log Log, within time.Duration, commands ...fsm.Command) ([]fsm.Result, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, within, errSilent)
	defer cancel()
	ops := make([]fsm.Op, len(commands))
	for i, command := range commands {
		ops[i].Command = command
	}
	return log.Propose(ctx, ops...)
}

// Every calls work at once, and then at each interval and whenever wake receives, until ctx ends. wake may be nil.
func Every(ctx context.Context, interval time.Duration, wake <-chan struct{}, work func(context.Context)) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		work(ctx)
		select {
		case <-ticker.C:
		case <-wake:
		case <-ctx.Done():
		}
	}
}

// Wake signals a channel of capacity one, unless a signal is already waiting.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
