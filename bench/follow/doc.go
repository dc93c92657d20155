// Command follow measures what cache sync costs, beside a follower of the binary log that guarantees nothing.
//
// Each round has five turns on the same MySQL and Redis: no cache, the bare follower, a plain loader, three nodes, and three
// nodes with the same rows in shards. In a turn, the cache is filled, and an application updates single rows at a steady rate and
// then all rows in bulk. A ratio is the median of the rounds' own ratios. A turn counts only if Redis has the new value of every row
// afterwards. After the rounds, the table grows tenfold, and is backfilled with and without changes.
//
// At both sizes of the table, one update of all rows compares an adopted cache with a written one, each on new nodes.
//
// The part tables counts the time and the round trips that grow with the number of cached tables.
//
// The bare follower is this program with the first argument bare. Every process is ended and every folder is removed at
// the end, also after an interrupt. README.md beside the module describes the method.
package main
