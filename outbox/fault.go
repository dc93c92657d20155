package outbox

import (
	"context"
	"errors"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/util/text"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Classes of failure, in events, dead letters and breakers.
const (
	ClassTargetDown        = "target_down"
	ClassTargetNotPrimary  = "target_not_primary"
	ClassTargetBusy        = "target_busy"
	ClassTargetFull        = "target_full"
	ClassTargetDenied      = "target_denied"
	ClassTargetUnconfirmed = "target_unconfirmed"
	ClassTargetConfig      = "target_config"
	ClassTargetUnexpected  = "target_unexpected"

	ClassSourceDown       = "source_down"
	ClassSourceLocked     = "source_locked"
	ClassSourceNotPrimary = "source_not_primary"
	ClassSourceDenied     = "source_denied"
	ClassSourceUnexpected = "source_unexpected"
	ClassTableChanged     = "table_changed"
	ClassSharedHash       = "shared_hash"

	ClassWrongType    = "wrong_type"
	ClassUnrenderable = "unrenderable"
	ClassTooLarge     = "too_large"
	ClassKeyInvalid   = "pk_invalid"
	ClassTooLate      = "too_late"
	ClassFenced       = "fenced"
)

// blame determines what a failure counts for.
type blame uint8

const (
	blameRow    blame = iota // the row's attempts
	blameTarget              // the target's breaker
	blameSource              // the breaker of the source's table
	blameNobody              // for nothing: a lost race, or a changed table
)

// fault is one classified failure. detail is our own sentence, because a driver's text may contain addresses or values.
type fault struct {
	blame     blame
	class     string
	detail    string
	permanent bool  // the same row could only fail again
	suspect   bool  // the error has no class, so a row of the batch may be its cause
	ofShard   bool  // only some shards of the mapping have it
	cause     error // for the log
}

var (
	faultWrongType    = fault{blame: blameRow, class: ClassWrongType, permanent: true, detail: "the key has another type in Redis than this cache uses"}
	faultTooLate      = fault{blame: blameRow, class: ClassTooLate, detail: "the row could not be read and written within the target's deadline"}
	faultForeignGuard = fault{blame: blameNobody, class: ClassFenced,
		detail: "the key's guard may be that of another cluster, so the key is written when the guard has expired"}
	faultShared = fault{blame: blameNobody, class: ClassSharedHash,
		detail: "the hash has fields of another program, so it stays until the table matches the cache again"}
	faultFenced = fault{blame: blameNobody, class: ClassFenced, detail: "the key was invalidated again and again while the row was read"}
)

// targetFaults and sourceFaults are searched by error. The last entry of each is for all other errors.
var (
	targetFaults = []struct {
		sentinel error
		fault    fault
	}{
		{rediscache.ErrUnreachable, fault{class: ClassTargetDown, detail: "Redis did not respond"}},
		{context.DeadlineExceeded, fault{class: ClassTargetDown, detail: "Redis did not respond in time"}},
		{rediscache.ErrNotPrimary, fault{class: ClassTargetNotPrimary, detail: "Redis is a read-only replica, or not the primary of the key"}},
		{rediscache.ErrSnooze, fault{class: ClassTargetBusy, detail: "Redis refuses writes for now; `quiesce why` shows its error"}},
		{rediscache.ErrOutOfMemory, fault{class: ClassTargetFull, detail: "Redis is out of memory"}},
		{rediscache.ErrDenied, fault{class: ClassTargetDenied, detail: "Redis denies this node's account access"}},
		{rediscache.ErrUnconfirmed, fault{class: ClassTargetUnconfirmed, detail: "too few Redis servers confirmed the write"}},
		{rediscache.ErrConfig, fault{class: ClassTargetConfig, detail: "the target cannot do what its configuration asks for"}},
		{nil, fault{class: ClassTargetUnexpected, detail: "unexpected Redis error; `quiesce why` shows it while it lasts", suspect: true}},
	}
	sourceFaults = []struct {
		sentinel error
		fault    fault
	}{
		{mysql.ErrLocked, fault{class: ClassSourceLocked, detail: "another session holds a lock on the table"}},
		{mysql.ErrTooSlow, fault{class: ClassSourceDown, detail: "MySQL took too long to read the row"}},
		{mysql.ErrUnreachable, fault{class: ClassSourceDown, detail: "MySQL did not respond"}},
		{context.DeadlineExceeded, fault{class: ClassSourceDown, detail: "MySQL did not respond in time"}},
		{mysql.ErrNotPrimary, fault{class: ClassSourceNotPrimary, detail: "the source is read-only"}},
		{mysql.ErrDenied, fault{class: ClassSourceDenied, detail: "MySQL denies this node's account access"}},
		{mysql.ErrTableChanged, fault{class: ClassTableChanged, detail: "the table no longer matches the cache"}},
		{shard.ErrMisfit, fault{class: ClassTableChanged, detail: "the table no longer matches the cache"}},
		{nil, fault{class: ClassSourceUnexpected, detail: "unexpected MySQL error; `quiesce why` shows it while it lasts", suspect: true}},
	}
)

// errNothingSent marks a failure that no row can have caused.
var errNothingSent = errors.New("before any row was sent")

func targetFault(err error) *fault {
	for _, known := range targetFaults {
		if known.sentinel == nil || errors.Is(err, known.sentinel) {
			f := known.fault
			f.blame, f.cause = blameTarget, err
			f.suspect = f.suspect && !errors.Is(err, errNothingSent)
			return &f
		}
	}
	return nil // not reached: the last entry matches every error
}

func sourceFault(err error) *fault {
	for _, known := range sourceFaults {
		if known.sentinel == nil || errors.Is(err, known.sentinel) {
			f := known.fault
			f.blame, f.cause = blameSource, err
			if f.class == ClassTableChanged {
				f.blame = blameNobody
			}
			return &f
		}
	}
	return nil // not reached: the last entry matches every error
}

// shardFault returns the fault for a row that may be in a shard that cannot be read.
func shardFault(err error) *fault {
	f := sourceFault(err)
	f.blame = blameNobody
	f.ofShard = true
	if named, ok := errors.AsType[*shard.Error](err); ok {
		f.detail = text.Clip("shard "+named.Shard+": "+f.detail, fsm.ErrorBytesMax)
	}
	return f
}

// rowFault returns the fault for an error of package mapping about a row. Such errors contain column names,
// but no keys or values.
func rowFault(class string, err error) *fault {
	return &fault{blame: blameRow, class: class, detail: err.Error(), permanent: true, cause: err}
}

func renderFault(err error) *fault {
	if errors.Is(err, mapping.ErrTooLarge) {
		return rowFault(ClassTooLarge, err)
	}
	return rowFault(ClassUnrenderable, err)
}
