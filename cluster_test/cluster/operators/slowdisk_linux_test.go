package operators

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestLong_LeadershipLeavesASlowDisk(t *testing.T) {
	tier.Long(t)
	long.SideBySide(casesAtOnce, []mistake{
		{"a slow disk under the leader", slowLeader},
		{"a slow disk under every node", slowCluster},
	}, func(c mistake) {
		long.Case(t, c.name, func(t *testing.T) {
			if _, err := exec.LookPath("strace"); err != nil || os.Getuid() != 0 {
				long.NotRun(t, "root and strace, to delay syncs")
			}
			c.run(t)
		})
	})
}

// delaySyncs makes each sync of a node take longer, until undo is called.
func (w *world) delaySyncs(n *harness.Node, by time.Duration) (undo func()) {
	tracer := harness.Exec(w.t, "strace", filepath.Join(w.t.TempDir(), "log"), nil, "-f", "-p", fmt.Sprint(n.PID()),
		"-e", "trace=fsync,fdatasync", "-e", fmt.Sprint("inject=fsync,fdatasync:delay_exit=", by.Microseconds()))
	tracer.AwaitOutput(w.t, "attached")
	return func() {
		_ = tracer.Signal(syscall.SIGTERM) // it also ends with the node
		tracer.Wait(w.t, harness.ReadyWithin)
	}
}

func slowLeader(w *world) {
	w.start(map[string]string{"disk_timeout": "5s"}) // the default
	shell := w.c.Shell()
	slow := w.c.Leader()
	defer w.delaySyncs(slow, 2*time.Second)()
	began := time.Now()
	harness.Until(w.t, "another node to lead", func() bool {
		w.write(1)
		return w.c.Leader() != slow
	})
	w.t.Logf("the leadership moved after %.1f s", time.Since(began).Seconds())
	slow.AwaitOutput("this node's disk is slow", harness.ReadyWithin)
	if strings.Contains(slow.Output(), "could not be handed over") {
		w.t.Errorf("%s has taken its handover for a failure", slow.ID)
	}
	shell.Run(w.t, "quiesce status --check").Want(w.t, 65, "the disk of node "+slow.ID+" is slow")
	shell.Run(w.t, "quiesce why").Want(w.t, 0, "the disk of node "+slow.ID+" is slow")
}

func slowCluster(w *world) {
	w.start(map[string]string{"election_timeout": "2s"})
	for _, n := range w.c.Nodes {
		defer w.delaySyncs(n, 300*time.Millisecond)()
	}
	w.write(25)
	for _, n := range w.c.Nodes {
		if log := n.Output(); strings.Contains(log, "handing over") || !strings.Contains(log, "is slow") {
			w.t.Errorf("%s should have named its disk, and kept its role", n.ID)
		}
	}
}
