package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/fsm"
)

// backupServer answers a download with a fixed backup, and stores what is uploaded.
type backupServer struct {
	gives   []byte
	refuses *api.Problem
	query   string
	took    []byte
	asked   atomic.Int32
}

func (s *backupServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.asked.Add(1)
	if r.Method == http.MethodGet {
		_, _ = w.Write(s.gives)
		return
	}
	s.query = r.URL.Query().Encode()
	s.took, _ = io.ReadAll(r.Body)
	if s.refuses != nil {
		w.WriteHeader(api.Meanings[s.refuses.Code].Status)
		_ = json.NewEncoder(w).Encode(s.refuses)
		return
	}
	_ = json.NewEncoder(w).Encode(api.Restored{Index: 9, Token: 77, AgeMs: 3_600_000, Sessions: 1, Saved: "/var/lib/quiesce/replaced/x.backup", SavedOn: "n2",
		Backup: api.BackupInfo{Cluster: "c-1", Name: "production", WallMs: 1_770_091_506_000}})
}

func TestBackup_GoesToAFileAndBack(t *testing.T) {
	pool.Parallel(t)
	var whole bytes.Buffer
	taken := time.Now().Add(-2 * time.Hour)
	if err := fsm.New().WriteBackup(&whole, fsm.Origin{Cluster: "c-1", Name: "production", WallMs: uint64(taken.UnixMilli())}); err != nil {
		t.Fatal(err)
	}
	edge := &backupServer{gives: whole.Bytes()}
	s := newServer(t, nil)
	s.Config.Handler = edge
	file := filepath.Join(t.TempDir(), "a.backup")

	out, code := s.quiesce("backup", "save", file)
	for _, want := range []string{"production (c-1)", taken.UTC().Format(time.RFC3339) + ", 2h0m ago", "sessions: 0"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("exit %d, no %q in\n%s", code, want, out)
		}
	}
	edge.gives = edge.gives[:len(edge.gives)-1]
	if out, code := s.quiesce("backup", "save", file); code != exitRefused || !strings.Contains(out, "cannot be read as a backup") {
		t.Errorf("a cut backup: exit %d, %s", code, out)
	}
	saved, err := os.ReadFile(file)
	if files, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "*")); err != nil || !bytes.Equal(saved, whole.Bytes()) || len(files) != 1 {
		t.Errorf("after a cut backup there are %v, the file has %d bytes of %d, %v", files, len(saved), whole.Len(), err)
	}

	if out, code := s.quiesce("backup", "restore", file); code != exitUsage || !strings.Contains(out, "--reason") || edge.took != nil {
		t.Errorf("without a reason: exit %d, %s", code, out)
	}
	out, code = s.quiesce("backup", "restore", file, "--foreign", "--reason", "lost", "--by", "ada")
	if code != 0 || !bytes.Equal(edge.took, whole.Bytes()) || edge.query != "by=ada&foreign=true&reason=lost" {
		t.Errorf("exit %d, %d bytes with %s: %s", code, len(edge.took), edge.query, out)
	}
	for _, want := range []string{"production (c-1)", "2026-02-03T04:05:06Z, 1h0m ago", "node n2: /var/lib/quiesce/replaced/x.backup"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	edge.refuses = &api.Problem{Code: api.CodeBackupForeign, Detail: "it is of another cluster"}
	before := edge.asked.Load()
	if out, code := s.quiesce("backup", "restore", file, "--reason", "r"); code != exitRefused || !strings.Contains(out, "of another cluster (backup_foreign)") || edge.asked.Load() != before+1 {
		t.Errorf("refused: exit %d after %d requests, %s", code, edge.asked.Load()-before, out)
	}
}
