// Command nightly runs every suite of the project, and ends with a table and a line of JSON. make nightly starts it.
//
// A suite is a target of the Makefile. Package schedule runs the suites that mostly wait side by side, and resumes after a failure.
// Each suite writes its output to a file in .data/nightly.
//
// # Invariants
//
//	N1  A suite has passed if its exit code is 0, and was not run if that is 69. Otherwise it has failed.
//	N2  An interrupted suite gets SIGTERM, has time to end its servers, and has no result.
//	N3  The servers that plain runs of go test share are ended after the last suite, unless they were there before the first.
//
// # Not here
//
// The cases of a suite (package long), and the benchmarks.
package main
