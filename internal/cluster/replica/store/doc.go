// Package store manages the data folder of one node.
//
// # Purpose
//
// It implements the log, the stable values (term and vote) and the snapshots of hashicorp/raft, so that a crash at any
// point, a full disk, a hung disk and a second process on the same folder each have a defined outcome.
//
//	DIR/lock              flock, with the holder's pid
//	DIR/node.json         node id, incarnation, cluster id, log store; written last when a folder is made
//	DIR/rejoin            marker: drop the log at the next start
//	DIR/raft/stable.db    bbolt: term, vote
//	DIR/raft/wal/         raft-wal, or DIR/raft/log.db: bbolt
//	DIR/raft/snapshots/   the newest two
//
// # Invariants
//
//   - One process at a time uses a folder. Its node id and its log store never change.
//   - A vote's term and candidate are one record, so there is never one without the other.
//   - After the first failed or hung operation nothing more is written.
//   - An append returns before it is on disk only on a leader, and then no answer counts for it yet: see overlap.go.
//   - IsMonotonic passes through every wrapper.
//   - Nothing that may have been acknowledged is ever dropped: see rejoinIfMarked.
//
// # Ownership
//
// A leader's append has a goroutine, which the next write or Close joins. raft-wal has one, which its Close ends.
// A call under the guard costs a timer, stopped at its
// return. Close raft before the stores.
//
// # Time
//
// SyncTimeout (5 s) distinguishes a hung disk from a slow one, and from a process that was stopped and resumed. The
// wall clock is used only in the names of snapshots, whose order depends on term and index.
//
// # Failure
//
// After any error of the log or stable store, and after a call that takes longer than SyncTimeout, Config.OnFatal is
// called once, and the outcome of the write is unknown. A damaged folder or snapshot is a typed error before raft
// starts. A full disk or a wrong owner is not reported as damage, see judge. Raft retries a failed snapshot.
//
// # Limits
//
// Log cache 64 MiB. raft-wal preallocates its segments (64 MiB by default) and calls itself experimental: walMeta
// repairs what it cannot open, walLogs names the cause of a failed rotation, and TestLogs_AgreeWithTheirObviousTwin
// looks for more faults.
//
// # Not here
//
// The content and checksums of entries (fsm, replica). When to take snapshots (raft, replica). Exit codes (cmd/node).
package store
