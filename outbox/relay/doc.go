// Package relay moves the rows of outbox tables into the log as events. It also finds out the outcome of announced
// transactions whose application did not report it.
//
// # Purpose
//
// A [Task] runs on the leader. For each source with an account for the quiesce tables there are
//
//   - the mover, which reads the first committed rows of quiesce_outbox, logs their keys in one entry, and deletes
//     them,
//   - the prober, which reads the fences of overdue prepared events and logs the result, after which the events are
//     delivered in any case,
//   - the purger, which deletes fences that are not needed any more.
//
// # Invariants
//
//	R1 A row is deleted only after its events are in the log. After a crash or a lost answer it is relayed again.
//	   That is harmless, because an event has only a key, and its delivery reads the row.
//	   (TestRelay_CrashBetweenLogAndDeleteRelaysTwice, TestRelay_LostAnswerOfTheLogRelaysTwice)
//	R2 No row is skipped. A row gets its id at the INSERT and becomes visible at the COMMIT, so there is no cursor:
//	   each reading begins at the start of the table. (TestRelay_RowWithALowerIDThatCommitsLaterIsRelayed;
//	   TestGap_CursorLosesWhatCommitsLater is the control)
//	R3 Nothing is locked in MySQL while the log works. (TestRelay_ApplicationInsertsWhileTheLogIsBlocked;
//	   TestLock_LockingReaderHoldsUpTheApplication is the control)
//	R4 A token is issued after the row was read, and so after its transaction was committed: the delivery reads the
//	   committed values.
//	R5 Rows that cannot become events are moved to quiesce_refused with the reason, and do not delay others.
//	   (TestRelay_RowsThatCannotBeAcceptedAreSetAside) If a row cannot name its key because the table has changed,
//	   the whole mapping is reconciled. (TestRelay_RowThatCanNameNoKeyHasItsMappingReconciled)
//	   A row with an unknown name gives a gap to the caches that it probably means, unless they get its keys (misnamed.go).
//	R6 A verdict on a fence is given only when the transaction cannot commit any more, or has committed. If the
//	   transaction still holds its fence, it is checked again later. If it has not inserted the fence yet, that
//	   INSERT will fail. (TestProbe_OpenTransactionIsAskedAgainUntilItCommits,
//	   TestProbe_RollbackWithoutSubmitTakesTheFence)
//	R7 [Task.Drained] returns true only if a reading that began after the mark reached the end of the table, and all
//	   its rows are in the log. (TestDrained_SaysYesOnlyAfterWhatWasVisibleIsInTheLog)
//	R8 A reading that finds no table counts only after the caches that use the table have a gap. They are repaired when
//	   it returns (missing.go).
//
// # Ownership
//
// Run has three goroutines for each source, and one for each fence of a round of probes. It joins them all. Statistics
// and marks belong to the process and outlive a run. Two leaders may overlap for a moment: then rows are relayed twice,
// but refused only once, and only one of them takes a fence.
//
// # Time
//
// The next reading follows at once if the last one filled a batch, PollMin after its beginning if it found rows, and
// otherwise at increasing intervals up to PollMax.
// A nudge starts one at once. Except for full batches, readings take at most half of
// the time. Fences are due in cluster time; the ages of rows and fences are the server's.
//
// By default PollMin is 5 ms and PollMax 50 ms. The fence of a transaction that is still open is probed at intervals that
// double from 1 to 30 seconds. A fence row is deleted a minute after delivery. One that the leader inserted stays for
// transaction_max, the longest time that a transaction may be open. The largest value of all sources counts.
//
// A round probes eight fences, and takes two seconds if a transaction is open. Before each round, one query finds the committed
// transactions among up to 1,000 due fences. A transaction that was rolled back waits for its turn behind the open ones.
//
// # Failure
//
// If a source does not answer, a table is missing or the log refuses an entry, the relay backs off, logs that once, and
// shows the state failing. If the outbox is full or paused, the rows stay in MySQL.
// (TestRelay_FullOutboxLeavesRowsInMySQL, TestRelay_PausedReadsNothing) The rows of a mapping that is stuck do not
// stay: see package overflow. If this version cannot use a mapping, the relay
// of its source stops, and refuses none of its rows. If a fence was purged before a late probe, the probe takes it, and
// the events are delivered. (TestProbe_FencePurgedBeforeALateLookIsHarmless)
//
// # Limits
//
// In memory there is one batch of RowsMax rows, with keys of up to [mysql.OutboxKeyBytesMax] bytes, and the ids of rows
// that are logged but not deleted yet. A transaction of a million rows makes a thousand batches.
// (TestRelay_GiantTransactionGoesInBatches) Deleted rows that an open transaction may still see cannot be purged by
// MySQL, and each reading passes over them. So a transaction that is open for hours makes readings slow; the watch of
// long transactions shows it.
//
// # Not here
//
// The SQL (mysql), the meaning of keys (mapping, behind [Mapper]), delivery (outbox), submit and cancel (httpapi, fsm).
package relay
