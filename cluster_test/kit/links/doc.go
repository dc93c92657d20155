// Package links is the network between the nodes of a test. Each direction between two nodes can be stalled separately.
//
// # Purpose
//
// Nodes reach each other at addresses of this package, which forwards their connections. The first bytes identify the
// sender: a connection between nodes begins with a handshake that names it, and a forwarded HTTP request names the node
// that forwards it. A link from one node to another carries all bytes in that direction: requests, and answers to the
// other's requests. Stalling one link is a one-way partition, stalling both a two-way one.
//
// # Invariants
//
//	K1  While a link is stalled nothing that its sender wrote afterwards arrives: no byte, no end, no reset of a
//	    connection.
//	K2  Held bytes arrive after healing, in order, or the connection has ended.
//	K3  Other links are not affected.
//
// # Ownership
//
// Links owns its listeners, connections and their goroutines; Close ends and joins them.
//
// # Failure
//
// A connection whose first bytes name no node is never stalled. If one side closes a connection, the other side is
// closed too.
//
// # Limits
//
// One chunk of 32 KiB is held for each direction of a connection; the rest stays at the sender and in the buffers of
// the system. 1,024 connections. A byte that was on its way when the stall began may still arrive, as in any network. A
// connection can still be opened over a stalled link, but its handshake gets no answer.
//
// # Not here
//
// Delays, reordering and corruption: TCP hides them, and checksums protect the stores and the entries. TLS: the caller
// of Forward adds it with the cluster key.
package links
