// Package traffic has a minimal load balancer and a client for tests of applications, and counts the outcomes of
// requests.
//
// # Purpose
//
// A [Balancer] selects backends that are ready. [Exchange] sends one request over kept-alive connections, [Classify]
// returns its outcome, and a [Tally] counts.
//
// # Invariants
//
//	T1  The sender sees every broken connection: neither the balancer nor net/http repeats a request silently.
//	T2  An answer is never taken for a broken connection, nor the other way round.
//
// # Ownership
//
// The balancer owns one poller for each backend and joins them in Close.
//
// # Not here
//
// The requests, their repetition, and the expected results.
package traffic
