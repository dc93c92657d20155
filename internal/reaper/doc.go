// Package reaper cleans up in MySQL and Redis after instances that have ended: it kills their transactions, takes over
// what lost or forced instances could not finish, and removes the cache keys of services that are gone.
//
// # Purpose
//
// A [Task] runs on the leader. Whether an instance may stop, has passed its deadline, or a cleanup may run is decided
// in the replicated state (fsm). This package does the work outside of it, and logs the result.
//
//   - For each source a reader reads INNODB_TRX, shows and logs long transactions, and kills those that the policy
//     names, after a second reading. It also reports sessions that wait long for a lock, which kills nothing.
//   - Each lost or forced instance is reaped: the steps are keys, prepared (if it had announced transactions),
//     transactions, done.
//   - Each running cleanup scans its target and removes matching keys, one batch at a time.
//   - A cache that is being removed is deleted when its cleanups are done, or delivered again if they fail.
//
// # Invariants
//
//	D1 The leader kills a connection by itself only in two cases. Either it was reported by an instance that is lost,
//	   forced or past the deadline of its transactions, by no living instance, and the server has been up since the
//	   report. Or the policy is all, the transaction is long, and its user is on the list.
//	   In the first case, only the connections that the instance has cut off count, so a flush keeps its transaction.
//	   (TestPolicy_EndsOnlyWhatIsSurelyOwnedByWhoMustNotHaveIt,
//	   TestReap_ThreadThatAnotherConnectionGotSinceIsNotEnded,
//	   TestReap_ProcessThatRegisteredAnewKeepsItsConnections)
//	D2 Before a connection is killed, a second reading shows the same transaction, also if an operator asked. Package
//	   mysql ensures that. (TestWatch_OperatorDoesNotEndWhatIsAnotherTransactionNow)
//	D3 A reaping is done only if a later reading shows no transaction that must be killed, or if it has waited too
//	   long; then it records that. (TestReap_RollbackIsWatchedToItsEnd,
//	   TestWatch_NoReapingEndsOnAReadingThatIsNotWhole, TestReap_WaitsAreBounded)
//	D4 The unfinished keys of an instance become events exactly once, even if answers are lost and leaders change.
//	   (TestReap_KeysBecomeEventsOnceThoughAnswersAreLostAndLeadersChange) A reaping waits until package relay has
//	   resolved the instance's prepared events. (TestReap_WaitsForWhatWasAnnounced)
//	D5 Before each batch of a cleanup, the log confirms that the cleanup still runs and that this node leads.
//	   (TestCleanup_RegistrationStopsItBeforeTheNextBatch, TestCleanup_LeaderThatIsDeposedRemovesNothingMore)
//	D6 A cleanup that is done has scanned all keys without a restart of the server: after a restart it begins again.
//	   (TestCleanup_ServerThatRestartsInTheMiddleIsGoneOverFromTheStart,
//	   TestCleanup_NewLeaderGoesOnFromTheLoggedCursorUnlessTheServerMayBeAnother)
//
// # Whose connection it is
//
// After a restart a server issues its connection ids again, and it does not know which instance has one. So an id
// counts only if its reported issuer is this server in its present start. (TestProof_IDCountsOnlyWithItsIssuer)
//
// Older SDKs report no issuer. Their ids count if the server was up when each was first reported, and for
// [Config].OutageMax longer if an earlier leader received the report, because cluster time stops without a leader.
//
// A lost instance may serve on with the same connections. It loses only the transactions that were open when its lease
// ended (TestProof_LostInstanceKeepsWhatItBeginsLater), and the cleanup of its service is cancelled
// (TestCleanup_KeysOfALostInstanceStay). Under the default policy it also keeps each of those transactions that sends
// another statement within [Watch].KillIdle. A statement that was already running may finish, and the idle time counts
// from its end. A new leader begins this observation again.
// (TestIdle_LostInstanceLosesOnlyTheTransactionsThatItHasAbandoned, TestIdle_StatementJustBeforeTheKillSavesTheTransaction)
//
// # Ownership
//
// Run has a goroutine for each source, one for reapings, one for notices, one for crash loops, one for cleanups, and
// one for each running cleanup. All are joined before it returns. A reader belongs to its source's goroutine, which
// also serves operators' requests, and disconnects when the run ends.
//
// # Time
//
// Ages of reports are cluster time, ages of transactions the server's clock, and waits the local monotonic clock.
// INNODB_TRX is read every [Watch].Every, and every 250 ms after a reaping has begun.
//
// # Failure
//
// A source or target that does not answer is asked again with growing pauses, and delays no other. A reaping records
// what it waits for, and gives up after UnreachableMax; a cleanup fails after CleanupRetry. A missing privilege is
// logged once, and shown while it is missing. An entry with an unknown outcome is logged again, which changes nothing.
// If the leader changes after a batch was removed and before that was logged, the batch is missing in the count. A
// leader that was just deposed may still kill a connection that it had decided to kill.
//
// # Limits
//
// See config.go. One reading has at most [mysql.TransactionsMax] transactions, and follows the lookedUpMax oldest. A
// source must be one server, not a proxy that shares connections. If a source fails over to a server that has long been
// up, ids without an issuer may be taken for that server's. To be safe against that too, name the
// applications' accounts in KillUsers.
//
// The server's start time in an issuer comes from UUID_SHORT(), so 16 million calls of that function look like a restart.
// The second reading before a kill must show the same transaction, thread, start time, account and client port.
//
// The cleanup after a lost instance gives up on an unreachable MySQL after an hour, and on a rollback after ten minutes.
//
// # Not here
//
// States, budgets, grants, deadlines and rollouts (fsm), the second reading and KILL (mysql), SCAN and UNLINK
// (rediscache), delivery of the reaped keys (outbox).
package reaper
