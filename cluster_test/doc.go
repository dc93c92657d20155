// Package cluster tests the promises of the whole product with real node processes, a real MySQL or MariaDB and a real
// Redis. No test inside one process could check them.
//
// # Where each promise is checked
//
// The promises are those of docs/guarantees.md and docs/adopt.md. Each has suites in the long tier, and a test with real nodes in
// scripts/test.sh. The caches of these tests follow the binary log. The third column says how to break the product in one place so
// that this test fails. Try that again when you change the test.
//
//	promise          make targets                  the test fails if               test
//	G1, durability   operators                     the log is kept in memory       TestRestart_KillOfAllNodesKeepsEverything
//	G2, reads        chaos-locks                   a read is not confirmed         TestDeposed_LeaderThatHasNotNoticedAnswersNoRead
//	G3, one holder   partitions, languages         a lock admits a second holder   TestChaos_ShortRunFindsOneOrderForEveryLockUnderEachFault
//	G4, fencing      languages                     a fence accepts a lower token   TestFence_StoppedHolder
//	G5, leases       failovers                     a new leader extends no lease   TestDeposed_LeadersKeepalivesStillCount
//	G6, retries      chaos-locks                   stored results are ignored      TestIdempotency_SameKeyInParallelIsAppliedOnceAcrossAFailover
//	G7, the budget   rolling, stopping, platforms  every drain is granted          TestDrain_BudgetAndOrderSurviveTheLeaderAndASilentInstance
//	G7, the canary   platforms                     a crash counts as a stop        TestRollout_CrashingCanaryIsNotPromoted
//	G8, delivery     chaos-sync, stores            Redis does not check the epoch  TestSync_StoppedLeadersWriteArrivesInTheNextEpoch
//	G9, differences  lifecycle, lifecycle-random   only lengths are compared       TestReconcile_FindsAndRepairsWhatWasPlantedThoughTheLeaderIsKilled
//	G10, barriers    chaos-sync                    either wait is left out         TestBarrier_NextReadSeesTheCommitInEachKindOfCache
//	G11, the age     chaos-sync                    watermarks need no barrier      TestWatermark_BoundsTheAgeWhileNothingIsDelivered
//	G12, other data  frameworks, lifecycle-random  every orphan counts as owned    TestOrphans_DataThatExistsOnlyInRedisOutlivesRepairs
//	adoption         frameworks                    removals are not repeated       TestAdopt_ProposesTemplatesAndTakesOnlyTheNamedOnes
//
// scripts/test.sh also runs the everyday uses with real programs:
//
//	a lock and a cache through two failovers  TestMainJob_LockAndCacheOutliveALeaderThatStopsAndOneThatIsKilled
//	the repair of a wrong key                 TestSpotCheck_RepairsAWrongKey
//	adding, adopting and applying caches      TestCaches_AreAddedAdoptedAndApplied
//	a rollout                                 TestShutdown_RollingRestartOfEverythingIsUnnoticed
//	quiesce lock run                          TestCLI_LockRunIsTheCommandUnderTheLock
//
// The other files here test further sides of the same promises, such as term_test.go for nodes that leave. The tests of rollouts and
// drains are in restart/instances, and those of the command line in clients/commandline. The rules for imports are in layers_test.go,
// and those for the replicated state machine in deterministic_test.go.
//
// # Invariants
//
// Tests use the product only from outside: HTTP, signals, exit codes, logs, package client. If a load did nothing, its
// test fails.
//
// # Time
//
// The harness limits all waits. Limits that belong to a promise, such as a gap between writes or a lease, leave room
// for a busy machine with the race detector. The measured values are logged. Outside the long suites, the nodes have
// the short intervals of package internal/util/tempo.
//
// # Not here
//
// Package harness runs the nodes, package services runs MySQL and Redis, and package long runs the suites in the folders below.
package cluster
