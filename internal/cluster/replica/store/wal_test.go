package store

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/quiescehq/quiesce/transport/raftlog"
)

// frozenMeta stores nothing after it is frozen. The disk then has what a crash at that moment would leave.
type frozenMeta struct {
	*walMeta
	frozen  bool
	refused types.PersistentState // the last one
}

func (m *frozenMeta) CommitState(state types.PersistentState) error {
	if m.frozen {
		m.refused = state
		return errDisk
	}
	return m.walMeta.CommitState(state)
}

func TestWAL_CrashBetweenTheLastAppendAndTheRotationIsSurvived(t *testing.T) {
	t.Parallel()
	cfg, dir := emptyWAL(t)
	meta := &frozenMeta{walMeta: &walMeta{filer: segment.NewFiler(dir, walfs.New()), rotation: &rotationFiler{dir: dir}}}
	log := value(wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentSize(cfg.SegmentBytes), wal.WithLogger(raftlog.New(cfg.Logger))))(t)
	noError(t, log.StoreLogs(entries(1, 3, 1)))
	meta.frozen = true
	noError(t, log.StoreLog(&raft.Log{Index: 4, Term: 1, Data: bytes.Repeat([]byte{4}, cfg.SegmentBytes)}))
	noError(t, log.Close())

	s := openIn(t, cfg)
	wantBounds(t, s, 1, 4)
	noError(t, s.Logs().StoreLogs(entries(5, 9, 1)))
	s = reopen(t, s, cfg)
	wantBounds(t, s, 1, 9)
	wantEntries(t, s, 1, 3)
	wantEntries(t, s, 5, 9)
}

// emptyWAL creates a data folder, and returns the folder of its log.
func emptyWAL(t *testing.T) (cfg Config, dir string) {
	t.Helper()
	cfg = testConfig(t, t.TempDir(), WAL)
	cfg.SegmentBytes = 16 << 10
	s := openIn(t, cfg)
	noError(t, s.Close())
	return cfg, s.path(walDir)
}

// A deletion first writes the segment's index. Here only the beginning of that write has reached the disk.
func TestWAL_CrashWhileTheEndIsDeletedLosesNoEntry(t *testing.T) {
	t.Parallel()
	cfg, dir := emptyWAL(t)
	meta := &frozenMeta{walMeta: &walMeta{filer: segment.NewFiler(dir, walfs.New()), rotation: &rotationFiler{dir: dir}}}
	log := value(wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentSize(cfg.SegmentBytes)))(t)
	noError(t, log.StoreLogs(entries(1, 5, 1)))
	meta.frozen = true
	if err := log.DeleteRange(4, 5); !errors.Is(err, errDisk) {
		t.Fatalf("the deletion returns %v", err)
	}
	noError(t, log.Close())
	torn := meta.refused.Segments[0]
	file := value(os.OpenFile(filepath.Join(dir, segment.FileName(torn)), os.O_WRONLY, 0))(t)
	value(file.WriteAt(make([]byte, 512), int64(torn.IndexStart)))(t)
	noError(t, file.Close())

	s := openIn(t, cfg)
	wantBounds(t, s, 1, 5)
	wantEntries(t, s, 1, 5)
	noError(t, s.Logs().DeleteRange(4, 5))
	noError(t, s.Logs().StoreLogs(entries(4, 9, 1)))
	s = reopen(t, s, cfg)
	wantBounds(t, s, 1, 9)
	wantEntries(t, s, 1, 9)
}

