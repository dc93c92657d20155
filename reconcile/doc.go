// Package reconcile compares the rows of a table with their cache keys while both are in use, and repairs differences.
//
// # Purpose
//
// A [Task] runs on the leader. For each running reconciliation it reads the table in chunks by primary key, reads the
// keys of these rows from Redis, and compares each value with the one that the mapping renders. Mode dry_run only
// reports. Mode rewrite enqueues an ordinary event for each difference: its delivery has a new token, so a repair never
// overwrites newer data. Mode invalidate removes the keys. To see that nothing is left, run another reconciliation.
//
// A reconciliation can be limited to a range of primary keys, whose first bound is included and whose second is not
// (TestTask_RangeIsComparedAndNothingElse). Or it compares a sample: the server selects rows by a hash with the
// reconciliation's id as salt, so the next leader continues with the same ones
// (TestTask_SampleIsTheSameForEveryLeader). Package bound calculates what a sample means for the whole table.
//
// # Invariants
//
//	P1 Each row that existed when its chunk was read is counted in exactly one class, also if the leader changes: a
//	   checkpoint has the cursor to continue from, and covers only rows with a final verdict.
//	   (TestTask_CountsAreExactAcrossLeaders)
//	P2 A difference is counted only if it was seen twice, at least ConfirmMs apart. Both times the row was read
//	   before and after the key, and was the same in all readings. No event of the row was pending or announced, none
//	   was delivered since before the first reading, and the relay has read the outbox table since. The only
//	   exception is a key that is filled. A reconciliation that the mapping needs also repairs rows without a
//	   verdict (TestTask_NeededReconciliationRepairsWhatTheRelayLeavesOpen). (TestTask_ReportsNothingInFlight, TestTask_RowsWithPendingEventsAreHot,
//	   TestTask_RowsWithAnnouncedEventsAreHot, TestTask_DifferencesWaitForTheRelay)
//	P3 The digests of table and cache are equal if and only if no row with a verdict is stale, missing or of the
//	   wrong type. (TestTask_FindsEveryClassAndInventsNone)
//	P4 A reconciliation enqueues no more repairs than allowed, not counting filled keys. At the first one beyond that
//	   it waits for approval. After an approval, a pause or a change of the leader no event is enqueued twice.
//	   (TestTask_IsHeldAtTheCap, TestTask_HeldReconciliationGoesOnWhenApproved,
//	   TestTask_HoldIsNotRepeatedAfterAnApproval, TestHold_FindsThatItWasApproved,
//	   TestTask_PauseInMidTableKeepsCountsExactForTheNextLeader)
//	P5 The examples of differences have no values of masked columns. (TestTask_MaskedValuesAreInNoSample)
//	P6 Any value that delivery has written compares equal, and the smallest change of it does not.
//	   (TestTask_FindsTheSmallestChangeOfEveryType)
//
// # What the digests are for
//
// For values that Quiesce writes, the count and the digest of 100 rows are compared with those of their keys, and rows are
// examined only where these differ (package compare). Expiries are checked beside that. The record has the sums of all
// digests, so that table and cache can be compared by three numbers. Each digest includes the key, so that two swapped
// values change the sum
// (TestDigest_SwappedValuesChangeTheSumWhereXorOfCRCIsBlind).
//
// # Verdicts
//
//   - equal, format_only, stale, missing, wrong_type, no_ttl and wrong_ttl are those of [mapping.Mapping.Compare]. The last
//     two have one count. format_only is not a difference. With [Parts].Forms, values that another program wrote are
//     compared by their meaning (package mapping/forms).
//   - A row with several keys has the worst of their verdicts. A row without a key, because a key column is NULL, is
//     equal. (TestTask_ComparesEveryKeyOfARow, TestTask_ComparesKeysOfOtherColumns)
//   - An absent key is equal if the mapping's presence is optional, the default with a TTL: readers then use the table.
//     Such rows are in neither sum, so Rows - Hot - Expected.Count is the number of misses. If presence is required,
//     the key is missing.
//   - A row that cannot be rendered must have no key, because delivery removes the key before it gives up the event. If
//     the key exists, it is stale.
//   - A reconciliation that fills keys treats every absent key as missing, and writes it at the first look, without
//     confirmation: delivery never replaces a newer value. So filled keys do not count for the cap, and
//     need no events if [Parts].DeliverRead takes them. (TestTask_FillLogsOnlyWhatIsNotDeliveredAtOnce)
//     (TestTask_FillWritesWhatIsAbsentAndCountsItApart, TestTask_RowsWithEventsAreNotFilledAgain)
//   - The first repair of a changed mapping also writes the keys that have the right value, as
//     if it filled them. No comparison could tell a key with a former, shorter TTL from one that was written long ago.
//     (TestCacheAdd_GivesEveryKeyAChangedExpiry)
//   - Mode invalidate enqueues nothing for a row without a key. (TestTask_InvalidateRemovesWhatDiffers)
//   - hot means no verdict; such rows are in neither sum. The row differed while one of its events was pending or
//     announced, or while the relay was paused or needed longer than RelayWait; or it changed during three looks, or
//     disappeared. Unless a schedule has begun it, a repair still enqueues each such row for which it knows of no change,
//     up to its cap.
//   - In a mapping of mode invalidate, only the templates under compare have values that can be read. A reconciliation
//     compares those by their meaning and leaves the other keys alone; without any, it fails or checks only orphan keys.
//     In mode invalidate, and after missed changes, it instead counts every key as stale that is not provably right, shows
//     it as unverified, and removes it. (TestTask_InvalidateRemovesAllKeysThatNobodyCanVouchFor)
//
// The repair of an adopted cache with far fewer keys than rows reads only the rows of those keys (sparse.go). If the leader changes
// meanwhile, it may count a row twice.
//
// # Orphan keys
//
// With the option orphans, the reconciliation then goes through the keys of the target, in a pass that it shares (passes.go). A key belongs to the mapping if it has
// the mapping's prefix, can be parsed, and renders to the same bytes; others are left alone. If its row does not exist,
// the key is checked like any other difference, and again after ConfirmMs
// (TestKeys_FindsEveryKeyWithoutARowAndTouchesNoOther, TestKeys_WhatMovesIsNotOrphan). In an adopted cache, package orphan then
// decides whether it is deleted, stays, or needs an approval (keys_adopted.go). If any other mapping does not own its
// prefix, such keys are only reported (TestKeys_OfAPrefixThatIsNotOwnedAreOnlyReported). To remove such keys it needs an
// approval. Then the scan begins again and checks each key once more, and removes only those that the approval covers (approval.go,
// TestKeys_RemovesAsManyAsWereApproved, TestKeys_ApprovalCoversOnlyTheListedKeys). If the target restarts or is replaced, the scan begins again
// (TestKeys_TargetThatIsAnotherOneInMidReconciliation). A key that a scan returns twice is counted once, except after a
// change of the leader or beyond 2^20 suspects (TestKeys_KeyThatIsGivenTwiceCountsOnce).
//
// # Schedules
//
// The leader calculates the start times of each schedule (package schedule), and asks the state to start a
// reconciliation, which happens once for each time. After an outage only the newest missed start counts, for an hour.
// (TestTask_RunsAReconciliationAtItsTime)
//
// # Agreement
//
// [Task.Agreement] measures how soon changes reach the cache. For a sample of events, the key is checked 10 s, 1 min
// and 5 min after the event was accepted. If the event was not delivered by then, it counts as missed. Rows that have
// changed again or cannot be read are left out. The counts are in the leader's memory. Changes that were never reported
// are not included: reconciliations find those. (TestAgreement_LateAndNever,
// TestAgreement_DeliveryThatBeginsLateHasMissedItsWindows, TestAgreement_NewerEventLeavesTheOlderOneOut)
//
// # Spot checks
//
// With [Config].SpotRowsPerSecond the task compares a few rows of each cache all the time, and confirms differences as a
// reconciliation does. [Task.SpotChecks] returns what it has seen.
//
//   - A sweep reads each table in windows of neighbouring rows. A large table is divided into segments that take turns, so
//     that damage in one place is found as soon as damage that is spread. (TestSpot_DamageToNeighboursIsFoundInOneRound)
//   - The scan of each target (package keyscan) finds keys without a row. (TestSpot_FindsEachKindOfDamage)
//   - Rows whose keys did not follow a recent change, as the agreement shows, are looked at next.
//   - Changes on their way raise no alarm, and a right cache logs nothing. (TestSpot_ChangesOnTheirWayRaiseNoAlarm)
//   - Confirmed differences go to [Parts].Found, which decides on their repair. If there is none, an example is logged, which the
//     next leader finds.
//     (TestSpot_RepairsOnlyWithAScheduleThatRepairs, TestSpot_DifferenceThatIsLeftSurvivesTheLeader)
//
// A wait, a change of the table or a restart of a server causes a spot check at once. It covers the whole cache if that has
// at most 1,000 rows and 2 MiB. If it is larger, or such checks have averaged more than 500 rows a second, it covers one
// window of up to 100 rows.
//
// With 200 caches on one source, each gets about 150 rows a minute. Values above 2 KiB use the budget up faster. A table is
// divided into segments only if its primary key consists of ascending numbers, bytes, dates, UUIDs or text. Other tables are
// read from start to end, so damage in one place takes longer to find.
//
// # Load
//
// Before each read, but at most every ThrottleEvery, a reconciliation checks the running threads of MySQL, the round
// trip to Redis and the number of pending events. If one is over its limit, it pauses, and [Progress].Throttled has the
// reason (TestTask_StandsStillForEachKindOfLoad). Replication lag is not checked: reads do not cause it, and a long
// scan holds back the server's purge. Rates limit each reconciliation, and all of them together
// (TestTask_RatesBoundOneReconciliationAndAllTogether). A scheduled reconciliation pauses outside its window, and then
// does not count as running (TestTask_StandsStillOutsideItsWindow). Only long scans take turns, and the reads of all reconciliations
// together are limited (TestTask_ConfirmationsOverlapWhileReadsStayLimited).
//
// A reconciliation that the cluster begins in mode invalidate begins its removals slowly and speeds up as it finds more keys, so that the
// readers of the cache do not all go to MySQL at once (TestRemovals_ThatNobodyAskedForArePaced).
//
// It begins with 20 rows a second, and speeds up to a tenth of its total so far in each second. Before that, it waits as
// long as it would before the last repeat of a change. If that takes 20 seconds longer than usual, it removes the keys at
// once, and again afterwards.
//
// # Ownership
//
// Run has one goroutine that starts and stops reconciliations, one for schedules, one for the agreement, one for the
// spot checks of each source, and three for each reconciliation:
// its own, scan, which reads ahead, and judge, which has the open differences and writes
// checkpoints. While judge compares a chunk, up to fillsAtOnce more write its absent keys. All are joined before Run returns.
// Open differences are only in memory: a new leader finds them again from the last checkpoint.
//
// # Time
//
// ConfirmMs is cluster time. Waits and rates use the local monotonic clock. A reconciliation holds no transaction open:
// each chunk is one statement, sized to take [Config].ChunkTime.
//
// # Failure
//
// If MySQL, Redis, the log or the outbox cannot be reached, the reconciliation retries with growing pauses, and
// [Task.Progress] shows what it waits for. It fails if waiting does not help: mapping_changed, mapping_invalid,
// table_changed, range_invalid, not_comparable, not_fillable, internal. [Parts].Tables compares the mapping with its
// table at the start, and when they do not fit; a reconciliation then continues with the columns of the new record.
//
// # Limits
//
// See config.go. A reconciliation holds at most two chunks, the result of one Redis read, OpenMax open differences
// (plus one chunk, or PartKeys keys), and PartKeys keys of the target. If ConfirmMs is longer than the outbox remembers
// under the present load, rows that differ are hot. A primary key of more than [fsm.PKBytesMax] bytes cannot be stored
// as a cursor. The checkpoint then has an earlier one, and after an interruption the rows since then are counted twice.
//
// # Not here
//
// The comparison of a key and the confirmation of a difference (internal/cache/compare), delivery and its order (outbox, rediscache),
// the record of a reconciliation (fsm), the selection of a sample (mysql).
package reconcile
