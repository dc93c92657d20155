// Package cacheplan turns a request for a cache into a mapping, a schedule and a fill.
//
// A [Planner] chooses what the request leaves open: servers, way, key template and columns. It then asks package catalog
// whether the result fits the table and the servers. The plan lists what was chosen and what speaks against it, and
// [Planner.Command] turns a plan without obstacles into one command of the log.
//
// An adoption plans a cache of mode invalidate for keys that an application fills, from what package adopt finds in them.
//
// Planning only reads, and starts no goroutine. Messages name the flags of quiesce cache add, because the fields of a
// request have the same names.
//
// The leader starts the fill (package failover). The command line creates triggers, because nodes have no account for DDL.
package cacheplan
