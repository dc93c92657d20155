package checks

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// Run is one run of a program.
type Run struct {
	harness.T
	Figures map[string]int // of the last line; tested and failed count the checks
}

// Main runs f, prints the figures as one line of JSON, and exits with 1 if anything has failed.
func Main(name string, f func(*Run)) {
	ctx, stop := harness.Interrupted()
	figures := map[string]int{"tested": 0, "failed": 0}
	err := harness.Run(ctx, name, os.Stderr, func(t harness.T) { f(&Run{t, figures}) })
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		figures["failed"] = max(1, figures["failed"]) // also if no check was reached
	}
	if json.NewEncoder(os.Stdout).Encode(figures) != nil || err != nil {
		os.Exit(1)
	}
}

// Check runs one check with its cleanups, prints its result, and reports whether it held.
func (r *Run) Check(name string, f func(harness.T)) bool {
	began, verdict, completed := time.Now(), "held", false
	err := harness.Run(r.Context(), "check", os.Stderr, func(t harness.T) {
		f(t)
		completed = true // not after a Fatal of the whole run's T
	})
	r.Figures["tested"]++
	if err != nil || !completed {
		verdict = "FAILED"
		r.Figures["failed"]++
		r.Errorf("%s: %v", name, err)
	}
	r.Logf("%-6s %5.1f s  %s", verdict, time.Since(began).Seconds(), name)
	return err == nil && completed
}
