// Package rolling repeatedly restarts instances and nodes under load, and accounts for every request.
//
// # Purpose
//
// [Run] starts three nodes, three instances of examples/orders as processes, a balancer that polls their readiness, and
// clients that send POST requests over kept-alive connections, each of which leaves one row in a ledger. A round
// restarts all instances by a rollout, like a platform that restarts what has exited, and then all nodes, one by one by
// SIGTERM. In slow rounds each node restarts while an instance of another service is stopped by SIGTERM, during a
// request, an upload and a job that need 15 s more. [Lives] and [Overspent] check by the instances' histories whether
// the budget of a service was kept. Other tests use them, too.
//
// # Invariants
//
//	R1  A run is valid only if a server with a naive shutdown loses requests behind the same balancer.
//	R2  Every request is accounted for: answered, and then in the ledger once, or counted as failed.
//	R3  The budget is checked twice: by samples while it happens, and by the histories of all instances afterwards.
//
// # Ownership
//
// Run joins its clients, sampler and balancer. Processes belong to the test, whose cleanup ends them.
//
// # Time
//
// Histories are read from a follower between two entries, when its cluster time stands still: then the ages of all
// moments count from one moment. A round takes about ten seconds, a slow one a minute.
//
// # Failure
//
// Every error is reported to the test and counted in the report.
//
// # Not here
//
// The phases of a drain (the tests of package client), single faults (cluster_test), the cache (package demo).
package rolling
