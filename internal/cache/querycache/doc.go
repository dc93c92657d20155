// Package querycache removes all keys with a prefix, for caches whose keys no row can name.
//
// # Purpose
//
// An ORM caches the result of a query under its SQL text or a digest. When a table changes, all such keys have to go. A scan of
// Redis would take seconds at each change, so the leader scans once, and keeps the names that it has found. From then on Redis
// reports each further name that is written (CLIENT TRACKING in broadcast mode). A removal is then one UNLINK of known names.
//
// The delivery of events asks for removals with [Task.Clear]. It could not do the work itself, because the reports have to be
// read between its batches too, or Redis would buffer them without a bound.
//
// # Invariants
//
//   - Clear returns true only if every key was removed that had been written when its token was issued.
//     (TestClear_RemovesOldAndNewKeysWithOneScan)
//   - A removal serves all events from before its beginning, whether they have asked or not. So the delay stays bounded while
//     changes come faster than scans. (TestClear_OneRemovalServesAllEarlierTokens, TestAdopt_PrefixWithoutTrackingKeepsUpWithWrites)
//   - Tracking begins before the scan, on the same connections, so no key falls between the two. A lost connection, another
//     primary and a moved slot each cause a new scan. (TestClear_ScansAgainAfterALostConnection, TestClear_CoversEachPrimaryOfACluster)
//   - A prefix counts as seen only if a key has existed in the target's own database. (TestNote_KeysOfAnotherDatabaseDoNotCountAsSeen)
//   - The names of one prefix take a bounded amount of memory. If there are more, the next removal scans.
//     (TestClear_ScansIfThereAreTooManyNames)
//
// # Ownership
//
// Run has one goroutine for each prefix of a target, however many caches name it. That goroutine owns the connections and the names.
// Nothing is replicated: the events stay pending until their keys are removed, so a new leader scans and goes on.
//
// # Failure
//
// If a server refuses tracking, each removal is a slow scan, and [Task.Note] says so. After an error the goroutine connects again.
//
// # Limits
//
// The names of one prefix may take 32 MiB. A scan without tracking reads 20,000 keys a second.
//
// # Not here
//
// What a prefix may cover (plan), and the repeats (repeat).
package querycache
