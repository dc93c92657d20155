package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
)

const (
	exitFailed = 1
	exitUsage  = 64

	caseTimeout = 4 * time.Minute
)

func main() {
	ctx, stop := harness.Interrupted()
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

type options struct {
	only, programs string
	node, quiesce  string // paths of the programs; set only inside the namespace
}

// fault is one case.
type fault struct {
	name string
	play func(*world)
}

// report is the last line of the output.
type report struct {
	Cases        int      `json:"cases"`
	TwoHolders   int      `json:"two_holders"`
	Failed       int      `json:"failed"`
	LockGapMsMax int64    `json:"lock_gap_ms_max"`
	FailedCases  []string `json:"failed_cases,omitempty"`
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var o options
	flags := flag.NewFlagSet("partitions", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&o.only, "only", "", "run the cases whose name has this text")
	flags.StringVar(&o.programs, "programs", "", "take the nodes and the command line from this commit")
	flags.StringVar(&o.node, "inside-node", "", "for the program's own use")
	flags.StringVar(&o.quiesce, "inside-quiesce", "", "for the program's own use")
	if err := flags.Parse(args); err != nil || flags.NArg() > 0 {
		return exitUsage
	}
	if o.node == "" {
		return runInNamespace(ctx, o, stdout, stderr)
	}
	var total report
	for _, f := range slices.Concat(lockFaults, leaderFaults, serviceFaults) {
		if ctx.Err() == nil && strings.Contains(f.name, o.only) {
			total.add(ctx, f, o, stderr)
		}
	}
	if err := json.NewEncoder(stdout).Encode(total); err != nil || total.Failed > 0 || total.Cases == 0 {
		return exitFailed
	}
	return 0
}

// runInNamespace prepares everything that may need a download, and then runs this program again without the machine's
// network.
func runInNamespace(ctx context.Context, o options, stdout, stderr io.Writer) int {
	if out, err := exec.CommandContext(ctx, "unshare", "--net", "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		fmt.Fprintf(stderr, "This test needs network namespaces: run it as root on Linux, with iproute2 and util-linux (%v %s).\n", err, out)
		return exitUsage
	}
	code := exitFailed
	err := harness.Run(ctx, "partitions", stderr, func(t harness.T) {
		sources := ""
		if o.programs != "" {
			sources = harness.Checkout(t, o.programs)
		}
		node, quiesce := harness.Build(t, sources, "cmd/node"), harness.Build(t, sources, "cmd/quiesce")
		servers := services.Own(t) // fetches the servers if the machine lacks them
		servers.StopMySQL()
		servers.StopRedis()
		self, err := os.Executable()
		must(t, err)
		inside := exec.CommandContext(ctx, "unshare", "--net", self, "-only", o.only, "-inside-node", node, "-inside-quiesce", quiesce)
		inside.Stdout, inside.Stderr = stdout, stderr
		inside.Cancel = func() error { return inside.Process.Signal(os.Interrupt) } // so that it cleans up
		if err := inside.Run(); inside.ProcessState == nil {
			t.Fatal(err)
		}
		code = inside.ProcessState.ExitCode()
	})
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	return code
}

func (r *report) add(ctx context.Context, f fault, o options, log io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, caseTimeout)
	defer cancel()
	w, began := &world{options: o}, time.Now()
	err := harness.Run(ctx, "partitions", log, func(t harness.T) {
		w.t = t
		f.play(w)
	})
	r.Cases++
	r.TwoHolders += w.twoHolders
	r.LockGapMsMax = max(r.LockGapMsMax, w.gap.Milliseconds())
	verdict, gap := "passed", ""
	if err != nil {
		verdict = "FAILED"
		r.Failed++
		r.FailedCases = append(r.FailedCases, f.name)
		fmt.Fprintln(log, err)
	}
	if w.gap > 0 {
		gap = fmt.Sprintf(" (gap %d ms)", w.gap.Milliseconds())
	}
	fmt.Fprintf(log, "%-7s %5.1f s  %s%s\n", verdict, time.Since(began).Seconds(), f.name, gap)
}

func must(t harness.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
