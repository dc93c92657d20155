package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// writeGapMax is the longest time without an acknowledged write after the loss of one node.
const writeGapMax = 10 * time.Second

func TestKill_NothingAcknowledgedIsLostAndWritesGoOn(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{Prompt: true})
			load, late := startLoad(t, c), harness.Lateness(t)
			for range 2 {
				victim := c.Leader()
				if role == "follower" {
					victim = c.Follower()
				}
				victim.Kill()
				load.awaitMore(acksMin)
				victim.Start()
				c.AwaitReady(victim)
				c.AwaitWhole()
			}
			if gap := load.end(); gap > writeGapMax+late() {
				t.Errorf("no write was acknowledged for %s", gap)
			}
			load.check()
			c.AwaitSameState()
		})
	}
}

// A node is killed while it leaves the cluster. However far it has come, it can return, and nothing is lost.
func TestKill_InMidLeave(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cases := []struct {
		name   string
		leader bool // the leader leaves
		until  func(t *testing.T, c *harness.Cluster, leaver, leader *harness.Node)
		status string // of the node afterwards. Empty: failed or left
	}{
		{"follower in its drain delay", false, awaitLeaving, "failed"},
		{"leader in its drain delay", true, awaitLeaving, "failed"},
		{"follower whose removal was asked", false, awaitRemoval, ""},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{Prompt: true, Settings: map[string]string{"drain_delay": "10s"}})
			load, late := startLoad(t, c), harness.Lateness(t)
			leader := c.Leader()
			leaver := leader
			if !tc.leader {
				leaver = c.Follower()
			}
			leaver.Term()
			tc.until(t, c, leaver, leader)
			leaver.Kill()
			status := c.AwaitStatus("the cluster to see what became of "+leaver.ID, func(s api.Cluster) bool {
				now := harness.StatusOf(s, leaver.ID).Status
				return now == "failed" || now == "left"
			})
			got := harness.StatusOf(status, leaver.ID).Status
			t.Logf("%s is %s", leaver.ID, got)
			if tc.status != "" && got != tc.status {
				t.Errorf("%s is %s, not %s", leaver.ID, got, tc.status)
			}
			load.awaitMore(acksMin)
			leaver.Start()
			c.AwaitReady(leaver)
			c.AwaitWhole()
			load.awaitMore(acksMin)
			if gap := load.end(); gap > writeGapMax+late() {
				t.Errorf("no write was acknowledged for %s", gap)
			}
			load.check()
			c.AwaitSameState()
		})
	}
}

func awaitLeaving(t *testing.T, c *harness.Cluster, leaver, _ *harness.Node) {
	c.AwaitStatus(leaver.ID+" to be leaving", func(s api.Cluster) bool { return harness.StatusOf(s, leaver.ID).Status == "leaving" })
}

func awaitRemoval(t *testing.T, c *harness.Cluster, leaver, _ *harness.Node) {
	harness.Eventually(t, harness.ReadyWithin, "a leader to remove "+leaver.ID, func() error {
		for _, n := range c.Others(leaver) {
			if strings.Contains(n.Output(), "removing node") {
				return nil
			}
		}
		return errors.New("none does")
	})
}

// The leader is killed while another node leaves. That node asks the next leader to remove it, learns that it is
// needed, and stops in place.
func TestKill_LeaderWhileAnotherLeaves(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Prompt: true, Settings: map[string]string{"drain_delay": "10s", "quorum_wait": "1s"}})
	load := startLoad(t, c)
	leader, leaver := c.Leader(), c.Follower()
	leaver.Term()
	awaitLeaving(t, c, leaver, leader)
	leader.Kill()
	if code := leaver.Wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if out := leaver.Output(); !strings.Contains(out, "stopping in place") {
		t.Error("the leaver does not say that it keeps its membership")
	}
	leader.Start()
	leaver.Start()
	c.AwaitReady()
	c.AwaitWhole()
	load.awaitMore(acksMin)
	load.end()
	load.check()
	c.AwaitSameState()
}
