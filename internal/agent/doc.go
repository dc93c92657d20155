// Package agent serves locks, elections and drain notices on a Unix socket, for programs in any language. docs/socket.md
// describes the protocol, which must stay compatible.
//
// # Purpose
//
// The SDK does the hard parts of being a client: keepalives, failover, idempotency and TLS. A program connects, writes one
// request, and has what it asked for until it closes the connection.
//
// # Invariants
//
//	A1  A time in an answer is the program's own time from its ping, plus what was left of the lease when the agent had read
//	    that ping. Delays of either process or of the line can therefore only make it too early.
//	    (TestFailure_ProgramReadsALineLate)
//	A2  The agent releases a lock only after the program has closed the connection, or after the last time that it was told.
//	    It provokes no such close: the end of file follows the release, and a close after a signal does not count.
//	    (TestHold_LockOutlastsTheLastPromise, TestFailure_AgentIsStopped, TestFailure_AgentEndsTheProcessThatConnected)
//	A3  No write waits for a program, and no connection waits for another. (TestInput_ClientThatNeverReadsGetsAnError)
//	A4  The socket accepts no connection before it has its permissions, and it replaces nothing but a dead socket.
//	    (TestListen_RefusesAPathThatIsInUse)
//
// # Ownership
//
// A Server owns its listener, one session for all locks, and two goroutines for each connection: one reads, the other
// decides and writes. Close joins them all. The caller owns the client.
//
// # Failure
//
// The agent stores nothing. If it is killed, its session expires after every time that it has told a program. If the
// session ends, its locks are lost, and the next request opens another one. A request that waits queues up again after the
// end of the session and after an outage, until its time is over.
//
// # Limits
//
// A line has at most 4,096 bytes, and Config.ConnectionsMax bounds the connections. Only on Linux can the agent watch and
// signal the process behind a connection.
//
// If a forked child keeps the connection after the process that connected has exited, an agent on Linux releases the lock at
// the last UNTIL. The agent leaves an empty file PATH.lock beside the socket, which keeps a second agent from taking the
// same path.
//
// After a signal of on_lost=kill, the lock stays taken until the last UNTIL, because the process that connected may be only
// a helper such as socat. Under quiesce run, a drain that began with SIGTERM waits for drain connections until the phase
// reject ends, and for at most half of --drain-timeout.
//
// # Not here
//
// Flags, signals, and the registration of an instance: see cmd/quiesce.
package agent
