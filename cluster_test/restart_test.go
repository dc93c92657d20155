package cluster_test

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// This test checks G1.
func TestRestart_KillOfAllNodesKeepsEverything(t *testing.T) {
	t.Parallel()
	for _, logStore := range []string{"wal", "boltdb"} {
		t.Run(logStore, func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{Settings: map[string]string{"log_store": logStore}})
			load := startLoad(t, c)
			for range tier.Choose(1, 2) {
				for _, n := range c.Nodes {
					n.Kill()
				}
				for _, n := range c.Nodes {
					n.Start()
				}
				c.AwaitReady()
				load.awaitMore(acksMin)
			}
			load.end()
			load.check()
			c.AwaitWhole()
			c.AwaitSameState()
		})
	}
}
