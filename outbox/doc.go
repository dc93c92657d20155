// Package outbox delivers events: for each row whose cache keys may be stale, it reads the row from the primary and
// writes its value to Redis, or removes its keys.
//
// # Purpose
//
// A [Task] runs on the leader. It takes due events from the replicated state in batches of one mapping, and for each
// batch
//
//	notes the events' tokens → begins on Redis → reads the rows → renders → applies on the same connection → settles, in one log entry.
//
// Failed events are tried again later, or become dead letters. [Task.DeliverNow] takes rows through the same steps without
// events, and logs nothing. [Task.DeliverRead] also saves the read, for a backfill that has just read the rows, and
// so does [Task.DeliverImages], for rows from the binary log.
//
// # Invariants
//
//   - The order is fixed: token, begin, row. A token is issued after its commit is visible, so a value that is written
//     under a token is at least as new as that commit. In any other order the cache could keep an old value for ever.
//   - A row is in one batch at a time. Where only the leader writes a mapping's keys, that and the epoch in Redis keep the
//     order. Otherwise the guards do, and so they do while a batch of a former rule runs.
//     (TestOrder_BatchOfARemovedMappingDoesNotOverwriteItsSuccessor)
//   - A row without an event is written only in an epoch; [Task.RemoveNow] needs none. It is remembered like a settlement, or returned to the caller.
//     (TestDeliverNow_WritesAndRemovesWithoutEventsAndGuards, TestDeliverNow_LeavesRowsToTheLog)
//   - A Redis Cluster gets a value only after the node has proved that it still leads. It gets one without a guard only when no stray write
//     can arrive any more. (TestTimedEpoch_BeginsWhenNoStrayWriteCanArrive, TestTimedEpoch_FormerLeaderWritesNothing)
//   - A row that was read before its batch began is written only if no delivery of it has ended since, and the epoch is still the
//     same. Otherwise it is read again. (TestDeliverRead_WritesWhatWasReadUnlessSomethingNewerMayBeCached)
//   - The same holds for an image, except that earlier images do not count. (TestDeliverImages_ReadsARowIfAnEarlierReadMayHaveBeenNewer)
//   - An event is settled only by an outcome that was read, only up to the token of the delivery, and only for the
//     revision of the mapping that rendered it.
//   - If a token is older than its mapping's revision, Redis may have a value of the former rule under it, and would
//     refuse the new value as superseded. Such an event is enqueued again, and so gets a new token.
//   - An event with several keys settles when all of them are written or superseded under one token. Until then all are
//     written again. (TestDelivery_EventSettlesOnlyWhenAllItsKeysAreWritten)
//   - An event with Drop, from a reconciliation in mode invalidate, removes its keys without reading the row. An
//     ordinary event that arrives meanwhile is delivered after it. (TestDrop_RemovesAllKeysOfARowWithoutReadingIt,
//     TestDrop_NewerOrdinaryEventPrevails, TestDrop_WaitsForNoRowThatCannotBeRead)
//   - Where readers fill the keys, a settlement asks the state to remember the row, and package repeat has its event delivered
//     again. Such a delivery leaves a key alone only if its value shows the whole row, and is right.
//   - An event of a mapping with prefixes settles only when their keys are removed, too (package querycache).
//   - An event becomes a dead letter only after its keys were removed and guarded. While the target cannot be reached,
//     it stays pending.
//   - A row of a sharded mapping whose shard cannot be read waits by itself. If that shard does not fit the mapping, the row's
//     keys are invalidated meanwhile. (TestShards_MigrationHoldsUpOnlyThoseThatDoNotFit)
//   - A failure of a source or target does not count as an attempt of any event.
//   - If a table does not fit its mapping, that is not a failure of the source. The table is inspected, and its events
//     are delivered by the new record. If that says that the table has changed, they invalidate their keys, and settle in the
//     same entry that requests a repair. (TestTableChanged_InvalidatesTheKeysOfItsMappingAndRequestsAFill)
//   - In both cases, a hash in mode write_through_if_present stays if it has fields of other programs, which an invalidation would
//     delete, and its event stays pending. (TestTableChanged_KeepsTheFieldsOfOtherProgramsInAHash)
//   - Only keys of the type that the mapping writes are removed. (TestDelivery_RemovesNoKeyOfAnotherType)
//
// # Ownership
//
// [Task.Run] has one goroutine that decides, and at most BatchesMax that deliver. It returns when all have ended.
// Claims, circuit breakers and batch sizes belong to the deciding goroutine, and the next leader starts without them.
// The runs of two leaders may overlap for a moment: epochs and guards make that harmless.
//
// # Time
//
// The times of next attempts are cluster time, because they outlive the leader. Breakers and timeouts use the local
// monotonic clock. Nothing polls: the task sleeps until an event or a mapping changes, a batch ends, an attempt is due,
// or a breaker allows a probe.
//
// # Failure
//
// After an unknown outcome, of Redis or of the log, the delivery is repeated. If the first one was applied and left a
// guard, Redis answers superseded, and the event settles. The failure of a single row is retried with exponential backoff and full
// jitter. The event becomes a dead letter after AttemptsMax attempts, or at once if the same row can only fail again.
// The failure of a target, or of one table of a source, counts for its breaker. While the breaker is open, its
// events wait. After a pause one small batch is tried, and then the batch size doubles from there.
//
// In mode write_through_if_present, a value of another form is removed. So a delivery reads each key before it writes it,
// and judges the form by that value alone. A NULL or an empty list shows no notation, so it counts as the mapping's own. A
// cached null is removed when its row appears.
//
// After three failed batches in a row, a target gets only one small batch a second.
//
// # Recent settlements
//
// [Task.Recent] reports to a reconciliation whether a row's key was written meanwhile. The caller notes the state's
// revision, reads the row and compares. If they differ, it first looks for a pending event, and then calls Recent with
// the noted revision. In the other order an event could arrive and settle between the two. covered is false if later
// settlements may have been forgotten, because the ring is full or another leader ran: then compare the row again. Do
// not call Recent inside Log.View.
//
// # When a target is replaced
//
// [Task.WrittenSince] returns the rows whose keys were written since a given time, for a target that was restarted or
// replaced (package failover). [Task.Timeline] lists the last deliveries of a row. Both remember RecentRowsMax
// deliveries of this run, and return how far back that reaches.
// (TestWrittenSince_TellsWhatIsUnderWayAndWhatWasSettledAndWhetherThatIsAll, TestTimeline_TellsWhatBecameOfARow)
//
// # Pauses
//
// Mappings and targets can be paused, or all deliveries. Batches that have begun are finished, and no new ones
// begin. (TestPause_HoldsWhatItNamesAndNothingElse)
//
// # Limits
//
// [Config] limits rows per batch, parallel batches, attempts, delays and the ring. To find a mapping's oldest event,
// Stats examines at most oldestScanMax events.
//
// # Not here
//
// Acceptance of events (httpapi, fsm), the order of writes to one key (rediscache), rendering (mapping), reconciliation
// (reconcile).
package outbox
