// Command scale measures what a cluster costs over time: with a large fleet through a change of leader, while it is
// idle with and without a cache, while clients wait for a lock, and under a long mixed load.
//
// # Invariants
//
//   - The nodes have their defaults, a cluster key and real data folders.
//   - Elections and lost instances are counted, and do not end the run. Any other fault does.
//   - The soak has a figure only if every kind of its load was carried out.
//
// # Ownership
//
// Each part starts a cluster of its own in a temporary folder, and ends it.
//
// # Not here
//
// The method and the limits of each figure: README.md beside the module.
package main
