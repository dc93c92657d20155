// Package overflow keeps a cache whose events are not delivered from holding up the other caches of its source.
//
// # Purpose
//
// A binary log and an outbox table have the changes of many mappings in one sequence. If the outbox has no room for one of
// them, its reader first waits, because the events of a large transaction only need time. If no room comes, a [Valve] takes
// the rows of the crowded mappings out of each batch, and marks these mappings for a reconciliation instead.
//
// # Invariants
//
//   - An event that the cluster has accepted is never given up. Only changes that have not become events are.
//   - The mark is logged before the reader passes the changes, so a new leader cannot miss both.
//
// # Not here
//
// The share of a mapping (fsm), and starting its reconciliation (health).
package overflow
