// Package overload lets a node put new clients last when it is short of processor time, and reports when it does so.
//
// # Purpose
//
// A TLS handshake costs as much as several requests. After a change of leader, all clients need a handshake at once, and a client
// that waits too long begins another one. A node that simply works them off never catches up. [Handshakes] gives them only the time
// that other work leaves, and [Monitor] tells the log, the status and the metrics.
//
// # Invariants
//
//	O1  Handshakes compute on at most half of the processors, and each first lets the other goroutines run.
//	O2  No handshake is computed for a client that has closed its connection while it waited.
//	O3  A crowd of clients of one kind delays a client of another kind, such as a health check, by one handshake.
//	O4  The queue is limited in length and in time.
//
// # Ownership
//
// The package has no lasting goroutine. All methods may be called concurrently.
//
// # Limits
//
// Up to 4,096 handshakes wait for up to 10 s. Once a queue is 250 ms behind, its newest handshake goes first. Clients with
// different TLS software have separate queues, so a health check or another node does not wait behind a crowd of
// applications.
//
// # Not here
//
// TLS itself (clusterkey), and the order of requests on established connections (httpapi).
package overload
