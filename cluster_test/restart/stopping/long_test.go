package stopping

import (
	"flag"
	"io"
	"os"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var commit = flag.String("programs", "", "the commit whose programs are stopped, instead of the present sources")

const casesAtOnce = 12 // most of the time they wait

// report is the last line of the output.
type report struct {
	Cases   int      `json:"cases"`
	Held    int      `json:"held"`
	Failed  int      `json:"failed"`
	Names   []string `json:"names,omitempty"` // names of the failed cases
	Seconds float64  `json:"seconds"`
}

func TestMain(m *testing.M) {
	began := time.Now()
	os.Exit(long.Main(m, func(r long.Results) any {
		seconds := time.Since(began).Round(time.Millisecond).Seconds()
		return report{Cases: r.Cases(), Held: r.Passed, Failed: len(r.Failed), Names: r.Failed, Seconds: seconds}
	}))
}

// G7: programs stop in order, however they are stopped.
func TestLong_ProgramsStopInOrder(t *testing.T) {
	tier.Long(t)
	sources := checkout(t, *commit)
	for _, folder := range []string{"cmd/node", "cmd/quiesce", shop, worker} { // before the cases, which measure time
		_ = harness.Run(t.Context(), "build", io.Discard, func(t harness.T) { build(t, sources, folder) }) // the cases report errors
	}
	long.SideBySide(casesAtOnce, cases, func(c stop) {
		long.Case(t, c.name, func(t *testing.T) { c.play(&world{t: t, sources: sources}) })
	})
}
