package store

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
)

// Kind is the kind of log store.
type Kind string

// Kinds of log store. The stable store is bbolt in both cases.
const (
	WAL    Kind = "wal"    // hashicorp/raft-wal: one sync per commit
	BoltDB Kind = "boltdb" // raft-boltdb: two syncs per commit, older code
)

func (k Kind) known() bool { return k == WAL || k == BoltDB }

// Defaults and limits.
const (
	syncTimeoutDefault   = 5 * time.Second
	cacheBytesDefault    = 64 << 20
	segmentBytesDefault  = 64 << 20
	snapshotsRetainedMax = 2
	boltOpenTimeout      = time.Second
)

const (
	raftDir   = "raft"
	walDir    = "wal"
	logDB     = "log.db"
	stableDB  = "stable.db"
	snapsDir  = "snapshots" // raft.FileSnapshotStore requires this name
	dirMode   = 0o700
	tmpSuffix = ".tmp"
)

// Config configures the stores. Dir, NodeID (for a new folder), OnFatal and Logger are required.
type Config struct {
	Dir      string
	NodeID   string
	LogStore Kind // default WAL

	// OnFatal is called once, at the first error or hung call of the log or stable store, before raft receives the
	// error. It must end the process: the outcome of raft's operation is unknown, and raft panics if it cannot store
	// its term.
	OnFatal     func(error)
	SyncTimeout time.Duration // a call that takes longer counts as hung; default 5 s

	// LeadsOthers reports whether this node is the leader, and the latest configuration has another voter. Its appends then return before
	// they are on disk, so the transport must call [Stores.AwaitDurable]: see overlap.go. With nil, each append waits for the disk.
	LeadsOthers func() bool

	CacheBytesMax int // default 64 MiB
	SegmentBytes  int // size of raft-wal's preallocated files; default 64 MiB
	Logger        *slog.Logger

	WrapLogs   func(raft.LogStore) raft.LogStore       // below guard and cache, to inject errors
	WrapStable func(raft.StableStore) raft.StableStore // below guard and votes, to inject errors
}

// Stores has all durable data of one node. Only one process can use it.
type Stores struct {
	dir       string
	log       *slog.Logger
	logs      *overlappingLogs
	stable    raft.StableStore
	guard     *guard
	snapshots raft.SnapshotStore
	closers   []func() error // called in reverse order
	appends   Timings
	pace      pace
	files     []openedFile // none for stores in memory

	mu       sync.Mutex
	identity Identity
	copied   bool   // see Copied
	forming  []byte // the plan, for stores in memory
}

// Open locks the data folder for this process and opens its stores. If there is none, it creates the folder.
func Open(cfg Config) (_ *Stores, err error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	if err := makeDirs(filepath.Join(cfg.Dir, raftDir)); err != nil {
		return nil, err
	}
	lock, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	s := &Stores{dir: cfg.Dir, log: cfg.Logger, closers: []func() error{func() error { return unlockDir(lock) }}}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	known, err := s.loadIdentity(cfg)
	if err != nil {
		return nil, err
	}
	if err := s.openStores(cfg); err != nil {
		return nil, err
	}
	if !known {
		err = s.found(cfg)
	}
	if err == nil {
		err = s.rejoinIfMarked()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (c *Config) complete() error {
	if c.LogStore == "" {
		c.LogStore = WAL
	}
	switch {
	case c.OnFatal == nil || c.Logger == nil:
		return errors.New("store: OnFatal and Logger are required")
	case c.Dir == "":
		return errors.New("store: a data folder is required")
	case !c.LogStore.known():
		return fmt.Errorf("store: log store %q is neither %q nor %q", c.LogStore, WAL, BoltDB)
	}
	if c.SyncTimeout == 0 {
		c.SyncTimeout = syncTimeoutDefault
	}
	if c.CacheBytesMax == 0 {
		c.CacheBytesMax = cacheBytesDefault
	}
	if c.SegmentBytes == 0 {
		c.SegmentBytes = segmentBytesDefault
	}
	return nil
}

// makeDirs creates a folder and its parents, and makes their names durable. It does not sync existing folders above, to
// which the user may have no access.
func makeDirs(dir string) error {
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return fmt.Errorf("cannot make the data folder: %w", err)
	}
	parent := filepath.Dir(dir)
	above := syncDir(filepath.Dir(parent))
	if errors.Is(above, fs.ErrPermission) {
		above = nil
	}
	return errors.Join(syncDir(parent), above)
}

// loadIdentity returns true if the folder is complete. Then its stores must exist, because bbolt and raft-wal would
// silently create empty ones, and a voter would have lost its votes.
func (s *Stores) loadIdentity(cfg Config) (bool, error) {
	id, known, err := readIdentity(s.dir)
	if err != nil || !known {
		return false, err
	}
	if err := id.check(s.dir, cfg.NodeID, cfg.LogStore); err != nil {
		return true, err
	}
	s.identity = id
	if err := s.recognize(); err != nil {
		return true, err
	}
	for _, path := range []string{s.path(stableDB), s.logPath(cfg.LogStore)} {
		if _, err := os.Stat(path); err != nil {
			return true, judge(ErrMissing, path, err)
		}
	}
	return true, nil
}

// recognize finds out whether the folder is a copy. If it belongs to no cluster yet, it becomes a new folder, so that
// machines that were made from one image are different nodes.
func (s *Stores) recognize() (err error) {
	if s.copied, err = s.identity.copied(s.dir); err != nil {
		return err
	}
	switch {
	case s.copied && s.identity.ClusterID == "":
		if s.identity, err = newIdentity(s.identity.NodeID, s.identity.LogStore); err != nil {
			return err
		}
		s.copied = false
	case s.identity.File != (fileID{}):
		return nil
	}
	return s.identity.write(s.dir)
}

// Copied reports whether the folder was copied, moved to another disk or restored from a backup since a node last ran
// with it. It may lack what that node acknowledged later, and the original may still be in use.
func (s *Stores) Copied() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.copied
}

