package store

import (
	"errors"
	"fmt"
	"time"
)

// Errors of this package. Each has the path and one sentence for the operator.
var (
	// ErrInUse means that another process uses the data folder. The error is an *InUseError.
	ErrInUse = errors.New("data folder in use")
	// ErrNodeID means that the folder belongs to another node.
	ErrNodeID = errors.New("data folder belongs to another node")
	// ErrLogStore means that the folder was written with the other log store. Its log would look empty.
	ErrLogStore = errors.New("data folder was written with another log store")
	// ErrUnusable means that the operating system refused to read or write the folder, for example because the disk is
	// full or a permission is missing. The folder itself is not damaged. The error wraps the system's.
	ErrUnusable = errors.New("data folder cannot be used")
	// ErrOlder means that an older version wrote the folder, and this one cannot read its log.
	ErrOlder = errors.New("written by an older version")
	// ErrNewer means that a newer version wrote the folder.
	ErrNewer = errors.New("written by a newer version")
	// ErrMissing means that a part of the folder is missing. It may be on a volume that is not mounted.
	ErrMissing = errors.New("a part of the data folder is missing")
	// ErrGone means that the folder or a part of it was deleted, moved or replaced while it was open. The process must end.
	ErrGone = errors.New("the data folder of this running node is gone")
	// ErrDamaged means that a file of the folder has an invalid content.
	ErrDamaged = errors.New("data folder is damaged")
	// ErrSnapshotDamaged means that the newest snapshot cannot be read.
	ErrSnapshotDamaged = errors.New("newest snapshot is damaged")
	// ErrRejoin means that a rejoin was requested, but the end of the log may have acknowledged entries.
	ErrRejoin = errors.New("cannot rejoin with this log")
	// ErrStore means that a log or stable store returned an error. The process must end.
	ErrStore = errors.New("store failed")
	// ErrStoreHung means that a log or stable store did not answer in time. The process must end. The error is a
	// *HungError.
	ErrStoreHung = errors.New("store hung")
)

// InUseError describes the process that uses the data folder, or a file of it.
type InUseError struct {
	Path string
	PID  int // 0 if unknown
}

func (e *InUseError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("%s is in use by another process", e.Path)
	}
	return fmt.Sprintf("%s is in use by pid %d", e.Path, e.PID)
}

func (e *InUseError) Is(target error) bool { return target == ErrInUse }

// HungError describes the operation that did not return.
type HungError struct {
	Op    string
	Limit time.Duration
}

func (e *HungError) Error() string { return fmt.Sprintf("%s did not return within %s", e.Op, e.Limit) }

func (e *HungError) Is(target error) bool { return target == ErrStoreHung }
