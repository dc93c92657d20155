package replica_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func TestSnapshot_IsTakenWhenFewEntriesOutgrowTheState(t *testing.T) {
	t.Parallel()
	var dir string
	c := newCluster(t, 1, func(cfg *replica.Config) {
		dir = cfg.DataDir
		cfg.TuneRaft = func(rc *raft.Config) { rc.SnapshotInterval = 20 * time.Millisecond }
	})
	c.startAll()
	n := c.leader()
	usual := n.SnapshotThreshold()

	// These 2 MB of entries make a larger state, so a snapshot would save nothing.
	c.apply(open("s"))
	var acquires []fsm.Op
	for i := range 500 {
		var wants []fsm.LockWant
		for j := range fsm.WantsMax {
			wants = append(wants, fsm.LockWant{Name: fmt.Sprint(i, "/", j)})
		}
		acquires = append(acquires, fsm.Op{Command: fsm.AcquireLock{Session: "s", Wants: wants, Value: strings.Repeat("v", fsm.ValueBytesMax)}})
	}
	c.apply(acquires...)
	if got := n.SnapshotThreshold(); got != usual {
		t.Errorf("with a state larger than its log, a snapshot needs %d entries, want %d", got, usual)
	}

	c.apply(fsm.Op{Command: fsm.CloseSession{ID: "s"}})
	harness.Until(t, "a snapshot", func() bool {
		snapshots, _ := os.ReadDir(filepath.Join(dir, "raft", "snapshots"))
		return len(snapshots) > 0
	})
	harness.Until(t, "the usual threshold", func() bool { return n.SnapshotThreshold() == usual })
}
