// Package repeat delivers a change again when no reader can still store the row as it was before.
//
// # Purpose
//
// An application that fills its own cache reads a row and stores it some time later. If the row changes in between, the removal
// of its key comes too early, and the old row stays in the cache. The old row can be read for as long as a transaction from
// before the change is open, or a replica has not applied the change. So the leader watches both, and has the change delivered
// again when they are gone.
//
// The horizon of a source is a cluster time: all transactions that were open then have ended, and all named replicas have
// applied what was committed by then and have no older transaction. A row takes these steps ([fsm.RepeatStep]):
//
//	soon     half a second after the horizon has passed its change, which removes most late fills quickly
//	last     after the mapping's repeat_after_ms, because the time from a read to its SET cannot be seen
//	early    a second after the change, if the horizon has not passed it, for readers outside of transactions
//	overdue  after OverdueAfter, if the horizon still has not passed it; the status then names the reason
//
// # Invariants
//
//   - The horizon may be too early, but is never too late. A transaction counts from the reading before the one that first
//     showed it, and one that a new leader finds counts from the beginning of time. (TestSteps_WaitForWhatCanReadTheOldRow)
//   - No clocks of different machines are compared.
//   - The rows and their steps are in the replicated state, so a new leader goes on with them. Of a batch, the state has
//     only the rows, so a new leader may take a step again. (TestBatches_OutlastTheLeaderAndBecomeEventsIfTheyFail)
//
// # Ownership
//
// Run has one goroutine for each source, which asks its servers, and one that proposes the steps. The servers are asked four
// times a second while a row or a repair waits, and otherwise twice a minute.
//
// # Failure
//
// A server that cannot be asked holds the horizon back. If the account may not see transactions, the horizon does without them,
// and [Report].Blind says so.
//
// # Limits
//
// The repeats of an adopted cache without prefixes need no events. Its rows that wait for them may take 32 MB, which holds six
// million consecutive ids, however their changes were delivered. Beyond that, and for other caches, 250,000 rows are remembered,
// and then the cache is repaired. All caches share that room, and only adopted ones get its last tenth.
// While the cache gets more than 20,000 changes a second, its repeats wait for up to a minute.
//
// # Not here
//
// The delivery of the repeated events, and the sparing of right values (outbox).
package repeat
