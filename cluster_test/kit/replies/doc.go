// Package replies makes one reply of a server fail, for tests which prove that an error is never treated as an answer. It
// can also make all answers late.
//
// # Purpose
//
// A [Proxy] forwards the replies of a Redis or MySQL server. It counts them over all connections, beginning with the
// handshake. One of them, chosen by its number, is replaced by an error, cut in the middle, or withheld. All others
// pass unchanged.
//
// A reply of Redis is the answer to one command. A reply of MySQL is one packet, so that an answer can also end between
// two of its rows.
//
// # Ownership
//
// New starts goroutines that end with the test.
//
// # Not here
//
// Stalled and broken networks between nodes: package links.
package replies
