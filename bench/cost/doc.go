// Command cost measures what cache sync costs MySQL, beside no cache and beside a bare follower of the binary log.
//
// A shop places orders at a fixed rate, and each transaction changes twenty rows in eight cached tables. The turns of a round follow
// each other on the same MySQL and Redis, and a ratio is the median of the rounds' own ratios. After each turn of Quiesce, every key
// is compared with a SELECT of its row.
//
// The bare follower is this program with the first argument bare. Every process is ended and every folder is removed at
// the end, also after an interrupt. README.md beside the module describes the method.
package main
