// Package cluster tests the promises of the whole product with real node processes, a real MySQL or MariaDB and a real
// Redis. No test inside one process could check them.
//
// # Where each promise is checked
//
// The promises are those of docs/guarantees.md and docs/adopt.md. The second column names a test of scripts/test.sh --full. The
// third says how to break the product in one place so that this test fails; try that again when you change the test. The
// last one has the make targets of the long tier.
//
//	promise            test                                           it fails if                               long tier
//	G1 durability      TestRestart_KillOfAllNodesKeepsEverything      the log is kept in memory                 operators
//	G2 reads           TestDeposed_LeaderThatHasNotNoticedAnswers…    a read does not confirm the leadership    chaos-locks
//	G3 one holder      TestChaos_ShortRunFindsOneOrderFor…            a lock admits a second holder             partitions, languages
//	G4 fencing         TestFence_StoppedHolder                        a fence accepts a lower token             languages
//	G5 leases          TestDeposed_LeadersKeepalivesStillCount        a new leader extends no lease             failovers
//	G6 retries         TestIdempotency_SameKeyInParallelIs…           stored results are ignored                chaos-locks
//	G7 the budget      TestDrain_BudgetAndOrderSurviveTheLeader…      every drain is granted                    rolling, stopping, platforms
//	G8 delivery        TestSync_StoppedLeadersWriteArrivesInThe…      Redis does not check the epoch            chaos-sync, stores
//	G9 and the status  TestReconcile_FindsAndRepairsWhatWasPlanted…   values of one length count as equal       lifecycle, lifecycle-random
//	adoption           frameworks.TestAdopt_ProposesTemplatesAnd…     removals are not repeated                 frameworks
//
// The other files are named after what they test, such as term_test.go for nodes that leave, and shutdown_*_test.go for instances
// that are stopped in each phase of their drain. The rules for imports are in layers_test.go, and those for the replicated state
// machine in deterministic_test.go.
//
// # Invariants
//
// Tests use the product only from outside: HTTP, signals, exit codes, logs, package client. If a load did nothing, its
// test fails.
//
// # Time
//
// The harness limits all waits. Limits that belong to a promise, such as a gap between writes or a lease, leave room
// for a busy machine with the race detector. The measured values are logged.
//
// # Not here
//
// Package harness runs the nodes, package services runs MySQL and Redis, and package long runs the suites in the folders below.
package cluster
