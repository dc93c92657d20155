// Package trunk carries many calls at a time over one connection. A follower passes the keepalives of its instances to
// the leader by it.
//
// With HTTP/1.1, each waiting keepalive needs a connection. A leader that is slow for a moment, or new, then gets
// thousands of TLS handshakes when it can least afford them. A trunk needs one, and writes the calls that have
// gathered in one piece, so a call costs less the busier the nodes are.
//
// # Format
//
// A frame is the number of a call (8 bytes), a length (4 bytes), and that many bytes. An empty frame from the client
// cancels its call. Number 0 is a ping, which the server returns.
//
// # Ownership
//
// [Client.Run] and [Serve] own their connection and their goroutines, and return when all have ended.
//
// # Failure
//
// Any error, and a ping without an answer, ends the connection and all calls on it. Their outcome is unknown.
//
// # Limits
//
// See the constants in frame.go. Whoever hands over a connection has authenticated it.
package trunk
