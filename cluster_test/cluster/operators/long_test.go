package operators

import (
	"flag"
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var builds options

func TestMain(m *testing.M) {
	flag.StringVar(&builds.node, "node", "", "another build of quiesce-node")
	flag.StringVar(&builds.quiesce, "quiesce", "", "another build of quiesce")
	if tier.IsLong() {
		harness.Isolate()
	}
	os.Exit(long.Main(m, func(r long.Results) any {
		total.Cases = r.Cases()
		total.Survived = r.Passed
		total.Failed = r.Failed
		return total
	}))
}

// total is the last line of the output. Lost counts the cases that lost something acknowledged. AdviceWrong counts the
// cases that failed although a node's advice was followed.
var total struct {
	Cases       int      `json:"cases"`
	Survived    int      `json:"survived"`
	Lost        int      `json:"lost"`
	AdviceWrong int      `json:"advice_wrong"`
	Failed      []string `json:"failed,omitempty"`

	Overload map[string]float64 `json:"overload,omitempty"`
}

const casesAtOnce = 4 // most of the time they wait

// G1: whatever an operator gets wrong, the nodes' advice leads back to a cluster with all that was acknowledged.
func TestLong_MistakesOfOperatorsLoseNothing(t *testing.T) {
	tier.Long(t)
	long.SideBySide(casesAtOnce, cases, func(c mistake) { long.Case(t, c.name, c.run) })
	long.SideBySide(casesAtOnce, casesOfRoot, func(c mistake) {
		long.Case(t, c.name, func(t *testing.T) {
			if os.Getuid() != 0 {
				long.NotRun(t, "root, to fill and mount volumes")
			}
			c.run(t)
		})
	})
}

func (c mistake) run(t *testing.T) {
	w := &world{options: builds, t: t}
	defer long.Count(func() {
		if t.Failed() && w.missing {
			total.Lost++
		}
		if t.Failed() && w.advised {
			total.AdviceWrong++
		}
	})
	c.play(w)
	w.healthy()
	w.complete()
}
