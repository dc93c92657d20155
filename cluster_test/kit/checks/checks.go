package checks

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// Run is the test of a suite whose checks follow one another in the same surroundings.
type Run struct {
	*testing.T
	Figures map[string]int // of the last line; tested and failed count the checks
}

var figures = map[string]int{}

// Main is [long.Main] for such a suite.
func Main(m *testing.M) int {
	return long.Main(m, func(r long.Results) any {
		figures["tested"] = r.Cases()
		figures["failed"] = len(r.Failed)
		if r.Broken { // also if no check was reached
			figures["failed"] = max(1, len(r.Failed))
		}
		return figures
	})
}

// Begin skips the test outside the long tier.
func Begin(t *testing.T) *Run {
	tier.Long(t)
	return &Run{T: t, Figures: figures}
}

// Check runs one check as a subtest, and reports whether it held.
func (r *Run) Check(name string, f func(harness.T)) bool {
	r.Helper()
	return long.Case(r.T, name, func(t *testing.T) { f(t) })
}
