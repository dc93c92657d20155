package cluster_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const clockStep = time.Hour

// The wall clock of one node is set an hour ahead and an hour back, first on the leader and then on a follower. This
// must have no effect: live sessions keep their locks, dead ones lose them in time, and there is no election. StepClock
// returns only when the node uses the changed clock for the dates of its answers.
func TestClock_HourStepsOnOneNodeChangeNothing(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("the clock that is stepped makes system calls of Linux")
	}
	tier.Long(t) // a node whose clock can be stepped needs a standard library of its own, which takes minutes to compile
	c := harness.New(t, harness.Options{})
	for _, n := range c.Nodes {
		n.StartSteppable()
	}
	c.AwaitReady()
	leader := c.Leader()
	follower := c.Others(leader)[0]
	before, err := c.Status()
	if err != nil {
		t.Fatal(err)
	}
	tokens := &ledger{}
	live := keepAlive(t, c, tokens, holderTTL)
	for _, step := range []struct {
		on  *harness.Node
		off time.Duration
	}{{leader, clockStep}, {leader, -clockStep}, {leader, 0}, {follower, clockStep}, {follower, -clockStep}} {
		dead := leaveDead(t, c, tokens, holderTTL)
		step.on.StepClock(step.off)
		dead.awaitEnd(0)
		live.check()
	}
	live.end()
	tokens.check(t)
	after, err := c.Status()
	if err != nil || after.Term != before.Term {
		t.Errorf("a step of one clock made an election: term %d, then %d (%v)", before.Term, after.Term, err)
	}
	c.AwaitSameState()
}
