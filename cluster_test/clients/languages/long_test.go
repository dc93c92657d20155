package languages

import (
	"fmt"
	"os"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestMain(m *testing.M) { os.Exit(checks.Main(m)) }

func TestLong_ExamplesNeverShareTheirLock(t *testing.T) {
	r := checks.Begin(t)
	w := newWorld(r)
	for _, p := range w.players {
		if p.example == "" {
			continue
		}
		r.Check(p.name+": MySQL refuses the write of a former holder", func(t harness.T) { w.runExample(t, p) })
	}
	w.startCompetitors()
	for _, p := range w.players {
		for _, f := range faults {
			r.Check(fmt.Sprintf("%s holds the lock, and %s", p.name, f.name), func(t harness.T) { w.disturb(t, p, f) })
		}
	}
	r.Check("no two programs worked at the same time", func(t harness.T) { w.judge(t, r.Figures) })
}
