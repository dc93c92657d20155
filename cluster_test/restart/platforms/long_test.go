package platforms

import (
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// total is the last line of the output.
var total struct {
	Cases          int `json:"cases"`
	CasesFailed    int `json:"cases_failed"`
	Requests       int `json:"requests"`
	RequestsFailed int `json:"requests_failed"`
}

func TestMain(m *testing.M) {
	os.Exit(long.Main(m, func(r long.Results) any {
		total.Cases = r.Cases()
		total.CasesFailed = len(r.Failed)
		return total
	}))
}

// G7: with the recipes of the manual, no request fails while instances and nodes are restarted.
func TestLong_RecipesFailNoRequest(t *testing.T) {
	tier.Long(t)
	w := newWorld(t)
	for _, c := range cases {
		long.Case(t, c.name, func(t *testing.T) { c.underLoad(t, w) })
	}
}

func (c trial) underLoad(t *testing.T, w *world) {
	l := startLoad(w.front)
	defer func() { // also after Fatal
		l.stop()
		if !c.bad {
			total.Requests += l.sent
			total.RequestsFailed += l.failed
		}
		if l.sent == 0 || (l.failed > 0) != c.bad {
			t.Errorf("%d of %d requests failed; the first error: %v", l.failed, l.sent, l.first)
		}
	}()
	c.play(w)
}
