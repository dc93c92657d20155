package replica_test

import (
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// Each node looks again only when its watch wakes it.
func TestLeaderTopic_WakesEveryNodeUntilItKnowsTheNewLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	former := c.leader()
	known := make(chan string, len(c.nodes))
	for _, n := range c.nodes {
		wake, stop := n.Watch(replica.LeaderTopic, "")
		defer stop()
		go func() {
			for {
				select {
				case <-wake:
				case <-t.Context().Done():
					return
				}
				if l := n.Leader(); l.ID != "" && l.ID != former.id {
					known <- n.id
					return
				}
			}
		}()
	}
	if err := former.Transfer(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := range len(c.nodes) {
		select {
		case <-known:
		case <-time.After(time.Minute):
			t.Fatalf("only %d nodes were woken for the new leader", i)
		}
	}
}
