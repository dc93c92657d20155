// Package staleness finds the stale keys of an application's cache without a cluster. It only reads.
//
// # The algorithm
//
// A survey (package adopt) scans the names in Redis and finds the templates. A second scan sorts the keys by template, and passes
// them in batches to the comparer of a cluster (package compare). The first batch of a template shows which columns its values
// have. Nobody reports changes here, so a difference counts only if it is still there some seconds later, with the same row.
//
// # Invariants
//
//   - Each examined key is counted once: as compared, as having no row, or as not compared, with the reason.
//   - The memory does not grow with the number of keys: batches, suspects and examples are bounded.
//   - MySQL works for at most half of the time, on one connection.
//   - A report has values only if they were asked for.
//
// # Failure
//
// A table that cannot be read is reported with its templates. Any other error ends the check.
package staleness
