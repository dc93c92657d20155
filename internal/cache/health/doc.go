// Package health says whether a cache is right, and decides what the leader does if it is not.
//
// # The algorithm
//
// Other tasks watch the servers, the tables, the open transactions and samples of the keys. They report what they see, and log
// that a cache may have missed changes, which the state keeps as a need. None of them starts a repair.
//
// This package collects those reports and the replicated state into the [Facts] of one cache. The pure function [Decide] turns
// them into a status and the next repair, so the two cannot disagree. The status is the first reason against the cache that it
// finds (reasons.go). A cache is in step only if there is none, and an observation that is missing counts as one. The repair
// (repair.go) is one command for the log: it starts, approves or ends a reconciliation, or has a few keys written again. The
// [Repairer] proposes it, once a second and whenever a spot check has confirmed a difference.
//
// To know how fresh a cache is, the [Task] sets a barrier at the present moment, and follows it (barrier.go). The barrier passes
// when both servers have answered since, what they had lost is repaired, the changes up to that moment have been read, and their
// events are delivered. The cache is then current as of that moment, and the next barrier is set. [Task.Wait] sets one of its own.
// A cache that an application fills is settled as of such a moment when the rows that had changed by then have also had their
// last repeat (package repeat), or have changed again.
//
// The moment of the last barrier that has passed becomes the cache's watermark in Redis (watermark.go).
//
// [Task.Barrier] is for applications, which call it after each write. It sets quick barriers, which take the same steps but rely on
// the regular checks of the servers and tables. Callers share them in batches (batcher.go). A quick barrier gives up as soon as its
// cache cannot become current soon, and it is no evidence for the status or for a wait.
//
// # Invariants
//
//   - testdata/decisions.txt has the status and the repairs for every reason. (TestDecisions_AreThoseOfTheGoldenTable,
//     TestDecisions_HaveAStoryForEveryReason)
//   - A wait succeeds only after a spot check that began during it has found nothing. (TestWait_NeedsASpotCheckOfItsOwn)
//   - A barrier does not pass an earlier change that is undelivered, and later changes do not hold it back, not even
//     those of the same row. (TestWait_EndsWhenEarlierChangesAreDelivered)
//   - A caller shares only a reading that began after its call. (TestBarrier_NeedsAReadingFromAfterTheCall)
//   - The status, a wait, a barrier and the watermark have the same obstacles (obstacles.go).
//   - A cache with keys that are known to be wrong is not current, for any kind of barrier (wrong.go).
//   - A cache that is stuck is never called current, and holds nobody up. (TestBarrier_GivesUpOnlyWhatCannotPassSoon)
//   - Only the reconciliation that was started for a need can end it. While that one is paused or awaits approval, no other one
//     starts. (TestNeed_IsEndedByAReconciliationThatFitsTheMapping, TestNeed_WaitsForAReconciliationThatIsHeld)
//   - Needs that keep coming are reconciled ever more seldom. (TestNeed_FlushEachMinuteCausesFewScans)
//   - A repair goes on while its target is short of memory. (TestNeed_RepairGoesOnWhileRedisIsShortOfMemory)
//
// # Ownership
//
// Run has one goroutine for the barriers of the status, one for the batches and one for the repairs. [Task.Wait] moves its own barrier.
// A new leader begins without any barrier passed, and without a memory of earlier starts.
//
// # Not here
//
// The observations: markers and identities (outbox/failover), tables and triggers (internal/cache/catalog), transactions
// (internal/cache/repeat), and spot checks (reconcile). Package reconcile also runs the reconciliations. Package doubt reads
// from the state whether keys may be wrong.
package health
