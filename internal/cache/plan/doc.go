// Package plan turns a request for a cache into a mapping, a schedule and a fill.
//
// [Planner.Plan] takes three steps, whose names its files have. [Planner.Command] turns the plan into one command of the log.
//
//  1. State: flags, a mapping file and an entry each become a declaration, with what they keep from the present cache.
//  2. Complete: open settings get their defaults from the tables' descriptions. Nothing that was declared is replaced.
//  3. Check: package catalog holds the result against the servers.
//
// An adoption plans a cache of mode invalidate for keys that an application fills, from what package adopt finds in them.
//
// The check estimates a table's size in Redis from its first 200 rows. It scans Redis for up to a second, and reads some of
// the keys that it finds and the keys of the table's first 100 rows; without the right to SCAN, it reads only the latter. It
// refuses a key of another type, format or field. For each parent, it estimates how many rows one change may touch.
//
// A mapping that gets keys of an earlier mapping has a residue: the fields that it no longer writes, and perhaps another
// Redis type. Each write removes the residue until all rows have been repaired, and then other programs may use those
// fields. Meanwhile a key of any other type is replaced, so the plan first samples the keys, and asks for --overwrite if one
// is not Quiesce's.
//
// A plan uses no fact that is older than its request. It shares the looks that began later with other requests, which is how the
// caches of a file come to need one look at each server: see package coalesce.
//
// Planning only reads, and starts no goroutine. Messages name the flags of quiesce cache add, because the fields of a
// request have the same names.
//
// The leader starts the fill (package health). The command line creates triggers, because nodes have no account for DDL.
package plan
