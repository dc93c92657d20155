// Package harness runs clusters of real quiesce-node processes, for tests, the demo and the benchmarks. It can stop,
// kill and pause them.
//
// # Purpose
//
// A test calls [Start] and gets a cluster of nodes that are ready. It can signal, kill, pause, wipe and start nodes,
// send them HTTP requests, and read their logs. The nodes have a cluster key, and requests carry a token, unless the
// test asks for an open cluster: see Options.Open.
//
// [Cluster.Shell] runs the command line as an operator would, and [Result] checks what it has printed.
//
// [Until] and [Eventually] wait for something. A test that starts a process first waits for a slot of package pool.
//
// A program that is not a test calls [Run], which passes a [T] to it.
//
// # Invariants
//
//	H1  No process outlives its test: it is killed in the cleanup, or by the kernel if the test binary ends first
//	    (Linux).
//	H2  Every wait has a limit, and its error says what was missing.
//	H3  A report of the race detector in a node fails the test. Chaos runs and rolling restarts use it: see
//	    Options.Race.
//	H4  A request of a [Caller] is repeated only under the idempotency key of its first attempt.
//	H5  A panic in any process, and an answer of a node with the code internal, fail the test that started the process.
//
// # Ownership
//
// Each running process has one goroutine that waits for it; the cleanup of Start joins it. Methods of Node and Cluster
// end the test when they fail, so call them from its own goroutine. Those that return an error may be called from any.
//
// # Failure
//
// When a test fails, the last lines of each node's log are printed.
//
// # Limits
//
// Addresses are below the range from which systems take the ports of outgoing connections, so that a node finds its
// port free when it starts again.
//
// # Not here
//
// MySQL and Redis (package services), the comparison of a table with Redis (package oracle), and the tests themselves.
package harness
