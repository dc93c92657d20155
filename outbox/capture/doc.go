// Package capture turns the changes in the binary logs of sources into events, for the mappings whose way is binlog.
//
// # Purpose
//
// A [Task] runs on the leader. For each source with a binlog account and such a mapping, it reads the log in sessions. A
// session begins at the logged position, and ends when a mapping changes, a table is replaced outside the log, or something
// fails. DDL in the log does not end it. After a change of a mapping, the next session takes over the snapshots for cascades.
//
// # Invariants
//
//	C1 Events, needs and the position are logged in one command, which names the position that it continues. So a deposed
//	   leader changes nothing, and a new one reads a half-logged transaction again.
//	   (TestCapture_LeaderThatEndsInsideALargeTransactionLosesNothing)
//	   The position passes a change without an event only after [Parts].Deliver has delivered it.
//	   (TestDirect_NextLeaderRepeatsWhatThePositionLacks)
//	C2 A change is delivered or logged only when it is visible, so its delivery reads the new row.
//	   (TestVisible_CommitThatIsHeldBackIsAwaited)
//	C3 A change that names no keys, or that was missed, makes its mappings need reconciliation. A row that cannot have a key
//	   is only reported, and its former key is delivered. (TestKeys_RowThatCannotHaveOneIsOnlyReported)
//	C4 A comparison vouches for a mapping only if it began after capture did. An earlier one makes the mapping need another.
//	   (TestBegin_ComparisonBeforeCaptureDoesNotCount)
//	C5 [Task.Drained] returns true only if the log has been read, and delivered or logged, up to a head that was taken after
//	   the mark, for all mappings that existed at the mark. [Task.ReadAsOf] says the same of a time and one mapping.
//	C6 An idle source causes no entry in the log, and no commit in MySQL. (TestCapture_IdleSourceCausesNoWrites)
//	C7 The state lists a shard before any of its changes is delivered or logged. (TestShards_ComeAndGoWithoutACommand)
//	C8 The position passes the change of a parent only with its children, or with a fan-out that goes on under the next leader.
//	   (TestParents_ManyChildrenHoldNothingBackAndOutlastTheLeader)
//	C9 The images of a batch are offered with a time at which the log ended within that batch, or before it.
//	   (TestImages_AreNoOlderThanTheirTime, TestImages_RowThatChangesAllTheTimeFindsItsWayBack)
//	C10 Neither the position nor a mark passes a removal without an event before its row is logged for the repeats.
//	   (TestRemoved_RowsAreLoggedForTheirRepeatsBeforeAMarkIsAnswered)
//
// # Ownership
//
// Run has one goroutine for each source. A session adds one that reads the log, two that ask where it ends, and one
// for fan-outs, and joins them. Statistics and marks belong to the process and outlive a run.
//
// # Time
//
// A batch is logged as soon as the one before is, but at most once in BatchEvery unless it is full. A position without
// changes is logged after PositionEvery, or at once if it ends a transaction whose changes are logged or may have
// cascaded, if it follows DDL on any table, or if it is in a new file. After changes that were delivered without events, it is
// logged within about a second, and at the end of the session.
// The head is asked for after a mark, and otherwise about each second. [Task.Hurry] asks only for its offset, and batches up to there do not wait.
//
// The leader stores its position at once after a statement that creates, alters, truncates or drops a table, so that a cache
// which is added right after a migration needs no repair. Each such statement, in any database of the server, can therefore
// cost one entry of the Raft log.
//
// Changes of shards that the binary log does not show are found by listing the tables, which may take a thirtieth of one
// session's time. That is every second for a few dozen shards, and less often for thousands.
//
// # When changes become events
//
// Changes become events if their delivery fails, is slow or is paused, or if their keys need guards. If a source has several
// caches, they also become events when the reader has been behind for a second, so that a bulk change of one table does not
// hold up the others. After 50,000 events, the rest of a bulk change waits in the binary log for as long as deliveries go
// on, and so do the changes that follow it.
//
// The children of a changed parent are delivered in pages of 1,000, so that other changes do not wait for them. Waits and
// barriers do wait for all pages. Parents with few children share a lookup. While the state has no room for further parents, the
// rest of their bulk change waits in the binary log.
//
// # Failure
//
// While the outbox is full, the session waits and so does the server, until a mapping counts as stuck (package overflow).
// After other failures a new session begins, after
// increasing pauses. If the log does not continue the position, capture begins at its head, and all mappings of the source
// need reconciliation.
//
// # Limits
//
// In memory are two batches of fsm.EventsBatchMax keys. See fsm.HeldMax for XA transactions.
//
// # Not here
//
// The protocol and the SQL (internal/backend/binlog), delivery (outbox), and starting and pacing the reconciliations that mappings
// need (package health).
package capture
