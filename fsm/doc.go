// Package fsm is the replicated state of Quiesce: commands go in, results come out, and every replica that applies the
// same log ends in the same state.
//
// # Purpose
//
// Everything that must be decided once for the whole cluster is decided inside State.Apply, under one revision, one
// token counter and one cluster clock.
//
// # Structure
//
// State has three domains on one kernel:
//
//	kernel     tables, timers, counters, sessions, nodes, idempotency results, audit
//	locks      who holds a lock, and who waits
//	services   services, their instances and budgets, drains, rollouts, cleanups
//	cachesync  mappings, the outbox, reconciliations
//
// A command is applied to one of them and cannot touch the others. Six commands concern several domains and take the
// State. When a session ends, State.sessionEnded informs each domain in turn.
//
// The files old_*.go only serve the logs and backups of earlier releases. They are frozen, and a reader can skip them.
//
// # Invariants
//
// They are checked by State.check after every apply in the tests of this package.
//
//	I1  Two replicas that applied the same entries have the same Digest: batched, one by one, or through a snapshot
//	    at any point. (TestState_SameDigestHoweverTheLogIsApplied)
//	I2  Cluster time, revision and the token counter never fall. (TestState_SameDigestHoweverTheLogIsApplied)
//	I3  A command that changed nothing leaves the revision alone; one that changed something adds one.
//	    (TestState_RevisionCountsChanges)
//	I4  The holders of a lock are compatible, their sessions are alive, and the tokens of successive grants rise.
//	    (checkLock)
//	I5  No waiter could have its lock: an entry that frees a lock also grants it to the next. (checkLock)
//	I6  A command with a stored idempotency key returns the stored results. (testdata/idempotency.txt,
//	    TestJoined_ARetryGetsTheResultsOfTheFirstAttempt)
//	I7  A drain is granted only if the service's budget holds, except if it is marked over budget, or the rollout may
//	    stop all instances, or the instance is failing; and no drain waits for which there is room.
//	    (checkGrant, checkServices)
//	I8  A pending event's token is the newest given for its key, and no key has two. (checkOutbox)
//	I9  At most one rollout works on a service, it stops at its limit of failures, and the states of its targets are
//	    those of their instances. (checkRollouts)
//	I10 No cleanup runs while an instance of a service that declares an overlapping pattern lives. (checkCleanups)
//	I11 All text is valid UTF-8: what the state holds it can read back. (inspectRow, in every test)
//	I12 What was let in by rights that a token has no more changes nothing, and a session serves the token that opened it alone.
//	    (TestAccess_WhatWasLetInByFormerRightsDoesNothing, TestAccess_SessionsServeTheirOwnTokenAlone)
//
// # Ownership
//
// A State belongs to one goroutine at a time; replica guards it with one lock. Values in the tables are immutable: a
// change stores a new value, so that a Clone, which copies no rows, can be read while the original moves on.
//
// # Time
//
// There is no clock here. The entries carry cluster time, which never runs backwards. Deadlines fire at the first entry
// whose time has reached them, before that entry's own commands.
//
// # Failure
//
// A command is refused with a Code and changes nothing, or it is applied whole. After an unknown command kind, a
// damaged entry or a broken invariant, Decode and Restore return an error, and the caller must halt: guessing would
// make replicas differ.
//
// # Limits
//
// limits.go has every limit. A command that would exceed one is refused with a Code.
//
// # Not here
//
// Encoding of HTTP bodies (api, httpapi), leases that are renewed without the log (replica), and anything that reads
// MySQL or Redis.
package fsm
