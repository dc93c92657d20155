package partitions

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

var (
	commit = flag.String("programs", "", "take the nodes and the command line from this commit")
	inside options // set only inside the namespace
)

// total is the last line of the output.
var total struct {
	Cases        int      `json:"cases"`
	TwoHolders   int      `json:"two_holders"`
	Failed       int      `json:"failed"`
	LockGapMsMax int64    `json:"lock_gap_ms_max"`
	FailedCases  []string `json:"failed_cases,omitempty"`
}

func TestMain(m *testing.M) {
	flag.StringVar(&inside.node, "inside-node", "", "for the suite's own use")
	flag.StringVar(&inside.quiesce, "inside-quiesce", "", "for the suite's own use")
	flag.Parse()
	if tier.IsLong() && inside.node == "" && hasNamespaces() {
		os.Exit(runInNamespace())
	}
	os.Exit(long.Main(m, func(r long.Results) any {
		total.Cases = r.Cases()
		total.Failed = len(r.Failed)
		total.FailedCases = r.Failed
		return total
	}))
}

func hasNamespaces() bool {
	return exec.Command("unshare", "--net", "ip", "link", "set", "lo", "up").Run() == nil
}

// runInNamespace prepares everything that may need a download, and then runs the tests again without the machine's network.
func runInNamespace() (code int) {
	ctx, stop := harness.Interrupted()
	defer stop()
	err := harness.Run(ctx, "partitions", os.Stdout, func(t harness.T) {
		sources := ""
		if *commit != "" {
			sources = harness.Checkout(t, *commit)
		}
		programs := []string{"-inside-node", harness.Build(t, sources, "cmd/node"), "-inside-quiesce", harness.Build(t, sources, "cmd/quiesce")}
		servers := services.Own(t) // fetches the servers if the machine lacks them
		servers.StopMySQL()
		servers.StopRedis()
		self, err := os.Executable()
		must(t, err)
		tests := exec.CommandContext(ctx, "unshare", slices.Concat([]string{"--net", self}, programs, os.Args[1:])...)
		tests.Stdout = os.Stdout
		tests.Stderr = os.Stderr
		if err := tests.Run(); tests.ProcessState == nil {
			t.Fatalf("cannot start the tests in a network namespace: %v", err)
		}
		code = tests.ProcessState.ExitCode()
	})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	return code
}

// G3: when packets are lost without a word, no lock has two holders, and the cluster goes on where it can.
func TestLong_ClusterOutlastsDroppedPackets(t *testing.T) {
	tier.Long(t)
	if inside.node == "" {
		long.NotRun(t, "network namespaces, for which it must run as root on Linux, with iproute2 and util-linux")
	}
	for _, f := range slices.Concat(lockFaults, leaderFaults, serviceFaults) { // one at a time, because they share this process's network
		long.Case(t, f.name, f.run)
	}
}

func (f fault) run(t *testing.T) {
	w := &world{options: inside, t: t}
	defer func() {
		total.TwoHolders += w.twoHolders
		total.LockGapMsMax = max(total.LockGapMsMax, w.gap.Milliseconds())
		if w.gap > 0 {
			fmt.Printf("the gap was %d ms:\n", w.gap.Milliseconds())
		}
	}()
	f.play(w)
}
