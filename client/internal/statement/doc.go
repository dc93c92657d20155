// Package statement tells a typed cache which tables its load reads.
//
// The cache puts an observer into the context of its load, and the instance's pools report each query with that context. The tables
// of a query are found by its keywords and parentheses, without a grammar. That is a guess, which does not look into views and stored
// routines, so it may only lead to a warning.
package statement
