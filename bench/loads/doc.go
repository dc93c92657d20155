// Package loads has locks of three kinds behind one interface, and the loads that are measured.
//
// # Purpose
//
// Each kind of lock is used as its own documentation says: Quiesce through its client, etcd through concurrency.Mutex,
// Redis through SET NX PX and a script that deletes only the owner's lock. Wire is Quiesce without its client library:
// one HTTP request for each operation, straight to the leader. Socket is Quiesce through the local socket of an agent.
//
// # Invariants
//
//   - A lock that was not granted is an error, never a cycle.
//   - Two workers never hold a name at the same time; the contended loads check that.
//   - Every mutating request of Wire carries a counted idempotency key with the lowest number whose answer was not
//     seen: the client library does the same, and it costs the server time.
//
// # Ownership
//
// Locks own their connections and sessions; Close ends them.
//
// # Limits
//
// Sessions are opened and closed at most 32 at a time.
//
// # Not here
//
// Duration and order of the measurements: package load and the command.
package loads