// A deposed leader deletes the entries that it could not commit.
func TestWAL_DeletedEndsLeaveNoPreallocatedSpace(t *testing.T) {
	t.Parallel()
	cfg, dir := emptyWAL(t)
	cfg.CacheBytesMax = 1
	s := openIn(t, cfg)
	for first := uint64(1); first < 10; first += 3 {
		noError(t, s.Logs().StoreLogs(entries(first, first+4, 1)))
		noError(t, s.Logs().DeleteRange(first+3, first+4))
		wantEntries(t, s, 1, first+2)
	}
	size := int64(0)
	for _, path := range value(filepath.Glob(filepath.Join(dir, "*.wal")))(t) {
		size += value(os.Stat(path))(t).Size()
	}
	if size >= 2*int64(cfg.SegmentBytes) {
		t.Errorf("nine entries take %d bytes, want less than two segments of %d", size, cfg.SegmentBytes)
	}

	// A later deletion may end within a trimmed segment.
	s = reopen(t, s, cfg)
	wantEntries(t, s, 1, 9)
	noError(t, s.Logs().DeleteRange(5, 9))
	noError(t, s.Logs().StoreLogs(entries(5, 12, 1)))
	s = reopen(t, s, cfg)
	wantBounds(t, s, 1, 12)
	wantEntries(t, s, 1, 12)
}

// indexlessFiler makes a deletion seal the last segment as raft-wal v0.4.0 does: in the meta data alone.
type indexlessFiler struct{ types.SegmentFiler }

func (f indexlessFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	writer, err := f.SegmentFiler.RecoverTail(info)
	return indexlessWriter{writer}, err
}

type indexlessWriter struct{ types.SegmentWriter }

func (indexlessWriter) ForceSeal() (uint64, error) { return 0, nil }

func TestWAL_SegmentThatWasSealedWithoutAnIndexIsRead(t *testing.T) {
	t.Parallel()
	cfg, dir := emptyWAL(t)
	filer := indexlessFiler{segment.NewFiler(dir, walfs.New())}
	log := value(wal.Open(dir, wal.WithSegmentFiler(filer), wal.WithSegmentSize(cfg.SegmentBytes)))(t)
	noError(t, log.StoreLogs(entries(1, 5, 1)))
	noError(t, log.DeleteRange(4, 5))
	noError(t, log.StoreLogs(entries(4, 9, 1)))
	noError(t, log.Close())

	s := openIn(t, cfg)
	wantBounds(t, s, 1, 9)
	wantEntries(t, s, 1, 9)
}

// The test deletes an entry right after the append that fills a segment, while the rotation runs in the background. It
// repeats this many times.
func TestWAL_DeletionNeverMeetsARotation(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir(), WAL)
	cfg.SegmentBytes, cfg.CacheBytesMax = 16<<10, 1
	s := openIn(t, cfg)
	full := bytes.Repeat([]byte("q"), cfg.SegmentBytes)
	for i := uint64(1); i <= 100; i++ {
		noError(t, s.Logs().StoreLogs([]*raft.Log{{Index: i, Term: 1}, {Index: i + 1, Term: 1, Data: full}}))
		noError(t, s.Logs().DeleteRange(i+1, i+1))
	}
	s = reopen(t, s, cfg)
	wantBounds(t, s, 1, 100)
	for i := uint64(1); i <= 100; i++ {
		noError(t, s.Logs().GetLog(i, new(raft.Log)))
	}
}

// fullDisk cannot create segments.
type fullDisk struct{ types.SegmentFiler }

func (fullDisk) Create(types.SegmentInfo) (types.SegmentWriter, error) {
	return nil, &fs.PathError{Op: "open", Path: "next.wal", Err: syscall.ENOSPC}
}

// raft-wal only logs why it could not create the next segment. Then it refuses all entries, because the last segment is
// sealed.
func TestWAL_SegmentThatCannotBeMadeIsTheReasonOfTheEnd(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir(), WAL)
	cfg.SegmentBytes = 16 << 10
	var fatal error
	cfg.OnFatal = func(err error) { fatal = err }
	s := openIn(t, cfg)
	filer := s.logs.inner.(*guardedLogs).inner.(*walLogs).filer
	filer.SegmentFiler = fullDisk{filer.SegmentFiler}
	noError(t, s.Logs().StoreLog(&raft.Log{Index: 1, Term: 1, Data: make([]byte, cfg.SegmentBytes)}))
	err := s.Logs().StoreLog(&raft.Log{Index: 2, Term: 1})
	if !errors.Is(err, syscall.ENOSPC) || !errors.Is(fatal, syscall.ENOSPC) || !strings.Contains(fatal.Error(), s.path(walDir)) {
		t.Errorf("the caller is told %v, and the process %v", err, fatal)
	}
}
