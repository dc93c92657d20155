// Package keyscan has the leader's scan of the keys of each target. It hands each key to the checks whose prefixes it fits, so that the
// load on Redis does not grow with the number of caches.
//
// # Purpose
//
// A check is a [Reader]. The scan asks for the present readers before each step, moves at the highest rate that one of them wants, and
// stands still if none wants any. A reader joins wherever the scan is. If it must see every key, it waits for the end of a pass that has
// begun after it joined ([Batch.Completes]).
//
// Spot checks compare fewer keys than the scan finds, and must not miss any. So they have a cursor that waits for them, the trail, while
// all other readers have one that never waits, the lead. For as long as the trail keeps the pace, the lead takes over its batches, and
// sends no command.
//
// Reconciliations need all their keys at once, and share passes of their own: see [Passes].
//
// # Invariants
//
//   - Any number of readers cost one pass. (TestScan_AllReadersShareOnePass)
//   - A trail that waits holds up no other reader, and misses no key. (TestScan_TrailThatWaitsHoldsUpNoOtherReader)
//   - A pass that is called complete has had every key. (TestScan_ReaderThatJoinsLateGetsAWholePass)
//
// # Ownership
//
// Each cursor of each target has a goroutine, which also calls its readers. A reader of the lead may therefore use the servers without
// delaying the trail.
//
// # Failure
//
// The readers get the error, and the cursor tries again from the same place after a growing pause. After a restart of the target, it
// begins a new pass.
//
// # Not here
//
// The scans of plans, surveys and cleanups, and the first scan of a query cache.
package keyscan
