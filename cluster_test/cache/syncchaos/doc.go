// Package syncchaos changes rows of MySQL in all five ways while nodes, applications, MySQL and Redis are killed,
// stopped and restarted. In the end it checks what the cache holds.
//
// # Purpose
//
// [Run] starts three nodes, a MySQL, a Redis that writes an append-only file with everysec, and three applications
// (package writer). Faults follow one another, in an order that comes from the seed. Then the applications are killed
// while they work, and the run waits until nothing is pending. It checks the result by four sources that are
// independent of the product: the tables, a journal that each transaction writes last, the applications' ledgers, and
// Redis with its append-only file (package oracle).
//
// # Invariants
//
// A run passes only if all of this is true in the end:
//
//	S1  Each key whose changes were prepared, or came from the outbox table, a trigger or the binary log, equals its row before any reconciliation was asked for.
//	S2  If a key with direct changes differs from its row, then no accepted call followed the last commit: the application made no call, or made
//	    it before it knew the outcome of the commit. (TestVerdict_OnlyAnUncalledLastCommitExplains)
//	    A reconciliation that rewrites values and looks for orphan keys repairs all of these.
//	S3  No accepted event is lost: the last one of each key is done.
//	S4  The token in a guard never falls while Redis runs, and no key goes back to the value of an earlier commit. Only the second
//	    part covers the keys that have no guards, because an epoch orders their writes.
//	S5  No value of a transaction that was rolled back was ever written to Redis, and what the SDK reported as rolled back was never committed.
//	S6  Each kind of fault that fits into the time has happened and had its effect, and each way has made enough commits and rollbacks.
//	    (TestRun_IsInvalidWithoutFaultsCommitsOrControls)
//	S7  The checks find a planted error: a byte of a value, a key, a token in a guard, an old value, a value of a transaction that was
//	    rolled back, or a line of a ledger.
//	S8  After a barrier that said true, no read is old, neither in the process that wrote nor in another (package reader). The
//	    exception is a Redis that has lost data, until the cluster has noticed that.
//	S9  A counter that is taken from the binary log never goes back in Redis, and never has a value from within a transaction. That
//	    also holds while it is repaired, its table is migrated, or the log has a backlog.
//	S10 In an adopted cache, no fetch with a lease is old after a barrier that said true. An old value that a slow reader has stored
//	    within repeat_after_ms is gone when SETTLED AS OF has passed the change. Both have the exception of S8, but in the end no
//	    such value is left. No draft, cart or counter among its keys is lost: if a repair asks about them, the run keeps them.
//	S11 A leader was killed while such values waited for their repeats, and the next leader removed them without a repair.
//
// [RunAges] has two processes with typed caches (package aging), and outages of Quiesce that outlast the bound on a value's age:
//
//	S12 No read is older than the bound, unless its cache has counted it.
//	S13 No strict read misses a write that ReadYourWrites has answered while Redis was running.
//	S14 No read after a true barrier is stale. One process has InMemory, and one of its caches a slow connection.
//
// [RunOnRedisCluster] has three primaries with their replicas. It reshards, interrupts a migration, kills, freezes and flushes primaries,
// promotes a lagging replica, and freezes the leader in a batch. Each fault begins while the leader writes without guards:
//
//	S15 No read after a true barrier is stale, unless Redis has lost data. After each fault, every key becomes equal to its row, and
//	    nobody asks for a repair.
//
// # How a power cut is simulated
//
// A killed process loses nothing that it has passed to the operating system. So a power cut of Redis is a kill after
// which the end of its file is cut off too, by less than the second that everysec may lose. It happens only when a
// leader has led for some time, and still has its recent writes in memory. A restart with a whole file comes together
// with a change of the leader, so that every mapping needs reconciliation. Both at once would bring back keys of
// deleted rows, which only a mapping with owns_prefix removes.
//
// # Ownership
//
// The goroutine of Run causes all faults and owns all processes. It also joins the goroutines that raise the counters and
// read the adopted cache.
//
// # Time
//
// The seed decides the faults, their order and length, and what the applications try. The machine decides in which
// order the processes run.
//
// # Failure
//
// Every error is reported to the test and counted. The ledgers and logs of the applications of a failed run are copied
// to [Options].Keep.
//
// # Not here
//
// Single races (the tests of packages outbox, relay, rediscache, failover), locks (package chaos).
package syncchaos
