// Package shard makes the tables of a sharded mapping look like one table.
//
// # Purpose
//
// A [Reader] returns the [Rows] of a mapping. For a plain mapping that is its source. For a sharded one it is [Tables], which has
// the same methods, so delivery, reconciliations and spot checks have one path for both.
//
// A row is found by its key in two rounds. The first asks the shard that the key names, or else the one in which the row was last
// seen. Only if that has no such row does the second round ask all other shards that may have it. So a change costs one lookup,
// and a deletion one in each shard unless keys name their shard. A scan reads one shard after another, and its cursor begins
// with the shard.
//
// [Servers] lists the tables that match a pattern, and says which of them fit the mapping.
//
// # Invariants
//
//   - A row counts as absent only if every shard that may have it has answered. Otherwise it is among the keys of an
//     [UnknownError], and the other rows of the call are returned. (TestReadRows_NothingIsAbsentWhileAShardCannotAnswer)
//   - A table that does not fit holds back no row that was last seen in another one. (TestShards_TableOfAnotherKindHoldsNothingBack)
//   - While all shards fit, the memory of places only saves lookups. If it is wrong or empty, the result is the same.
//     (TestReadRows_FindsARowWhereverItIs)
//   - A row that moves is written again by the event of its arrival, so a search that misses it on its way does no lasting harm.
//   - A scan marks a row that it or the binary log has seen in another shard, if that still has it. (TestReadPart_MarksARowInTwoShards)
//
// # Ownership
//
// All types are safe for concurrent use. A read of several sources has a goroutine for each, and joins them.
//
// # Limits
//
// The leader remembers the places of the last 900,000 to 1,800,000 rows that it has seen.
//
// If the values of a cache can be compared, two copies of a row that differ are always found. Two equal ones are found only
// if the leader still remembers the first when it reads the second, which it does for at least the last 900,000 rows.
//
// # Not here
//
// The list of shards is in the replicated state (fsm), and package outbox/capture keeps it up to date. The pattern is matched by
// package mapping.
package shard
