package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const slowestShown = 10

// outcome is the result of a top-level test. A test that runs on several servers counts once.
type outcome struct {
	passed, failed bool
	isBuildStep    bool
	runBy          string // the command that runs a skipped test, if its tier is the reason
}

// summary counts the tests of a run.
type summary struct {
	outcomes map[testID]*outcome
	waited   map[testID]time.Duration // by a running test or subtest, for slots of the pool
	took     map[testID]time.Duration // by a top-level test or its slowest parallel subtest, without those waits
	parallel map[testID]bool
}

func newSummary() *summary {
	return &summary{outcomes: map[testID]*outcome{}, waited: map[testID]time.Duration{}, took: map[testID]time.Duration{}, parallel: map[testID]bool{}}
}

func (s *summary) add(e event) {
	if e.Test == "" {
		// A package can fail outside its tests, for example if it does not compile. That counts as one failure.
		if e.Action == "fail" && !s.hasFailure(e.Package) {
			s.outcomes[e.topLevel()] = &outcome{failed: true}
		}
		return
	}
	s.measure(e)
	id := e.topLevel()
	concernsOutcome := e.isResult() || e.Key == tier.RunByAttribute || e.Key == tier.BuildStepAttribute
	if e.Test != id.name || !concernsOutcome {
		return
	}
	result := cmp.Or(s.outcomes[id], &outcome{})
	result.passed = result.passed || e.Action == "pass"
	result.failed = result.failed || e.Action == "fail"
	result.isBuildStep = result.isBuildStep || e.Key == tier.BuildStepAttribute
	if e.Key == tier.RunByAttribute {
		result.runBy = e.Value
	}
	s.outcomes[id] = result
}

func (s *summary) hasFailure(pkg string) bool {
	for id, result := range s.outcomes {
		if id.pkg == pkg && result.failed {
			return true
		}
	}
	return false
}

// measure subtracts the waits for slots from the time that go test reports, which includes the serial subtests.
func (s *summary) measure(e event) {
	id := testID{e.Package, e.Test}
	switch {
	case e.Action == "pause":
		s.parallel[id] = true
	case e.Key == pool.WaitedAttribute:
		waited, _ := time.ParseDuration(e.Value)
		for ; id.name != "."; id.name = path.Dir(id.name) {
			s.waited[id] += waited
			if s.parallel[id] {
				break
			}
		}
	case e.isResult():
		took := time.Duration(e.Elapsed*float64(time.Second)) - s.waited[id]
		s.took[e.topLevel()] = max(s.took[e.topLevel()], took)
		delete(s.waited, id)
	}
}

func (s *summary) print(to io.Writer) {
	slowest := slices.SortedFunc(maps.Keys(s.took), func(a, b testID) int { return cmp.Compare(s.took[b], s.took[a]) })
	if len(slowest) > slowestShown {
		fmt.Fprintln(to, "== the slowest tests")
		for _, id := range slowest[:slowestShown] {
			fmt.Fprintf(to, "%5.0f s  %s in %s\n", s.took[id].Seconds(), id.name, path.Base(id.pkg))
		}
	}
	fmt.Fprintln(to, s.lastLine())
}

func (s *summary) lastLine() string {
	var passed, failed, skipped int
	runBy := map[string]int{}
	for _, result := range s.outcomes {
		switch {
		case result.failed:
			failed++
		case result.isBuildStep:
		case result.passed:
			passed++
		default:
			skipped++
			runBy[result.runBy]++
		}
	}
	line := fmt.Sprintf("%d passed, %d failed, %d skipped", passed, failed, skipped)
	var others []string
	for _, command := range slices.Backward(slices.Sorted(maps.Keys(runBy))) {
		if command == "" {
			others = append(others, fmt.Sprintf("-v shows what is missing for %d", runBy[command]))
		} else {
			others = append(others, fmt.Sprintf("%s runs %d", command, runBy[command]))
		}
	}
	if skipped > 0 {
		line += " (" + strings.Join(others, "; ") + ")"
	}
	return line
}
