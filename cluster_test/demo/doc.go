// Demo shows Quiesce's main features from end to end, and checks the results: scripts/cluster.sh demo builds and runs
// it.
//
// # Purpose
//
// Three instances of examples/orders serve a steady load while the demo stops the instances one after another, the
// leader with SIGTERM and later with SIGKILL, Redis, and MySQL. Then it plants wrong values in Redis, which Quiesce
// must find and repair. At the end the demo compares table, cache, ledger and nodes by itself, without the packages
// that keep them equal. All the while, plain SQL changes a second table, whose cache follows the binary log.
//
// # Invariants
//
//   - A check compares two values from different sources, and fails if they differ. A value without a counterpart is
//     reported as a figure.
//   - A request is sent again only with the same request id. A request counts as failed if no attempt succeeded.
//   - Only the report goes to stdout. The exit code is 0 if and only if every check passed and every phase ran to its
//     end.
//
// # Ownership
//
// Nodes, servers and instances of orders belong to the run, as those of a test do: package harness ends them, also
// after a signal. It also ends the workers of load and direct, and the pollers of the balancer.
//
// # Time
//
// Gaps and lags are measured on the local monotonic clock. Every wait polls for a condition and has a limit that suits
// a busy machine.
//
// # Failure
//
// The first phase that fails ends the run: the report has its error, and the ends of all logs go to stderr.
//
// # Limits
//
// Rates, workers and waits are constants at the top of the file that uses them.
//
// # Not here
//
// Faults at chosen moments and histories of many runs: the tests of cluster_test.
package main
