// Package chaos uses locks with many clients while nodes are killed, stopped and cut off from each other, and checks
// every answer.
//
// # Purpose
//
// [Run] starts three nodes with links between them. Several rounds run in parallel. In each, a few sessions compete for
// the locks of the round, over plain HTTP and through any node. A request without an answer is repeated under its
// idempotency key. Meanwhile faults follow one another, in an order that comes from the seed. Package history checks
// the history of each round as soon as it is over.
//
// # Invariants
//
//	C1  A run is valid only if each kind of fault happened and had its effect, each kind of round was played, enough
//	    requests were answered in a second, waits were granted, sessions expired, and some outcomes stayed unknown.
//	C2  In the same run, histories with one planted error are checked, and each must be refused.
//	C3  A client that does not learn the outcome of its request does nothing more, and its session expires.
//	C4  Each round has an access token. Its secret is replaced while locks are held and waited for, which must not refuse any request.
//	    At the end it is revoked under use, which takes effect on all nodes at one moment.
//
// # Ownership
//
// Run joins the rounds, and each round its clients and its keepalives. The goroutine of Run causes the faults, and owns
// the nodes.
//
// # Time
//
// The seed decides the faults and what clients try, but not which request arrives first. So wrong histories are saved
// completely.
//
// # Failure
//
// Every error is reported to the test and counted. Wrong histories are saved in [Options].Dir, as JSON and as a
// picture.
//
// # Not here
//
// The rules (package history), nodes and links (packages harness and links), fencing (the fencing tests).
package chaos
