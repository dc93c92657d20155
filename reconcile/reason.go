package reconcile

import (
	"errors"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Internal errors that end a reconciliation, or make it wait.
var (
	errEnded          = errors.New("the reconciliation is no longer running")
	errMoved          = errors.New("the reconciliation is logged at another row than this task believed")
	errAwaitsApproval = errors.New("the reconciliation waits for an approval")
	errOutboxFull     = errors.New("the outbox is full")
	errLog            = errors.New("the log did not take the command")
	errSourceMissing  = errors.New("this node has no such source")
	errTargetMissing  = errors.New("this node has no such target")
	errHeld           = errors.New("the deliveries of the cache are paused, or another cache has claimed its keys")
	errNoMemory       = errors.New("the outbox does not tell what it delivered lately")
)

// failure ends a reconciliation. Its text becomes the reconciliation's reason: a code and a sentence for operators.
type failure struct{ reason string }

func (f *failure) Error() string { return f.reason }

// tableChanged is used if the mapping's record does not explain how the table has changed.
var tableChanged = &failure{"table_changed: the table is not, or no longer, what the cache was accepted with; declare the cache again"}

// waits maps errors that pass by themselves, or after an operator's help, to the codes that Progress shows.
var waits = []struct {
	err  error
	code string
}{
	{errLog, "not_applied"},
	{errMoved, "not_applied"},
	{errOutboxFull, "outbox_full"},
	{errSourceMissing, "source_missing"},
	{errTargetMissing, "target_missing"},
	{errHeld, "deliveries_paused"},
	{errNoMemory, "outbox_not_running"},
	{shard.ErrMisfit, "shard_changed"},
	{mysql.ErrLocked, "source_locked"},
	{mysql.ErrUnreachable, "source_unreachable"},
	{mysql.ErrNotPrimary, "source_not_primary"},
	{mysql.ErrBehind, "replica_behind"},
	{mysql.ErrDenied, "source_denied"},
	{rediscache.ErrUnreachable, "target_unreachable"},
	{rediscache.ErrNotPrimary, "target_not_primary"},
	{rediscache.ErrSnooze, "target_busy"},
	{rediscache.ErrOutOfMemory, "target_full"},
	{rediscache.ErrDenied, "target_denied"},
}

// waitUnexpected is the code of all other errors.
const waitUnexpected = "unexpected_error"

func waitCode(err error) string {
	for _, w := range waits {
		if errors.Is(err, w.err) {
			return w.code
		}
	}
	return waitUnexpected
}

// fatal returns a failure for errors that no waiting can solve, and other errors unchanged.
func fatal(err error) error {
	if errors.Is(err, mysql.ErrTableChanged) {
		return tableChanged
	}
	if errors.Is(err, mysql.ErrStopped) {
		return &failure{"replica_stopped: " + err.Error()}
	}
	if errors.Is(err, compare.ErrInternal) {
		return &failure{err.Error()}
	}
	_, badKey := errors.AsType[*mapping.KeyError](err)
	if badKey || errors.Is(err, rediscache.ErrInvalid) {
		return &failure{"internal: " + err.Error()}
	}
	return err
}

func isFinal(err error) bool {
	_, failed := errors.AsType[*failure](err)
	return failed || errors.Is(err, errEnded)
}
