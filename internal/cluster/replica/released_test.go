package replica

import (
	"archive/zip"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

// The digest covers every row of every table. See cluster_test/releases for the files.
func TestReleased_SnapshotAndLogLeadToTheStateThatTheReleaseHad(t *testing.T) {
	t.Parallel()
	digests, err := filepath.Glob("../../../cluster_test/releases/testdata/*/*.digest")
	if err != nil || len(digests) < 2 {
		t.Fatalf("recorded folders: %v, %v", digests, err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range digests {
		name, dir := strings.TrimSuffix(file, ".digest"), t.TempDir()
		folder, err := zip.OpenReader(name + ".zip")
		must(err)
		must(os.CopyFS(dir, folder))
		must(folder.Close())
		fatal := func(err error) { t.Error(err) }
		stores, err := store.Open(store.Config{Dir: dir, NodeID: "n1", LogStore: store.Kind(filepath.Base(name)), OnFatal: fatal, Logger: slog.New(slog.DiscardHandler)})
		must(err)
		m := newMachine(fatal)
		must(stores.LoadNewest(m.load))
		snapshots, err := stores.Snapshots().List()
		must(err)
		last, err := stores.Logs().LastIndex()
		must(err)
		for i := snapshots[0].Index + 1; i <= last; i++ {
			var entry raft.Log
			if must(stores.Logs().GetLog(i, &entry)); entry.Type == raft.LogCommand {
				m.Apply(&entry)
			}
		}
		must(stores.Close())
		want, err := os.ReadFile(file)
		must(err)
		if got := m.state.Digest().String(); got != strings.TrimSpace(string(want)) {
			t.Errorf("%s leads to %s, and the release had %s", name, got, want)
		}
	}
}
