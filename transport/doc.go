// Package transport carries bytes between nodes: raft's streams and small node-to-node calls, over one TCP port.
//
// # Purpose
//
// Each connection starts with a handshake that names the cluster, the sender with its incarnation, the intended
// receiver and what the connection is for. A raft stream is accepted only by the node it was meant for, in the same
// cluster. The sender's incarnation is not compared: a lagging follower would refuse a node that was removed and
// admitted again. Raft itself trusts any answer at an address. Because of the handshake nodes can move: Member.Locate
// returns a node's present address.
//
// # Invariants
//
//   - A node whose Member.MayVote is false gives no vote, and one whose MayStand is false asks for none.
//   - No request raises the term by more than termStepMax at a time.
//   - A heartbeat that changes raft's term or role goes through raft's main loop.
//     (TestPropose_FormerLeaderAddsNothingToALaterTerm in replica)
//   - Raft sees a follower's acknowledgement of an entry only after Member.AwaitDurable has returned nil for it.
//     (TestPower_ in replica)
//   - No request announces a commit beyond the entries that it verifies.
//   - No raft byte is read from, or written to, a connection whose handshake was not accepted.
//   - A call is written at most once. ErrNotSent means that no handler ran.
//   - Before the handshake ends, no length that a peer announces makes a node allocate more than handshakeBytesMax and
//     CallBytesMax.
//
// # Ownership
//
// Listen starts the accept loop, the vote filter and the janitor of idle connections; each connection has one
// goroutine. Close joins all of them. Raft's own transport runs inside and is ended by raft's Shutdown or by Close.
// Close raft first.
//
// # Time
//
// Wall-clock deadlines on I/O only: handshake 3 s, one raft exchange 3 s, a call 10 s unless its context says
// otherwise. A snapshot may take one exchange per 256 KiB, and a minute more while its receiver answers heartbeats.
// No deadline here affects the replicated state.
//
// # Failure
//
// A refused handshake is a *RefusedError with a Reason, logged on both sides. A port that is taken is an error of
// Listen. Errors of Accept are logged and retried.
//
// # Limits
//
// 256 incoming connections, beyond which the least useful one is closed; 64 handlers, 256 own calls in flight, 4 idle
// connections per peer; call bodies 1 MiB. After the handshake the size of a raft peer's messages is not limited.
//
// # Not here
//
// Who may join, what the call kinds mean, addresses of nodes (replica). TLS: Config.Dial and Config.Accept are where
// it goes.
package transport
