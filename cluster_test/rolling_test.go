package cluster_test

import (
	"math/rand/v2"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

// This is the short run. make rolling runs any number of rounds.
func TestShutdown_RollingRestartOfEverythingIsUnnoticed(t *testing.T) {
	t.Parallel()
	t.Log(rolling.Run(t, rolling.Options{Rounds: tier.Choose(1, 2), Rate: 50}).Line())
}

func TestShutdown_CrashesLoseNothingAndOverdrawNoBudget(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	rolling.Crashes(t, 3, rand.Uint64N(1<<32))
}
