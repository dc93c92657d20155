// Package rediscache writes rendered rows to Redis and reads them back. Guards and epochs in Redis ensure that a
// newer value is never replaced by an older one.
//
// # Invariants
//
//	R1 Among the writes of one cluster, one reaches its data key only with a token greater than the guard's, or the same
//	   if it is [Guarded.Sole]. The guard of another cluster supersedes nothing. (TestApply_NewerTokenWinsAndOlderOrSameIsSuperseded,
//	   TestApply_AnyOrderOfTokensEndsWithTheNewest, TestApply_GuardOfAnotherClusterSupersedesNothing)
//	R2 A write is refused if its Begin came before an invalidate of its key, because its value may have been read
//	   before the change. (TestInvalidate_RefusesWriteThatBeganBefore)
//	R3 A write that reaches the server more than Deadline after its Begin, on the server's own clock, is refused. So
//	   a delayed packet, or one of a former leader, changes nothing, and a guard needs to outlive only the deadline.
//	   (TestApply_LatePacketIsRefusedByTheDeadline)
//	R4 Begin and Apply of one Batch run on one TCP connection for each server. Nothing is retried on another
//	   connection, and redirects are not followed: another server has other guards and another clock than that of
//	   Begin. A redirect ends the batch only for the keys of its server. (TestBatch_KilledConnectionEndsIt,
//	   TestCluster_SlotThatMovesBetweenBeginAndApplyEndsItsServersPartAlone,
//	   TestCluster_FailoverBetweenBeginAndApplyEndsItsServersPartAlone, TestCluster_SlotUnderWayIsNotFollowed)
//	R5 No answer means OutcomeUnknown, never "not written". (TestApply_RepliesReadBeforeTheConnectionBrokeAreKept)
//	R6 A Sweep returns only keys that begin with the text before the first wildcard of its pattern, even if the
//	   server returns others. (TestSweep_KeysThatTheServerShouldNotHaveGivenAreNotTaken)
//	R7 A server is used for writes, sweeps and, behind sentinels, reads only if it reports on that connection that it
//	   is the primary. (TestSentinel_ServerThatIsNoPrimaryIsNotBelieved, TestBatch_ReplicaTakesNoWrites)
//	R8 With Confirm, OutcomeApplied and OutcomeSuperseded mean that enough servers have the write, or the newer one.
//	   The connection that wrote must ask: on another one the answer may be yes without these writes.
//	   (TestConfirm_FrozenReplicaLeavesWritesUnconfirmed, TestConfirm_SupersededIsDurableOnlyIfTheNewerWriteIs)
//	R9 An Identity's Life changes when a server restarts, another one takes over, or slots move.
//	   (TestTarget_EveryKindConforms, TestServer_RestartWithAnOldDumpShowsInTheLife,
//	   TestCluster_SlotThatMovesDuringASweepEndsIt)
//	R10 A write of a batch in an epoch is refused once another epoch has begun. One begins when another process writes, after a
//	   write without an answer, and when the server has lost it. So a [Guarded.Sole] write needs no guard.
//	   (TestEpoch_WriteThatBeganBeforeAnotherWritersIsRefused, TestEpoch_EndsWithAWriteWithoutAnAnswer,
//	   TestEpoch_ThatRedisHasLostIsNeverResumed) In a Redis Cluster, R3 refuses those writes instead: see timed.go.
//	R11 A server that is out of memory only refuses to add keys. Those that exist are still rewritten and removed.
//	   (TestBatch_OutOfMemoryStopsOnlyTheAddingOfKeys)
//	R12 R2, R3 and R10 also hold for rows that were read before the Begin of a batch, if [Batch.Backdate] has accepted their time.
//	   (TestBackdate_KeepsTheRulesOfAnEarlierBegin)
//
// All kinds of target behave alike: TestTarget_EveryKindConforms.
//
// The guard is a hash beside the data key, in the same cluster slot: t the token of the last write, c its cluster,
// b the server's milliseconds at the last invalidate, l and x a reader's lease (its id and its end), which every write and every
// invalidate clears. After a row was deleted, only the guard remains, and refuses older writes until it expires. The
// same happens if an if-present write finds no key. Writes that need no order leave no guard unless a reader needs it: see [Readers].
//
// Readers that use the SDK's Fetch need a guard after each change. Quiesce sees from the scripts that Redis knows whether
// there are any. If so, each removal leaves a guard for a minute. While an adopted cache has more than 200 removals a
// second, only keys that existed get one. Whenever guards may be left out, the hash qg:marker:unguarded makes FromPrimary
// true for all keys of the cache for a minute.
//
// A write with a guard costs Redis about three times as much processor time as a write without a guard.
//
// # Kinds
//
// A standalone server has a fixed address. Sentinels are asked for the primary before a Begin if none is known, if the
// last one failed, and every five seconds. All are asked in parallel, and the latest failover that a majority knows
// counts (TestSentinel_LatestFailoverCounts, TestSentinel_ReplacedPrimaryIsLeftWithoutAnError). A cluster's nodes are
// asked for its slots if there is no map, or the last one led to an error, but not because of a redirect.
// [Target.FollowAddress] asks at once, and for a standalone server checks where its address leads.
//
// In a cluster a script call can only have keys of one slot, so it usually has one key: see single.go. A Batch has one connection to
// each primary of its keys. If one fails, the outcomes of the others remain valid.
//
// # The boundary
//
// Importers see only the interfaces of api.go and plain data. No exported type leads to a type of go-redis, not even through an
// unexported field or method, because the compiler would then generate some 1,500 methods of that library again in each importer.
// (TestBoundary_ImportersCannotReachGoRedis in cluster_test)
//
// # Ownership
//
// A Target owns its pools, one a server, and may be shared. A Batch owns its connections, belongs to one goroutine, and
// must be closed; the Target may keep one connection for the next Batch. Only a question to a slow sentinel or
// cluster node outlives its call, until its timeout or Target.Close. The subscriptions at the sentinels last until Target.Close.
//
// The pools end with Target.Close, or when their server has left the target.
//
// # Time
//
// Deadlines use the clock of the key's own server. The local monotonic clock checks it: if the server's clock advanced
// less than ours between Begin and Apply, it was set back. Then a comparison with b is meaningless, and the write
// counts as too late.
//
// After a failover, b is from the former server's clock. Every Begin on the new server comes after every invalidate on
// the old one. So if the new clock is behind, writes are refused until it has caught up, and if it is ahead, no stale
// write is accepted.
//
// # Failure
//
// Any error ends the batch (ErrBatchOver), in a cluster only for the server's own keys. It also wraps its class:
// ErrUnreachable, ErrNotPrimary, ErrSnooze, ErrOutOfMemory, ErrUnconfirmed, ErrDenied, ErrConfig, ErrUnexpected.
// Outcomes that were read before remain valid, and the others are unknown. The caller can safely start again with
// Begin: if the token was already written, the outcome is OutcomeSuperseded. Only a missing script is loaded again
// here.
//
// A server may lose acknowledged writes when it restarts or a replica takes over, and old values come back without
// their guards. Then Life changes, and its marker says which writes it still has.
//
// With maxmemory-policy volatile-ttl or *-random, a server evicts guards, which all have a TTL, before data. Then an
// older write can win (TestEviction_VolatileTTLTakesGuardsBeforeData), so mappings that write must be refused on such a
// server.
//
// # Limits
//
// The constants in config.go. A script call has many keys, because one call for each key is half as fast. But their
// number and size are limited, because a running script blocks all clients of the server.
//
// The size of a Read is not limited: choose fewer keys if values are large.
//
// A primary that has been without replicas for an hour changes its replication id, and with it Life: a false alarm.
//
// # Account
//
// The Redis account needs its keys and guards (~pattern) and: hello time info evalsha script|load type get mget hgetall
// pttl set hset hdel hget hmget unlink persist pexpire, scan and dbsize for cleanups, select for a database other than
// 0, cluster|slots in a cluster, wait or waitaof with Confirm. With exists and mset, writes without guards and backfills are
// faster. With script|exists, removals need no guards, and with client|no-touch, reads do not count as use. With config|get the durability of an append-only file is
// known; otherwise the file counts as not durable. The account at the sentinels needs sentinel|get-master-addr-by-name
// and sentinel|master. With subscribe and all channels, a failover is followed as soon as it is announced.
//
// # Not here
//
// The consequences of a changed Life (failover). Reads from replicas.
package rediscache
