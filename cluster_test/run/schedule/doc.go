// Package schedule runs jobs side by side, for as long as the CPUs that they keep busy add up to no more than the machine has.
// It records their results, so that a run can resume after a failure. make nightly and scripts/test.sh --full use it.
//
// # Invariants
//
//	S1  A result is recorded as soon as its job has ended, together with the commit and any uncommitted changes. The next
//	    run on the same sources skips the jobs that have passed, unless all had.
//	S2  An interrupted job has no result.
//
// # Ownership
//
// [Record.Run] joins the goroutines of its jobs.
package schedule
