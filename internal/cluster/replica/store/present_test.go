package store

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestStores_ConfirmNothingAfterTheirFilesAreGone(t *testing.T) {
	t.Parallel()
	appendEntry := func(s *Stores) error { return s.Logs().StoreLog(&raft.Log{Index: 1, Term: 1}) }
	vote := func(s *Stores) error { return s.Stable().SetUint64([]byte("CurrentTerm"), 2) }
	idle := func(s *Stores) error {
		s.CheckPresent()
		_, err := s.Stable().Get([]byte("any"))
		return err
	}
	for _, c := range []struct {
		kind    Kind
		removed string
		then    func(*Stores) error
	}{
		{WAL, ".", appendEntry}, {BoltDB, ".", appendEntry}, {WAL, "*", vote}, {WAL, ".", idle},
		{WAL, "raft/wal", appendEntry}, {BoltDB, "raft/log.db", idle}, {WAL, "raft/wal/*.wal", idle}, {WAL, identityFile, idle},
	} {
		var fatal error
		dir := filepath.Join(t.TempDir(), "data")
		s, err := Open(Config{Dir: dir, NodeID: "n1", LogStore: c.kind, SegmentBytes: 1 << 20, SyncTimeout: time.Minute,
			OnFatal: func(err error) { fatal = err }, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if s.CheckPresent(); fatal != nil {
			t.Fatalf("a whole folder: %v", fatal)
		}
		paths, _ := filepath.Glob(filepath.Join(dir, c.removed))
		for _, path := range paths {
			_ = os.RemoveAll(path)
		}
		if err := c.then(s); !errors.Is(err, ErrGone) || !errors.Is(fatal, ErrGone) {
			t.Errorf("%s without %s: the call returns %v, and the node ends with %v", c.kind, c.removed, err, fatal)
		}
		_ = s.Close()
	}
}
