// Command documents shows that a cached document is always one that has existed, and measures its delivery. make
// bench-documents runs it.
//
// Transactions keep each order's total equal to the sum of its items, and move items, while the leader is killed. A
// reader checks each value in Redis. As a negative control, another reads the same from MySQL without a snapshot.
//
// Then the cluster delivers a backlog of documents, and a loop without a cluster makes the same queries and writes.
//
// Finally an author with many articles is renamed. That is compared with a backfill of those articles, and with an author
// who has ten times as many. The last line is JSON.
package main
