// Package cacheplan turns a request for a cache into a mapping, a schedule and a fill.
//
// [Planner.Plan] takes three steps, whose names its files have. [Planner.Command] turns the plan into one command of the log.
//
//  1. State: flags, a mapping file and an entry each become a declaration, with what they keep from the present cache.
//  2. Complete: open settings get their defaults from the tables' descriptions. Nothing that was declared is replaced.
//  3. Check: package catalog holds the result against the servers.
//
// An adoption plans a cache of mode invalidate for keys that an application fills, from what package adopt finds in them.
//
// Planning only reads, and starts no goroutine. Messages name the flags of quiesce cache add, because the fields of a
// request have the same names.
//
// The leader starts the fill (package failover). The command line creates triggers, because nodes have no account for DDL.
package cacheplan
