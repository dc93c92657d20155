// Package quiescetest is a Quiesce cluster in memory, for tests of an application's shutdown and locking code.
//
// # Purpose
//
// [Start] starts a cluster in milliseconds, and returns an address for package client. HTTP API, state machine and log
// format are those of the product; only Raft, the disk and the network between nodes are missing. So it refuses, grants
// and queues exactly as a node does.
//
// A test can advance time ([Cluster.Advance]), expire sessions ([Cluster.ExpireSession]), remove the leader
// ([Cluster.LoseLeader]), make requests fail, vanish, hang or arrive late ([Cluster.FailNext] and similar methods), and
// read the requests and their effects. As an operator it can drain instances and undo that ([Cluster.Drain],
// [Cluster.Undo]), pause them, make a service read-only, run rollouts, and do anything else by [Cluster.Call].
// [Signals] replaces the signals of a platform.
//
// By default a service lets one instance stop at a time, and an instance counts as available 10 s after it became
// ready. To drain instances that have just started, declare the service with a min_ready_ms of 0
// ([Cluster.PutService]).
//
// # Invariants
//
//	Q1  One call that changes something is one entry, encoded and decoded as in a log, and entries are applied one at
//	    a time.
//	Q2  A lease never ends before its TTL has passed since its last keepalive. The first keepalive of a term is
//	    logged before it is acknowledged.
//	Q3  A request that a fault answers has changed nothing, unless the fault serves it first, as CutNext and HideNext
//	    do.
//	Q4  The API answers as real nodes do: a test compares both (cluster_test/clients/conformance).
//
// # Ownership
//
// Start closes the Cluster in the test's cleanup. Between requests nothing runs: the next deadline is a timer. So a
// cluster from [New] needs no Close, and fits into a testing/synctest bubble, where [Cluster.HTTPClient] calls it
// without a socket.
//
// # Time
//
// Cluster time follows the process's monotonic clock (in a bubble, the bubble's), or with [ManualClock] only Advance.
// It stops without a leader. Deadlines are exact, while a real node may be late: by up to a TTL for a lease, and by a
// second if no request waits.
//
// # Failure
//
// It cannot crash, partition or lose a disk. Such tests need real nodes.
//
// # Limits
//
// Those of the product. It remembers the last 10,000 requests or 16 MiB of their bodies, and the last 100,000 events.
//
// # Not here
//
// MySQL and Redis: every JSON object is a mapping, every text or integer is a key, and accepted events stay pending
// until Deliver. Outbox tables are not relayed, and fences not read: nudges are counted, prepared events wait. More
// than one node.
//
// So a barrier, or a wait for a cache, ends as soon as Deliver has settled the events that were pending at its beginning.
package quiescetest
