// Package tracking keeps copies of Redis keys in the memory of the process, and knows up to which time they are current.
//
// A [Store] has one connection with CLIENT TRACKING to each primary. It fetches keys over that very connection, so a value and its
// invalidation cannot overtake each other. Redis reports every changed key under the prefixes that this process has read. Readers share
// round trips, called rounds, which may overlap. Each round ends with a PING. When its reply has arrived, every change that Redis had
// acknowledged before the round has been applied to the copies.
//
// The oldest go-redis that the SDK accepts cannot receive invalidations on a connection that also reads. So the package speaks the few
// commands itself, with the dialer and the credentials of the application's client.
//
// # Ownership
//
// Each connection has one goroutine, which a read starts and the [Host] ends and joins. That goroutine sends. It joins the
// goroutine that receives, and those that compare servers.
//
// # Failure
//
// A connection ends when it breaks or hangs, when Redis is flushed, when a slot has moved, and when the application's client uses another
// server. All copies are then dropped, and [Store.Read] returns false until there is a new connection.
package tracking
