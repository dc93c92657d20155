package outage

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// linesMax limits the log of one node while another one is away, with a few elections.
const linesMax = 40

// If a node is away, each of the others logs one line when it goes and one when it returns, whether it was a follower
// or the leader. The remaining lines are about changes of the leader, and a busy machine may cause several of them.
func TestLog_NodeThatIsAwayIsToldOnce(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, c := range []struct {
		name string
		pick func(*harness.Cluster) *harness.Node
		goes func(*harness.Node)
		back func(*harness.Node)
	}{
		{"follower", (*harness.Cluster).Follower, (*harness.Node).Kill, (*harness.Node).Start},
		{"leader", (*harness.Cluster).Leader, (*harness.Node).Kill, (*harness.Node).Start},
		{"paused", (*harness.Cluster).Follower, (*harness.Node).Pause, (*harness.Node).Resume},
		{"stopped", (*harness.Cluster).Follower, func(n *harness.Node) { n.Term(); n.Wait() }, (*harness.Node).Start},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cluster := harness.Start(t, harness.Options{})
			cluster.AwaitWhole()
			gone := c.pick(cluster)
			before := map[*harness.Node]int{}
			for _, n := range cluster.Others(gone) {
				awaitAllBack(t, n, 0)
				before[n] = len(n.Output())
			}
			c.goes(gone)
			if c.name != "stopped" { // that node left properly
				harness.Eventually(t, harness.ReadyWithin, "a node to miss "+gone.ID, func() error {
					for n, from := range before {
						if strings.Contains(n.Output()[from:], "node does not answer") {
							return nil
						}
					}
					return errors.New("none does")
				})
			}
			<-time.After(6 * time.Second) // without limits, raft would log about a hundred lines
			for n, from := range before {
				away := strings.Count(n.Output()[from:], `msg="node does not answer" node=`+n.ID+" peer="+gone.ID+" ")
				if away > 1 {
					t.Errorf("%s says %d times that %s is away", n.ID, away, gone.ID)
				}
			}
			c.back(gone)
			cluster.AwaitWhole()
			cluster.AwaitReady()
			for n, from := range before {
				awaitAllBack(t, n, from)
				if strings.Contains(n.Output()[from:], "level=ERROR") {
					t.Errorf("%s logs an error, although it has none:\n%s", n.ID, n.Output()[from:])
				}
				if lines := strings.Count(n.Output()[from:], "\n"); lines > linesMax {
					t.Errorf("%s writes %d lines:\n%s", n.ID, lines, n.Output()[from:])
				}
			}
		})
	}
}

// awaitAllBack waits until a node has logged "answers again" for each node that was away. It reads the output after the
// offset from.
func awaitAllBack(t *testing.T, n *harness.Node, from int) {
	t.Helper()
	harness.Eventually(t, harness.ReadyWithin, n.ID+" to say that all nodes are back", func() error {
		text := n.Output()[from:]
		if away, back := strings.Count(text, "node does not answer"), strings.Count(text, "node answers again"); away != back {
			return fmt.Errorf("%d times a node was away, and %d times one was back", away, back)
		}
		return nil
	})
}

// Without a majority, a node starts one election after the other.
func TestLog_NodeWithoutAMajorityDoesNotRepeatItself(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	c.AwaitWhole()
	left := c.Follower()
	awaitAllBack(t, left, 0)
	from := len(left.Output())
	for _, n := range c.Others(left) {
		n.Kill()
	}
	<-time.After(10 * time.Second)
	const linesMax = 12 // for the other nodes, the leader, the elections and the readiness
	if text := left.Output()[from:]; strings.Count(text, "\n") > linesMax || strings.Count(text, "node does not answer") != 2 {
		t.Errorf("it wrote\n%s", text)
	}
}
