// Package compare says whether a key in Redis is wrong. Reconciliations, spot checks and the agreement metric only choose
// what to compare.
//
// # The algorithm
//
// MySQL and Redis cannot be read at the same moment, and a change takes some time to get from one to the other. So a key that
// differs from its row is at first only a suspect. [Comparer.Rows] makes that first comparison, and a [Queue] then tries to
// explain each difference:
//
//  1. It reads the row, its keys, and the row again. If the row was the same both times, the keys were read while it had that
//     value. If they agree with it now, the suspect is dismissed.
//  2. It asks whether a change of the row is on its way, or was delivered meanwhile. In the first case the row is in flight and
//     gets no verdict. In the second it is read again, and after three such readings it also counts as in flight.
//  3. An unexplained difference stays open for [Queue].ConfirmMs, which must be longer than the time from a commit to its event.
//     Then steps 1 and 2 are repeated. If the row has changed since, the suspect is opened anew, at most twice.
//  4. Finally the binary log or the outbox table must have been read up to that second reading, because the event that explains
//     the difference may still be there. If its reader is paused or takes too long, the row counts as in flight.
//
// What is left is a confirmed difference. A key without a row, an orphan, takes the same steps, unless it belongs to another
// cache or package orphan protects it. While Redis is full, an absent key is no difference. In an adopted cache, neither is one
// that has come back after its key was removed (relapse.go).
//
// # Invariants
//
//   - Only a difference that is the same in two readings, with no change of its row in between, is confirmed.
//     (TestSuspect_OnlyAnUnexplainedDifferenceIsOpened, TestSuspect_OnlyAStableDifferenceIsConfirmed)
//   - For values that Quiesce writes, digests decide the first comparison (chunk.go), with the result that examining each row
//     would give. (TestDigests_SettleRowsAsExaminingThemWould)
//
// # Ownership
//
// A Comparer and its Queue belong to one goroutine. The package starts none, and writes neither to the log nor to a server.
//
// # Not here
//
// What a row's value looks like (package mapping), which rows are compared (reconcile), and the repair (health).
package compare
