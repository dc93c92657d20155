// Package failover detects when a Redis or MySQL server was restarted or replaced, and logs what the cache may have lost.
//
// # Purpose
//
// A [Task] runs on the leader. At intervals it asks each target and source of a mapping for its identity. A Redis
// server with another identity may have lost acknowledged writes together with their guards, so that old values are
// back. A MySQL server with another identity may lack commits that the cache has.
//
// On each primary of a target the task keeps a marker, which it advances after deliveries. After a restart or failover,
// or if the marker went back, its value says since when writes are lost. If the leader remembers all later writes, it
// enqueues their rows again. Otherwise, or if the marker is gone, the mappings of the target need reconciliation. That
// is stored in the state, and package health starts a reconciliation of the whole table.
//
// Beside each marker it publishes the watermarks of the target's caches (watermark.go).
//
// Every few seconds it asks each server over a new connection, because its address may lead to another one by now.
//
// For a source, the task compares the histories (GTIDs). If a restarted or new server lacks commits of the old one, or
// has no history, the source's mappings need reconciliation. After a restart of the same server, the reader of its binary log decides
// for the mappings that it captures, also under a new leader. For Redis, a new leader compares the marker with the revision that the
// [Journal] has logged, and reboot.go keeps the two equal through a clean stop.
//
// A load balancer leaves open connections with the former server, so only a new connection shows where an address leads.
// After a planned switch, the leader reconnects as soon as the former primary answers as a replica (Redis), or with
// read_only or innodb_read_only (MySQL).
//
// The marker is the small hash qg:marker:{N}CLUSTER. Dumps and replicas keep the order of writes, so the marker shows up to
// when a server has them. The marker is not written while the cluster is idle, and is removed with the last cache on that
// server, as is the key of the epoch.
//
// # Invariants
//
//   - A new identity is stored only together with its consequences, or after them. If the leader dies before, the next
//     one sees the change again. It remembers no writes, so the mappings need reconciliation.
//     (TestTarget_LeaderThatDiesInBetweenHasTheNextOneReconcile)
//   - If it is not known which writes were lost, all mappings of the target need reconciliation.
//     (TestTarget_WhatNobodyRememberedNeedsReconciliation)
//   - A server that only got or gave away slots, or learned of other servers, has lost nothing.
//     (TestJudge_MovedSlotsLoseNothing)
//   - Keys that came with a slot are in no memory of deliveries. So the mappings are reconciled if a server goes back
//     behind a move of slots, or may have restarted before it was first seen. (TestJudge_KeysThatCameWithASlot)
//   - An empty cache is no fault where keys are optional. (TestMarker_FlushIsALossOnlyWhereKeysAreRequired)
//
// # Ownership
//
// Run has two goroutines for each configured server. It joins them before it returns.
// The identity of a server that no mapping uses is not stored.
//
// # Time
//
// A marker has a time of its writer's monotonic clock, which only that run can use, and a revision for all others.
//
// # Failure
//
// A server that does not answer is asked again; its silence has no consequences. If the log does not answer, nothing
// changes.
//
// # Limits
//
// An account that may not use markers gets a reconciliation after each restart or failover, and a flush goes unnoticed.
//
// # Not here
//
// The choice of a repair (internal/cache/health), the reconciliation itself (reconcile),
// the memory of recent writes (outbox). If a mapping does not own its prefix, an
// orphan key that an old dump brought back stays until it expires.
package failover
