package replica_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func TestRestart_NodeIsNeitherReadyNorPromotedWhileItReplaysItsLog(t *testing.T) {
	t.Parallel()
	for name, leaves := range map[string]bool{"ready after a stop in place": false, "promoted after leaving": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, nil)
			c.startAll()
			for i := range 150 {
				c.apply(open(fmt.Sprint("s", i)))
			}
			c.apply(open("last"))

			n := c.follower()
			if leaves {
				if d := n.Depart(t.Context(), replica.DepartConfig{}); !d.Left {
					t.Fatalf("the node did not leave: %s", d.Reason)
				}
			}
			c.stop(n)
			n = c.start(n.id)
			n.SlowApply(30 * time.Millisecond)
			defer n.SlowApply(0)

			if leaves {
				harness.Until(t, "there are three voters", func() bool { return c.leader().Status(t.Context()).FailureTolerance == 1 })
			} else {
				c.ready(n)
			}
			n.View(func(s *fsm.State) {
				if _, found := s.Session("last"); !found {
					t.Error("the node lacks the last session, want all that was applied before its restart")
				}
			})
		})
	}
}
