package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"go.etcd.io/bbolt"

	"github.com/quiescehq/quiesce/transport/raftlog"
)

// openStores opens the stable store, the log and the snapshots, in this order, and wraps them.
func (s *Stores) openStores(cfg Config) error {
	stable, err := s.openBolt(s.path(stableDB))
	if err != nil {
		return err
	}
	logs, err := s.openLogs(cfg)
	if err != nil {
		return err
	}
	// bbolt syncs its file, but not the folder in which the file is new.
	if err := syncDir(s.path()); err != nil {
		return err
	}
	if s.snapshots, err = s.openSnapshots(raftlog.New(cfg.Logger)); err != nil {
		return err
	}
	s.wrap(cfg, logs, stable)
	return s.rememberFiles(cfg.LogStore)
}

func (s *Stores) wrap(cfg Config, logs raft.LogStore, stable raft.StableStore) {
	if cfg.WrapLogs != nil {
		logs = cfg.WrapLogs(logs)
	}
	if cfg.WrapStable != nil {
		stable = cfg.WrapStable(stable)
	}
	s.guard = &guard{limit: cfg.SyncTimeout, onFatal: cfg.OnFatal, findFiles: s.findFiles}
	guarded := &guardedLogs{inner: logs, guard: s.guard, appends: &s.appends, pace: &s.pace}
	s.logs = &overlappingLogs{cache: newCache(guarded, cfg.CacheBytesMax), leadsOthers: cfg.LeadsOthers}
	s.stable = orderedStable{&guardedStable{inner: &votes{StableStore: stable}, guard: s.guard}, s.logs}
}

func (s *Stores) openLogs(cfg Config) (raft.LogStore, error) {
	if cfg.LogStore == BoltDB {
		// The log has its own file. So a vote never waits for an append in bbolt's write lock, the log does not enlarge
		// the file with the vote, and discarding the log cannot affect the vote.
		return s.openBolt(s.path(logDB))
	}
	return s.openWAL(cfg)
}

func (s *Stores) openBolt(path string) (*raftboltdb.BoltStore, error) {
	err := checkBolt(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = makeBolt(path)
	}
	var db *raftboltdb.BoltStore
	if err == nil {
		db, err = newBolt(path)
	}
	if err != nil {
		return nil, judge(ErrDamaged, path, err)
	}
	s.closers = append(s.closers, db.Close)
	return db, nil
}

// makeBolt creates a database under a temporary name and renames it when it is complete. One that a full disk has
// truncated would look damaged later.
func makeBolt(path string) error {
	if err := os.RemoveAll(path + tmpSuffix); err != nil {
		return err
	}
	db, err := newBolt(path + tmpSuffix)
	if err != nil {
		return err
	}
	if err := db.Close(); err != nil {
		return err
	}
	return os.Rename(path+tmpSuffix, path)
}

// newBolt keeps the freelist as a map in memory. By default it would be written again at each commit, and grow without
// limit in a log that is appended to and truncated.
func newBolt(path string) (db *raftboltdb.BoltStore, err error) {
	err = withoutPanic(func() (err error) {
		db, err = raftboltdb.New(raftboltdb.Options{
			Path:        path,
			BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: boltOpenTimeout},
		})
		return err
	})
	return db, err
}

// openWAL opens the log with the repairs of walMeta. raft-wal closes the meta store with the log, but not if the log
// cannot be opened.
func (s *Stores) openWAL(cfg Config) (raft.LogStore, error) {
	dir := s.path(walDir)
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	// raft-wal would wait for ever for a database that another process has locked.
	if err := checkBolt(filepath.Join(dir, metadb.FileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, judge(ErrDamaged, dir, err)
	}
	files := segment.NewFiler(dir, walfs.New())
	filer := &rotationFiler{SegmentFiler: files, dir: dir}
	meta := &walMeta{filer: files, rotation: filer}
	var log *wal.WAL
	err := withoutPanic(func() (err error) {
		log, err = wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentFiler(filer),
			wal.WithSegmentSize(cfg.SegmentBytes), wal.WithLogger(raftlog.New(cfg.Logger)))
		return err
	})
	if err != nil {
		return nil, errors.Join(judge(ErrDamaged, dir, err), meta.Close())
	}
	s.closers = append(s.closers, log.Close)
	return &walLogs{WAL: log, filer: filer}, nil
}
