package abuse

import (
	"flag"
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var crowd = flag.Int("crowd", 300, "connections of each kind that waste a node's memory")

var total report

func TestMain(m *testing.M) {
	if tier.IsLong() {
		harness.Isolate()
	}
	os.Exit(long.Main(m, func(long.Results) any { return total }))
}

func TestLong_NothingGetsThrough(t *testing.T) {
	tier.Long(t)
	long.Case(t, "a cluster with a key and one without are attacked", func(t *testing.T) {
		total = attack(t, *crowd)
		if total.Attacks == 0 || total.GotThrough > 0 || total.LeaderChanges > 0 {
			t.Errorf("got %+v, want some attacks, none that got through, and no change of leader", total)
		}
	})
}
