package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 64

	// demoTimeout ends a run that hangs although its steps have limits. It includes the time to compile everything,
	// which the first run on a machine needs.
	demoTimeout = 20 * time.Minute
)

func main() {
	ctx, stop := harness.Interrupted()
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.SetOutput(stderr)
	asJSON := flags.Bool("json", false, "one JSON object on stdout instead of a table")
	if err := flags.Parse(args); err != nil || flags.NArg() > 0 {
		fmt.Fprintln(stderr, "demo: it takes -json and no arguments")
		return exitUsage
	}
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	r := newReport(stderr)
	if err := harness.Run(ctx, "demo", stderr, func(t harness.T) { play(t, r, false) }); err != nil {
		r.check(r.phase, false, "%v", err)
	}
	if err := r.print(stdout, *asJSON); err != nil {
		fmt.Fprintf(stderr, "demo: %v\n", err)
		return exitFailed
	}
	if !r.ok() {
		return exitFailed
	}
	return exitOK
}
