package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

func TestOpen_SecondOpenerIsToldWhoHoldsTheFolder(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind Kind) {
		cfg := testConfig(t, t.TempDir(), kind)
		s := openIn(t, cfg)
		_, err := Open(cfg)
		var inUse *InUseError
		if !errors.Is(err, ErrInUse) || !errors.As(err, &inUse) || inUse.PID != os.Getpid() {
			t.Fatalf("second opener: %v", err)
		}
		noError(t, s.Logs().StoreLogs(entries(1, 1, 1))) // the first one still works
		reopen(t, s, cfg)
	})
}

func TestOpen_KeepsIdentityAndClusterID(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, filepath.Join(t.TempDir(), "a", "b"), WAL)
	s := openIn(t, cfg)
	first := s.Identity()
	if first.NodeID != "n1" || len(first.Incarnation) != 2*incarnationBytes || first.ClusterID != "" {
		t.Fatalf("new identity %+v", first)
	}
	info := value(os.Stat(cfg.Dir))(t)
	if info.Mode().Perm() != 0o700 {
		t.Fatalf("folder mode %v", info.Mode())
	}
	noError(t, s.SetClusterID("c1"))
	noError(t, s.SetClusterID("c1"))
	if err := s.SetClusterID("c2"); !errors.Is(err, ErrClusterID) {
		t.Fatalf("another cluster: %v", err)
	}
	cfg.NodeID = "" // the folder contains it
	s = reopen(t, s, cfg)
	first.ClusterID, first.File = "c1", s.Identity().File
	if s.Identity() != first {
		t.Fatalf("identity %+v, want %+v", s.Identity(), first)
	}
}

func TestOpen_TwoFoldersHaveTwoIncarnations(t *testing.T) {
	t.Parallel()
	a, b := openIn(t, testConfig(t, t.TempDir(), WAL)), openIn(t, testConfig(t, t.TempDir(), WAL))
	if a.Identity().Incarnation == b.Identity().Incarnation {
		t.Fatal("a wiped node would pass for its former self")
	}
}

func TestOpen_RefusesWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	remove := func(name string) func(*testing.T, *Config) {
		return func(t *testing.T, cfg *Config) { noError(t, os.RemoveAll(filepath.Join(cfg.Dir, name))) }
	}
	content := func(text string) func(*testing.T, *Config) {
		return func(t *testing.T, cfg *Config) {
			noError(t, os.WriteFile(filepath.Join(cfg.Dir, identityFile), []byte(text), 0o600))
		}
	}
	truncate := func(name string, size int64) func(*testing.T, *Config) {
		return func(t *testing.T, cfg *Config) { noError(t, os.Truncate(filepath.Join(cfg.Dir, name), size)) }
	}
	for name, c := range map[string]struct {
		spoil func(*testing.T, *Config)
		want  error
		says  string
	}{
		"another node":      {func(_ *testing.T, cfg *Config) { cfg.NodeID = "n2" }, ErrNodeID, `is node "n1"'s`},
		"other log store":   {func(_ *testing.T, cfg *Config) { cfg.LogStore = BoltDB }, ErrLogStore, `was made with "wal"`},
		"identity cut off":  {content(fmt.Sprintf(`{"format":%d,"node_`, identityFormat)), ErrDamaged, "is not valid JSON"},
		"identity empty":    {content(fmt.Sprintf(`{"format":%d}`, identityFormat)), ErrDamaged, "lacks format, node_id"},
		"older identity":    {content(`{"format":1}`), ErrOlder, "format 1"},
		"identity of later": {content(fmt.Sprintf(`{"format":%d}`, identityFormat+1)), ErrNewer, fmt.Sprintf("format %d", identityFormat+1)},
		"identity gone":     {remove(identityFile), ErrDamaged, "holds raft state but no node.json"},
		"votes gone":        {remove("raft/stable.db"), ErrMissing, "stable.db"},
		"log gone":          {remove("raft/wal"), ErrMissing, "wal"},
		"log not mounted": {func(t *testing.T, cfg *Config) {
			remove("raft/wal")(t, cfg)
			noError(t, os.Mkdir(filepath.Join(cfg.Dir, "raft/wal"), 0o700))
		}, ErrMissing, "wal-meta.db"},
		"votes empty":   {truncate("raft/stable.db", 0), ErrDamaged, "stable.db: the file is empty"},
		"votes cut off": {truncate("raft/stable.db", 2*4096), ErrDamaged, "stable.db"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t, t.TempDir(), WAL)
			s := openIn(t, cfg)
			noError(t, s.Stable().SetUint64([]byte("CurrentTerm"), 1))
			noError(t, s.Close())
			c.spoil(t, &cfg)
			_, err := Open(cfg)
			if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.says) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("got %v, want one sentence saying %q", err, c.says)
			}
		})
	}
}

