// Package claim lets each cache claim its keys in Redis itself, so that two caches notice each other even if they belong to
// different clusters, or know the server by different names.
//
// # The algorithm
//
// Each database of Redis has one hash with the claims of all clusters. A claim names a cache and the keys that it can have. The
// claims of one target of one cluster form a section, whose owner is that pair. The leader writes its sections when its caches
// change, and renews them every five seconds. It also puts them back after a flush or an eviction.
//
// Two claims are rivals if they can have a key in common, and one of the caches writes values. [Keeper.Rivals] finds them before
// a cache is added. If rivals meet anyway, the one that has claimed the keys later stops. The log keeps that, so it
// stays stopped until a person removes the other cache or takes the keys over. A cache whose rival has just stopped or left is reconciled.
//
// A cluster that is recovered gets a new id, and so meets the claims that it had before. It recognizes them because they are for
// the same cache and table of the same MySQL server, and nobody renews them. It then takes their place. A cluster that has restored
// the backup of another one does the same, but first makes sure that it is no copy: see restored.go.
//
// Caches that only remove keys may share them. A key without a row is then an orphan only if no other cache has its row
// ([Keeper.OfOthers]).
//
// # Invariants
//
//   - Of two rivals, at most one goes on writing. (TestClaims_YoungerCacheStops)
//   - A stopped cache does not begin again because its rival's cluster is down, or because Redis was flushed.
//     (TestClaims_StoppedCacheStaysStopped)
//   - A copy of a cluster with a MySQL server of its own never writes to the Redis of the original.
//     (TestClaims_CopyNeverWritesWhateverHappensToTheOriginal)
//   - A new leader delivers nothing to a target before it has tried to read its claims. (TestClaims_HoldUntilTheFirstLook)
//   - The sections of other owners are written back as they were read, so a later release may add fields to them.
//
// # Ownership
//
// Run has one goroutine for each target. All other methods may be called from any goroutine. This task cannot be part of the one that
// keeps the markers, because it must also look before a target's first cache is added, and at once when a cache changes.
//
// # Limits
//
// An account that may not use the keys of markers has no claims. The cache's status says so. The clusters of releases without
// claims are not noticed.
//
// After the restore of another cluster's backup, Redis counts as the original's if it has that cluster's claim, or the
// address or the run id that the backup remembers. A cache that the restoring cluster had already, with the same
// declaration, goes on as it was.
package claim
