// Package evidence says whether a cache is right, and as of when, from what the leader has observed.
//
// # Purpose
//
// A cache is current as of a moment when a barrier that was set at that moment has passed: both servers were seen
// afterwards, and what they had lost is repaired; the outbox table was read to its end afterwards; and all events up to
// then were delivered. The [Task] keeps one barrier of each mapping on its way, and [Task.Wait] sets one of its own.
//
// A cache that an application fills is settled as of such a moment when the rows that had changed by then have also had their
// last repeat (package repeat), or have changed again.
//
// # Invariants
//
//   - A cache is in step only if every observation says so. One that is missing counts against it.
//     (TestStatus_EachMissingObservationIsNamed)
//   - A wait succeeds only after a spot check that began during it has found nothing. (TestWait_NeedsASpotCheckOfItsOwn)
//   - A barrier does not pass an earlier change that is undelivered, and later changes do not hold it back, not even
//     those of the same row. (TestWait_EndsWhenEarlierChangesAreDelivered)
//
// # Ownership
//
// Run has one goroutine. A waiting caller moves its own barrier. Nothing is logged, and a new leader begins without
// any barrier passed.
//
// # Not here
//
// The observations: markers and identities (outbox/failover), tables and triggers (internal/catalog), the outbox table
// (outbox/relay), spot checks (reconcile).
package health
