// Package catalog compares mappings with live servers.
//
// [Mappings] inspects a specification, and is the one way from a row to its keys, for the API and the relay alike.
// [TableChecks] and [TargetChecks] are tasks of the leader, which owns their goroutines. They notice that a table or a
// target has changed after a mapping was accepted. They conclude nothing from a server that does not answer. For the
// barriers of caches without the binary log, TableChecks also looks for DDL that hides changes (ddl.go).
//
// Not here: rendering (mapping), SQL (mysql), and the errors of the API, into which package node converts those of
// this package.
package catalog
