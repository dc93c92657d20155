// Package redisquiesce caches Go values in Redis with [NewTyped], and Quiesce invalidates them when their rows change in MySQL:
//
//	err := redisquiesce.Attach(app, rdb)
//	cache, err := redisquiesce.NewCache(rdb)
//	users, err := redisquiesce.NewTyped(cache, "user:{id}", time.Hour, loadUser, redisquiesce.NotFound(sql.ErrNoRows))
//	user, err := users.Get(ctx, 7) // calls loadUser(ctx, 7) on a miss
//
// Adopt the same template in your Quiesce file, as docs/typed.md shows. The package also closes a Redis client when the
// instance stops ([Attach]), and makes Redis refuse the writes of a former lock holder ([Fence]).
//
// # End with the instance
//
//	rdb := redis.NewClient(…)
//	if err := redisquiesce.Attach(app, rdb); err != nil {
//		return err
//	}
//
// [Attach] counts commands (redis_in_flight), closes the client after the locks were released and the servers closed,
// and sends blocking reads in short rounds, so that BLPOP without a timeout ends with the drain.
// (TestAttach_DrainEndsReadsLetsFlushesWriteAndClosesLast, TestAttach_ReadsThatBlockGoOnInShortRounds)
//
// # The fence
//
// A [Fence] is for data that exists only in Redis, or that the holder of a lock maintains there. A cache of MySQL rows
// needs no lock: the cluster updates it. Each key has a guard beside it: a second key that holds the highest token
// seen. A script compares the writer's token with it and writes both, or nothing. See package fence for the reasons,
// and for the same in MySQL.
//
//	err := f.Set(ctx, lock.Token(), "report:2026", report, 0)
//	if errors.Is(err, fence.ErrFenced) {
//		… // another process holds the lock; nothing was changed
//	}
//
// # Invariants
//
//	R1 The guard's token never falls while the guard lives. (TestFence_HighestTokenStays)
//	R2 A key is written only under the token that its guard then holds. (TestFence_LowerTokenChangesNothing)
//	R3 The same token may write again and again.
//	R4 Key and guard are in one slot of Redis Cluster. (TestGuardKey_SharesTheSlotAndNoOtherKeysGuard)
//
// # Read after the fence, not before
//
// Until the new holder's token has reached Redis, the former one may still write. Call Advance when the lock is
// granted, then read, then write: no earlier holder can write in between.
//
// # The guard
//
// The guard of key is qf:{key}; that of a key with a hash tag, such as cart:{7}, is qf::cart:{7}. A key in which a
// brace is not part of a tag is refused with ErrKey: no guard could be in its slot. The guard is a string, the token in
// decimal; GuardKey returns its name, for your own scripts. It lives on when its key expires or is deleted, and by
// default for ever: some 100 bytes a key. With GuardTTL it expires that long after its last use, and so does the
// protection: choose longer than any process can be stopped, days rather than minutes.
//
// Write such keys only through a Fence: other writes are not checked. The cluster's own cache writes have other guards
// (qg:).
//
// # Read through
//
// Below a [Typed], a [Cache] takes bytes:
//
//	cache, err := redisquiesce.NewCache(rdb)
//	value, err := cache.Fetch(ctx, "order:42", 10*time.Minute, func(ctx context.Context) ([]byte, error) { … }) // the row, rendered
//	…
//	err = cache.Invalidate(ctx, "order:42") // after a commit, then Enqueue
//
// A [Cache] is for mappings of mode invalidate: the cluster removes changed keys, and readers fill missing ones.
// A reader that finds no value takes a lease on the key, loads the value and
// stores it. Every change ends the lease. It is kept in the cluster's guard of the key (qg:{key}, fields l and x).
//
//	C1 A value that was read before a change is never stored after it, however slow the reader is.
//	   (TestFetch_FillOfWhatWasReadBeforeAChangeIsRefused; control: TestFetch_WithoutALeaseTheOldValueStays) Nor is
//	   anything stored after the lease has expired. (TestFetch_ALeaseThatIsOverFillsNothing)
//	C2 Fetch returns nothing older than an Invalidate that returned before the call, in any process.
//	   (TestFetch_WhoComesAfterAnInvalidateDoesNotJoinAnOlderLoad) FetchAfter returns nothing older than the event.
//	   (TestFetchAfter_TakesWhatTheEventHasReachedAndLoadsElse)
//	C3 One loads, the others wait, in one process and in all. (TestFetch_AStampedeOfThreeProcessesLoadsOnce) When
//	   callers have waited for WaitFor, or for a tenth of their time, one more process loads, and all get the value that arrives first.
//	   (TestTurn_SlowLoadGetsOneMoreLoaderAtATime, TestTurn_LoadThatHangsIsReplacedForAllWaiters,
//	   TestPatience_LoaderBeginsWithNineTenthsOfItsCallersTime, TestColdKey_CostsWhatItsGridRecords)
//	C4 No lease remains of a load that failed, panicked or was canceled. (TestFetch_AFailedLoadGivesTheLeaseBack,
//	   TestFetch_WhatNobodyWaitsForIsGivenUp)
//	C5 A reader never shortens the life of a guard. (TestCache_AGuardNeverLivesShorterBecauseOfAReader)
//	C6 Without Redis, loads go on, DirectLoads at a time. (TestFetch_WithoutRedisLoadsGoOnAFewAtATime)
//	C7 A [Typed] or [Bounded] cache returns no value older than [MaxStale] without counting it, and makes at most [ExtraLoads] loads at a
//	   time for that. (TestBound_LoadsOnceInItsTimeWhileTheWatermarkIsOld, TestBound_LimitsItsLoadsAndReturnsWhatRedisHasWhileMySQLHangs)
//	C8 A load never sees the context of a request that has not asked for its key.
//	   (TestFetch_SharedLoadNeverGetsTheValuesOfAnotherRequest)
//	C9 What a loader reads in its caller's transaction is neither stored nor shared. (TestTransaction_ValueThatIsRolledBackIsNotCached)
//	C10 A typed value is invalidated with the cached values that its loader has read.
//	   (TestNested_ValueIsInvalidatedWithEverythingThatItsLoaderHasRead)
//	C11 [InMemory] returns only what Redis had at some time after the call. (TestInMemory_ReadAfterAnInvalidationIsNeverStale,
//	   TestInMemory_TellsTwoFillsWithTheSameHeaderApart) See revalidate.go and round.go.
//
// read.go describes the steps of every read. A value that changes faster than it can be loaded is never stored, so its loader hands it
// over to the waiters of other processes, as handover.go describes.
//
// If your loads read from replicas, check [FromPrimary] first: a lagging replica returns the old value, and the lease
// is valid. The cluster's repeated removal ends such values, so leave
// repeat_after_ms on.
//
// # SET NX
//
// An [OwnerLock] replaces locks made of SET NX: it checks its owner when it is renewed and released. It has no fencing
// token, and a failover of Redis can give it to two holders. docs/fencing.md describes the move to Quiesce locks.
//
// # Ownership
//
// A Cache owns the goroutines of its loads; each ends with its load. If it bounds the age of its values, it has two more, which
// read the watermarks and ask the cluster until the Cache, its client or its instance is closed.
// Close joins them all. An OwnerLock owns the
// goroutine that renews it; Release joins it. A Fence borrows its client, holds no goroutine, and may be shared. The
// drain closes an attached client; the application may close it before. A command for which its caller no longer waits
// keeps a goroutine until Redis answers, the client's own timeout passes, or the client is closed.
//
// # Time
//
// Expiries and leases use the clock of Redis. A Cache limits its waits and loads by the local monotonic clock. So does
// an OwnerLock, which counts from the sending of a renewal, and ends a tenth of the ttl earlier than in Redis.
//
// # Failure
//
// fence.ErrFenced, with the tokens in *fence.FencedError; fence.ErrToken, ErrKey, ErrValue, ErrGuard: nothing was
// changed. After an error that Redis returned, the key is unchanged. Any other error is that of go-redis, wrapped, and
// the outcome is unknown: the same call with the same token may be sent again, as go-redis itself does.
//
// If Redis fails, a Cache logs the error, counts it in Stats, and loads. Redis gets a third of a caller's time. A
// standalone server that has answered nothing within [AnswerWithin] is tried by one caller each second. Errors of loads are the caller's. A failover of Redis
// may lose an invalidate and keep an older lease; the event, which the cluster delivers again, or its reconciliation
// repairs that.
//
// Redis can lose data. A restart without a log, or a failover, may bring back an older guard together with older data,
// or none; an eviction policy that begins with allkeys- may remove guards alone, and so may volatile-ones where
// GuardTTL is set. If you cannot afford a lost update, keep the data in MySQL.
//
// # Limits
//
// HashFieldsMax fields a call; keys of 1–KeyBytesMax bytes; FetchKeysMax keys a FetchMany, which shares loads by leases
// alone. A Cache takes strings, not hashes, and keys whose braces are hash tags.
//
// # Not here
//
// Subscriptions: close them in phase consumers. Reads on a connection that broke without notice: go-redis waits for its
// own timeout, which may be infinite.
//
// For the fence: several keys in one call, pipelines (the answer must be read first), other types: compare with
// GuardKey in a script.
package redisquiesce