// Accept marks a copied folder as the node's own, on disk.
func (s *Stores) Accept() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.copied {
		return nil
	}
	if err := s.identity.write(s.dir); err != nil {
		return err
	}
	s.copied = false
	return nil
}

// found writes the identity after the stores were created, so that a folder with an identity is complete.
func (s *Stores) found(cfg Config) error {
	has, err := s.HasState()
	if err != nil {
		return err
	}
	if has {
		return fmt.Errorf("%w: %s holds raft state but no %s", ErrDamaged, s.dir, identityFile)
	}
	if s.identity, err = newIdentity(cfg.NodeID, cfg.LogStore); err != nil {
		return err
	}
	return s.identity.write(s.dir)
}

func (s *Stores) path(elem ...string) string {
	return filepath.Join(append([]string{s.dir, raftDir}, elem...)...)
}

func (s *Stores) logPath(kind Kind) string {
	if kind == BoltDB {
		return s.path(logDB)
	}
	return s.path(walDir, metadb.FileName)
}

// Logs returns the raft log: the store, watched by the guard, with a cache.
func (s *Stores) Logs() raft.LogStore { return s.logs }

// Stable returns the store for raft's term and vote.
func (s *Stores) Stable() raft.StableStore { return s.stable }

// Snapshots returns the store for snapshots, which keeps the newest two.
func (s *Stores) Snapshots() raft.SnapshotStore { return s.snapshots }

// Identity returns the identity of the folder.
func (s *Stores) Identity() Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.identity
}

// ErrClusterID means that the folder already belongs to another cluster.
var ErrClusterID = errors.New("data folder belongs to another cluster")

// SetClusterID stores the cluster's id on disk. Setting the same id again is allowed. Another one is refused, because a
// folder never changes its cluster.
func (s *Stores) SetClusterID(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.identity.ClusterID == id {
		return nil
	}
	if s.identity.ClusterID != "" || id == "" {
		return fmt.Errorf("%w: it is %q, asked for %q", ErrClusterID, s.identity.ClusterID, id)
	}
	next := s.identity
	next.ClusterID = id
	if s.dir != "" {
		if err := next.write(s.dir); err != nil {
			return err
		}
		_ = os.Remove(filepath.Join(s.dir, foundingFile)) // most folders lack it, and in a cluster it has no effect
	}
	s.identity = next
	return nil
}

// ReplaceClusterID makes the folder belong to another cluster, on disk. A recovered node uses it to begin a new one.
func (s *Stores) ReplaceClusterID(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.identity
	next.ClusterID = id
	if err := next.write(s.dir); err != nil {
		return err
	}
	s.identity = next
	return nil
}

// LastEntry returns the last entry of the log, or of the newest snapshot if that is later. Only its term and index are
// set.
func (s *Stores) LastEntry() (last raft.Log, err error) {
	index, err := s.logs.LastIndex()
	if err == nil && index > 0 {
		err = s.logs.GetLog(index, &last)
	}
	if err != nil {
		return last, fmt.Errorf("store: %w", err)
	}
	snapshots, err := s.snapshots.List()
	if err != nil {
		return last, fmt.Errorf("store: %w", err)
	}
	if len(snapshots) > 0 && snapshots[0].Index >= last.Index {
		last = raft.Log{Index: snapshots[0].Index, Term: snapshots[0].Term}
	}
	return last, nil
}

// HasState reports whether raft has stored a term, an entry or a snapshot here.
func (s *Stores) HasState() (bool, error) {
	has, err := raft.HasExistingState(s.logs, s.stable, s.snapshots)
	if err != nil {
		return false, fmt.Errorf("store: %w", err)
	}
	return has, nil
}

// Close closes the stores, then unlocks the folder. Raft must have been shut down.
func (s *Stores) Close() error {
	if s.logs != nil {
		_ = s.logs.awaitAll() // OnFatal has reported its error
	}

	var errs []error
	for i := len(s.closers) - 1; i >= 0; i-- {
		errs = append(errs, s.closers[i]())
	}
	s.closers = nil
	return errors.Join(errs...)
}

func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
