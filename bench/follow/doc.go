// Command follow measures what cache sync costs, beside a follower of the binary log that guarantees nothing.
//
// Each round has four turns on the same MySQL and Redis: no cache, the bare follower, three nodes, and three nodes with
// the same rows in shards. In a turn, an application updates single rows at a steady rate, and then all rows in bulk. A ratio is the median of the rounds' own
// ratios. A turn counts only if Redis has the new value of every row afterwards.
//
// The bare follower is this program with the first argument bare. Every process is ended and every folder is removed at
// the end, also after an interrupt. README.md beside the module describes the method.
package main
