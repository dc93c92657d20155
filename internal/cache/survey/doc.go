// Package survey finds the stale keys of an application's cache without a cluster. It only reads.
//
// # The algorithm
//
// A survey (package adopt) scans the names in Redis and finds the templates. A second scan sorts the keys by template, and reads
// them in batches: first the values, and then the rows that their names or their ids lead to (look.go). The first batch of a template shows which columns its values
// have. Nobody reports changes here, so a difference counts only if it is still there some seconds later, with the same row.
//
// With a file, nothing is guessed. Its entries are planned as a node would plan them (file.go), and each key that fits one of their
// templates and has no row gets its class from package orphan (risk.go).
//
// # Invariants
//
//   - Each key is counted once, for a template or among the others.
//   - Only the beginning of a long string is read, and no hash with many fields, unless it has no row and fits a template of
//     the file. A few goroutines do that, and end with their batch.
//   - The memory does not grow with the number of keys: batches, suspects and examples are bounded.
//   - MySQL works for at most half of the time, on one connection.
//   - A report has values only if they were asked for.
//
// # Failure
//
// A table that cannot be read is reported with its templates. Any other error ends the check.
package survey
