package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func main() {
	command.Program[options]{Name: "bench", Parse: parse, Measure: measure, Server: system.EtcdCommand, Serve: system.RunEtcdMember}.Main()
}

// measure runs all and prints the result: the table for people first, the figures for programs on the last line.
func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	needsDelay := len(o.slowParts()) > 0
	if _, err := exec.LookPath("strace"); needsDelay && err != nil {
		return fmt.Errorf("a slow disk needs strace; install it, or pass -sync-delay 0: %w", err)
	}

	b := &bench{options: o, progress: stderr, results: newResults()}
	if o.JSON {
		b.progress = io.Discard
	}
	place := figure.PlaceOf(os.TempDir())
	err := harness.Run(ctx, "bench", b.progress, func(t harness.T) {
		b.start(t)
		if err := b.all(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
	if err != nil {
		return err
	}

	r := report{results: b.results, place: place, options: o}
	if needsDelay {
		b.say("once more, with %s for each sync", o.syncDelay)
		if r.slowTables, r.slowFigures, err = measureSlowDisk(ctx, o, stderr); err != nil {
			return err
		}
	}
	return r.print(stdout)
}
