// Package long runs the suites of the long tier. A suite is a package whose tests are named TestLong_…, and whose scenarios
// are subtests. Its make target calls scripts/test.sh --long, which gives it a folder and ends all processes afterwards.
//
// # Invariants
//
//	L1  Each case prints one line when it ends, and the suite's last line is JSON.
//	L2  A case that lacks a tool or a privilege counts as not run. It is neither passed nor failed.
//	L3  The exit code is 0 only if at least one case has run, and all have passed. It is [ExitNotRun] if none has failed,
//	    but some could not run.
//
// # Ownership
//
// [Case] may be called from any goroutine. [SideBySide] joins its own.
//
// # Not here
//
// The order of the suites (package nightly), and nodes and servers (packages harness and services).
package long
