// Command stages runs the tests of scripts/test.sh, also with --full, --extras and --stores, in stages that never overlap:
//
//	build     compiles and links every test binary and every program, and fetches the tools of other projects
//	compute   the tests that keep a CPU busy by themselves, or that call the compiler
//	packages  the other tests of packages, with the race detector
//	nodes     the tests with real nodes, as many at once as their weights allow
//
// The quick tier builds only the packages in which it runs a test, and then runs all of them in one stage.
//
// A node that gets no CPU time rightly meets its own timeouts, and its test then fails without a fault in the product. So nothing
// compiles beside a node, and package pool admits tests by the CPU time that they needed in an earlier run.
//
// The command finds the tests in the sources, and the rules in plan.go group them into jobs. A job is one run of a test binary
// on one pair of servers. The output is that of go test -json, with lines of text in between, for command report.
//
// # Failure
//
// If a test does not compile, none runs. After any other failure the run goes on, and the next run on the same sources repeats only the
// jobs that have not passed: see package schedule.
//
// # Not here
//
// scripts/test.sh starts the servers, and ends whatever a run leaves behind.
package main
