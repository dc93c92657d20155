package store

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"
)

// walLogs returns the cause of a failed rotation. raft-wal rotates in the background, after the append that has filled
// a segment. If that fails, it logs the cause, and then returns only "segment is sealed".
type walLogs struct {
	*wal.WAL
	filer *rotationFiler
}

var _ raft.MonotonicLogStore = (*walLogs)(nil)

func (l *walLogs) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l *walLogs) StoreLogs(logs []*raft.Log) error {
	err := l.WAL.StoreLogs(logs)
	if errors.Is(err, wal.ErrSealed) {
		err = cmp.Or(l.filer.failure(), err)
	}
	return err
}

// rotationFiler remembers why there is no next segment.
type rotationFiler struct {
	types.SegmentFiler
	dir string

	mu     sync.Mutex
	failed error
}

func (f *rotationFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	writer, err := f.SegmentFiler.Create(info)
	if err != nil {
		return nil, f.fail(err)
	}
	return writer, nil
}

// fail records why a rotation has created no segment. It returns the error with the path.
func (f *rotationFiler) fail(err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failed = fmt.Errorf("new segment in %s: %w", f.dir, err)
	return f.failed
}

func (f *rotationFiler) failure() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failed
}
