// Package solo provides the replicated state in a single process, without a cluster.
//
// # Purpose
//
// Tasks that work on the replicated log (outbox, relay, failover, reconcile, reaper, alert) need nothing else of a
// cluster. A [Log] has the same methods over one [fsm.State] in memory, so that the command line can run them once, and
// tests can run them without Raft. It is the only log that tests need: a test that wants to see a proposal, or to lose
// it, uses [Log.Intercept].
//
// # Invariants
//
//   - Commands pass through the encoding of log entries: a command that a replica could not read is refused here too.
//     (TestLog_CommandsPassThroughTheirEncoding)
//   - An operation is applied before Propose returns, and the watches of the tables that it changed wake after that.
//     (TestLog_WakesWhoWatches)
//   - Cluster time never runs backwards. (TestLog_TimeIsTheProcesssAndOnlyGoesForward)
//
// # Ownership
//
// A Log is a lock around a state. It has no goroutine and nothing to close; any goroutine may use it.
//
// # Time
//
// Cluster time follows the monotonic clock, and Advance moves it forward. In a log of [NewStill] only Advance does.
//
// # Failure
//
// A Log does not fail by itself. The state can refuse a command, or the caller's own Intercept can lose it.
//
// # Limits
//
// Those of the state.
//
// # Not here
//
// Leadership, terms, persistence, leases: a Log always leads, in term 1, and forgets everything with its process.
package solo
