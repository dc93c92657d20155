// Package history records the requests and answers of lock clients, and checks whether a correct lock table could have
// given all of these answers.
//
// # Purpose
//
// A [Recorder] records operations with the times of call and return. [Check] adds events without a call (expiries,
// timeouts, lapsed grants), and uses other answers to find unknown outcomes. Then it splits the history into
// independent parts, and Porcupine looks for an order of each part that the rules of docs/locks.md allow. The rules are
// implemented a second time here, as simply as possible: one table for exclusive, shared and permit locks, several
// names at once, reentrant owners and the queue.
//
// # What a history must satisfy
//
//	V1  Compatible holders only, and one holder of an exclusive lock.
//	V2  The queue is first come, first served; no request overtakes it, and no ticket is lost.
//	V3  A new grant has a higher token than every earlier one, of any name.
//	V4  A session is closed by its client, or ends at least one TTL after its last acknowledged keepalive was sent.
//	V5  A wait times out, and a grant lapses, not before its time.
//	V6  All names of an acquire or none; all grants of a release or none; no third client gets the lock in a hand-off.
//
// # Time
//
// Nanoseconds of one monotonic clock, that of the process that runs all clients. An event without a call is an
// operation that begins at its earliest possible time and never returns. An operation with an unknown outcome never
// returns either.
//
// # Pruning
//
// Each unknown outcome multiplies the number of possible orders. Later answers reduce it: a token or ticket in a grant,
// in a refusal that names the holder, or in a list proves that the acquire was applied before that answer, and with
// which result. A token without an acquire is a violation.
//
// # Ownership
//
// A Recorder may be used by many goroutines. All other types are plain values.
//
// # Limits
//
// The time of a check grows exponentially with overlapping operations, so a part should have some 100 operations at
// most. [Check] limits the time for each part, and an undecided part is a failure. Lock-delays, revocations and forced
// releases are not in the rules.
//
// # Not here
//
// Clients and faults (package chaos).
package history
