// Package pacing keeps an HTTP client from multiplying its load on a server that has become slow. The SDK uses it for its
// connections, and a node for the requests that it forwards. Applications need not import it.
//
// # Purpose
//
// By itself, net/http dials for each request that finds no idle connection, and closes the connection of each request that is
// canceled. A slow server therefore gets a TLS handshake with nearly every request, which keeps the server slow.
//
// # Invariants
//
//	P1  Dials to an address overlap only while they succeed promptly and no response is late. A request that has found a
//	    connection meanwhile, or has ended, causes none.
//	P2  After a slow or failed dial, the next dial to that address waits for a random time that grows with each such dial.
//	P3  A request with [Options.KeepFor] keeps its connection although its caller stops waiting.
//	P4  A dial to one address never waits for another address. Behind a load balancer, a dial that reaches a frozen node can hold up the
//	    next dial until its request has timed out.
//
// # Ownership
//
// Dials run in goroutines of net/http, and each request with KeepFor has a goroutine. All of them are limited in time, and
// [Transport.Close] cancels them.
//
// # Not here
//
// Retries, and the choice of a node.
package pacing
