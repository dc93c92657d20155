package long

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	exitFailed = 1
	// ExitNotRun means that a tool or a privilege is missing, as it does in the scripts. The last line that is not JSON names it.
	ExitNotRun = 69
)

var only = flag.String("only", "", "run the cases whose name has this text, or one of several that are separated by |")

// Results has the cases that have ended.
type Results struct {
	Passed  int
	Failed  []string // their names
	Missing []string // what the cases that were not run would need
	Broken  bool     // a test has failed, perhaps outside its cases
}

// Cases returns the number of cases that have run.
func (r Results) Cases() int { return r.Passed + len(r.Failed) }

var (
	mu      sync.Mutex // guards results, and the figures of the suite
	results Results
)

// Main runs the tests of a package that has a suite. Call it from TestMain. In the long tier it prints the value of lastLine.
func Main(m *testing.M, lastLine func(Results) any) int {
	harness.LetChildrenReceiveSignals()
	results.Broken = harness.Main(m) != 0
	if tier.IsLong() {
		return finish(results, lastLine(results))
	}
	if results.Broken {
		return exitFailed
	}
	return 0
}

func finish(r Results, lastLine any) (code int) {
	switch {
	case r.Broken:
		code = exitFailed
	case len(r.Missing) > 0:
		fmt.Println("Not everything was run. It needs " + strings.Join(r.Missing, ", and ") + ".")
		code = ExitNotRun
	case r.Cases() == 0:
		fmt.Printf("No case was run, because none has %q in its name.\n", *only)
		code = exitFailed
	}
	if err := json.NewEncoder(os.Stdout).Encode(lastLine); err != nil {
		return exitFailed
	}
	return code
}

// Wanted reports whether the option -only selects a case.
func Wanted(name string) bool {
	return slices.ContainsFunc(strings.Split(*only, "|"), func(text string) bool { return strings.Contains(name, text) })
}

// Case runs a scenario as a subtest, unless -only leaves it out. It reports whether the case has not failed.
func Case(t *testing.T, name string, play func(*testing.T)) bool {
	t.Helper()
	if !Wanted(name) {
		return true
	}
	return t.Run(name, func(t *testing.T) {
		began := time.Now()
		returned := false
		t.Cleanup(func() { record(t, name, returned, time.Since(began)) }) // after the other cleanups, which may fail too
		play(t)
		returned = true
	})
}

// record counts a case. One that has not returned may have been ended through the T of the whole suite.
func record(t *testing.T, name string, returned bool, took time.Duration) {
	mu.Lock()
	defer mu.Unlock()
	verdict := "FAILED"
	switch {
	case t.Skipped():
		verdict = "not run"
	case returned && !t.Failed():
		verdict = "passed"
		results.Passed++
	default:
		results.Failed = append(results.Failed, name)
	}
	fmt.Printf("%-7s %5.1f s  %s\n", verdict, took.Seconds(), name)
}

// NotRun ends a test or a case that needs something which this machine lacks, such as "root".
func NotRun(t *testing.T, needs string) {
	t.Helper()
	Count(func() {
		if !slices.Contains(results.Missing, needs) {
			results.Missing = append(results.Missing, needs)
		}
	})
	t.Skip("it needs " + needs)
}

// Count runs f under a mutex, so that cases which run side by side can add to the figures of the last line.
func Count(f func()) {
	mu.Lock()
	defer mu.Unlock()
	f()
}

// SideBySide calls f for each item in order, for at most limit at once, and returns when all have ended. Unlike parallel
// subtests, its cases may end the whole test, as the methods of shared servers do when they fail.
func SideBySide[T any](limit int, items []T, f func(T)) {
	var running sync.WaitGroup
	places := make(chan struct{}, limit)
	for _, item := range items {
		places <- struct{}{}
		running.Go(func() {
			defer func() { <-places }()
			f(item)
		})
	}
	running.Wait()
}