func TestOpen_DamagedDatabaseIsASentenceNotAPanic(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"raft/stable.db", "raft/wal/wal-meta.db"} {
		cfg := testConfig(t, t.TempDir(), WAL)
		noError(t, openIn(t, cfg).Close())
		noError(t, os.WriteFile(filepath.Join(cfg.Dir, name), []byte(strings.Repeat("garbage ", 4096)), 0o600))
		if _, err := Open(cfg); !errors.Is(err, ErrDamaged) {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

func TestOpen_LockedDatabaseIsInUseNotDamaged(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"raft/stable.db", "raft/wal/wal-meta.db"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := testConfig(t, t.TempDir(), WAL)
			noError(t, openIn(t, cfg).Close())
			other := value(bbolt.Open(filepath.Join(cfg.Dir, name), 0o600, nil))(t)
			if _, err := Open(cfg); !errors.Is(err, ErrInUse) || errors.Is(err, ErrDamaged) {
				t.Errorf("got %v", err)
			}
			noError(t, other.Close())
			openIn(t, cfg)
		})
	}
}

func TestOpen_CrashWhileFoundingIsNoDamage(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind Kind) {
		cfg := testConfig(t, t.TempDir(), kind)
		s := openIn(t, cfg)
		noError(t, os.Remove(filepath.Join(cfg.Dir, identityFile))) // it is written last
		cfg.Dir = crashed(t, cfg.Dir)
		if again := openIn(t, cfg); again.Identity().Incarnation == s.Identity().Incarnation {
			t.Fatal("an identity out of nothing")
		}
	})
}

func TestOpen_FailedOpenLeavesTheFolderFree(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir(), WAL)
	noError(t, openIn(t, cfg).Close())
	wrong := cfg
	wrong.NodeID = "n2"
	if _, err := Open(wrong); err == nil {
		t.Fatal("opened")
	}
	openIn(t, cfg)
}

func TestClose_FreesTheFolderWhileAChildProcessStarts(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind Kind) {
		cfg := testConfig(t, t.TempDir(), kind)
		s := openIn(t, cfg)
		lock := descriptorOf(t, filepath.Join(cfg.Dir, lockFile))
		inherited := value(unix.FcntlInt(lock, unix.F_DUPFD_CLOEXEC, 0))(t) // as fork does
		defer func() { noError(t, unix.Close(inherited)) }()
		reopen(t, s, cfg)
	})
}

// descriptorOf returns the descriptor with which this process has opened the file.
func descriptorOf(t *testing.T, path string) uintptr {
	t.Helper()
	var want, got unix.Stat_t
	noError(t, unix.Stat(path, &want))
	for fd := range 1 << 16 {
		if unix.Fstat(fd, &got) == nil && got.Dev == want.Dev && got.Ino == want.Ino {
			return uintptr(fd)
		}
	}
	t.Fatalf("%s is not open", path)
	return 0
}

func TestHasState_OnlyAfterRaftHasRun(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind Kind) {
		s := openIn(t, testConfig(t, t.TempDir(), kind))
		if value(s.HasState())(t) {
			t.Fatal("a new folder has state")
		}
		noError(t, s.Stable().SetUint64([]byte("CurrentTerm"), 1))
		if !value(s.HasState())(t) {
			t.Fatal("a term is state")
		}
	})
}

func TestOpenMemory_IsTheSameWithoutAFolder(t *testing.T) {
	t.Parallel()
	s := value(OpenMemory(testConfig(t, "", "")))(t)
	noError(t, s.SetClusterID("c1"))
	noError(t, s.Logs().StoreLogs(entries(1, 3, 1)))
	vote(t, s, 2, "n1")
	wantVote(t, s, 2, "n1")
	wantBounds(t, s, 1, 3)
	noError(t, s.LoadNewest(nil))
	noError(t, s.Close())
}
