package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// snapshotFiles is raft's file store, with a durable folder for each new snapshot: raft syncs the files and the parent
// folder, but not the folder in between.
type snapshotFiles struct {
	*raft.FileSnapshotStore
	dir string
}

func (f *snapshotFiles) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := f.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	if err := syncDir(filepath.Join(f.dir, sink.ID()+tmpSuffix)); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &writtenSnapshot{SnapshotSink: sink, files: f}, nil
}

// WrittenSnapshot is a snapshot on disk, after its sink was closed.
type WrittenSnapshot interface {
	// Check reads the snapshot and calls check to decode it. If that fails, the snapshot is deleted, because the node
	// would start with it, and the error wraps ErrSnapshotDamaged.
	Check(check func(io.Reader) error) error
}

type writtenSnapshot struct {
	raft.SnapshotSink
	files *snapshotFiles
}

func (w *writtenSnapshot) Check(check func(io.Reader) error) error {
	_, content, err := w.files.Open(w.ID())
	if err == nil {
		err = errors.Join(check(content), content.Close())
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%w: %s cannot be read back, the log before it is kept: %w", ErrSnapshotDamaged, w.ID(), err)
	return errors.Join(err, os.RemoveAll(filepath.Join(w.files.dir, w.ID())), syncDir(w.files.dir))
}

// openSnapshots opens the snapshots, and deletes incomplete ones from a crash, which raft's store would ignore for
// ever.
func (s *Stores) openSnapshots(logger hclog.Logger) (raft.SnapshotStore, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(s.path(), snapshotsRetainedMax, logger)
	if err != nil {
		return nil, judge(ErrDamaged, s.path(), err)
	}
	left, err := filepath.Glob(s.path(snapsDir, "*"+tmpSuffix))
	if err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	for _, path := range left {
		if err := os.RemoveAll(path); err != nil {
			return nil, fmt.Errorf("store: %w", err)
		}
	}
	return &snapshotFiles{FileSnapshotStore: files, dir: s.path(snapsDir)}, nil
}

// LoadNewest passes the newest snapshot to load after checking its checksum. It is called before raft starts, and raft
// does not restore a snapshot itself: it would silently use an older one, after which log entries may be missing. If
// there is no snapshot, LoadNewest returns nil. If load fails, the error is ErrSnapshotDamaged.
func (s *Stores) LoadNewest(load func(io.Reader) error) error {
	id, err := s.newestSnapshot()
	if err == nil && s.dir != "" {
		err = s.checkReach(id)
	}
	if err != nil || id == "" {
		return err
	}
	if err := s.loadSnapshot(id, load); err != nil {
		return judge(ErrSnapshotDamaged, s.path(snapsDir, id), err)
	}
	return nil
}

func (s *Stores) loadSnapshot(id string, load func(io.Reader) error) error {
	listed, err := newestListed(s.snapshots)
	if err != nil {
		return err
	}
	if listed != id {
		return fmt.Errorf("raft would begin with %q", listed)
	}
	_, content, err := s.snapshots.Open(id)
	if err != nil {
		return err
	}
	defer func() { _ = content.Close() }()
	return load(content)
}

// checkReach refuses a log that begins after the newest snapshot with a gap. Raft could not start, and a volume may not
// be mounted.
func (s *Stores) checkReach(snapshot string) error {
	first, err := s.logs.FirstIndex()
	if err != nil {
		return err
	}
	newest, _ := parseSnapshotName(snapshot)
	if reaches := newest.number[1]; first > reaches+1 {
		return fmt.Errorf("%w: entries %d to %d are neither in the log nor in a snapshot of %s", ErrMissing, reaches+1, first-1, s.path(snapsDir))
	}
	return nil
}

// newestSnapshot uses the names of the folders. raft's List omits snapshots whose meta data it cannot read.
func (s *Stores) newestSnapshot() (string, error) {
	if s.dir == "" {
		return newestListed(s.snapshots)
	}
	entries, err := os.ReadDir(s.path(snapsDir))
	if err != nil {
		return "", fmt.Errorf("store: %w", err)
	}
	var newest snapshotName
	for _, entry := range entries {
		name, ok := parseSnapshotName(entry.Name())
		if ok && entry.IsDir() && name.compare(newest) > 0 {
			newest = name
		}
	}
	return newest.id, nil
}

func newestListed(snapshots raft.SnapshotStore) (string, error) {
	list, err := snapshots.List()
	if err != nil || len(list) == 0 {
		return "", err
	}
	return list[0].ID, nil
}

// snapshotName is term-index-milliseconds, which is raft's order of snapshots.
type snapshotName struct {
	id     string
	number [3]uint64
}

func parseSnapshotName(id string) (snapshotName, bool) {
	name := snapshotName{id: id}
	if strings.HasSuffix(id, tmpSuffix) {
		return name, false
	}
	n, err := fmt.Sscanf(id, "%d-%d-%d", &name.number[0], &name.number[1], &name.number[2])
	return name, err == nil && n == len(name.number)
}

func (n snapshotName) compare(other snapshotName) int {
	return cmp.Or(slices.Compare(n.number[:], other.number[:]), cmp.Compare(n.id, other.id))
}
