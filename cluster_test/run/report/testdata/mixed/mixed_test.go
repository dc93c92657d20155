package mixed

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestPasses(t *testing.T) { t.Log("all is well") }

func TestFails(t *testing.T) {
	t.Run("part", func(t *testing.T) { t.Error("the sum is wrong") })
}

func TestFull(t *testing.T) { tier.Full(t) }

func TestLong(t *testing.T) { tier.Long(t) }

func TestLacksSomething(t *testing.T) { t.Skip("needs another server") }

func TestIsMovedByAHelper(t *testing.T) { helper(t) }

func helper(t *testing.T) { tier.Full(t) }

func TestHidesASubtest(t *testing.T) {
	t.Run("part", func(t *testing.T) { tier.Full(t) })
}

func TestBuilds(t *testing.T) { tier.BuildStep(t) }

func TestFailsToBuild(t *testing.T) {
	tier.BuildStep(t)
	t.Error("the compiler has failed")
}
