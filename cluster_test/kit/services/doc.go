// Package services gives tests a real MariaDB or MySQL and a real Redis or Valkey.
//
// # Purpose
//
// A test calls [Require] and gets a database of its own and a key prefix of its own on a pair of throw-away servers
// that many tests share, or [Own] and gets a pair that it may stop, kill and start. [OwnRedis], [OwnReplica],
// [OwnSentinels] and [OwnCluster] start only Redis servers, which the test may also freeze. A failover happens only
// when the test asks for it.
//
// [Open], [Exec] and [Value] run a test's SQL.
//
// # Invariants
//
// No test uses a server that belongs to the machine: scripts/services.sh starts servers on loopback, on free ports. A
// test never sees another test's rows or keys, as long as it stays in its database and under its prefix: nothing here
// flushes a shared server.
//
// # Ownership
//
// The environment variable [EnvDescription] names a description (DIR/services.json) of the pair to share; the program
// that sets it must end that pair, as scripts/test.sh does. Without it one pair is started per user and boot of the
// machine, in a folder below [os.TempDir]; all test binaries then share it, and it continues to run, so that the next
// run need not wait. End it with:
//
//	scripts/services.sh down "$(scripts/services.sh shared-dir)"
//
// A pair from [Own] belongs to its test until the test's cleanup, which resets the pair for the next test. A reset must lead back to the
// variables, accounts, plugins and settings that the pair had before, or the pair is ended. The server's uptime, ids and
// global counters carry over, unlike with [OwnNew]. Without the pool of scripts/test.sh, each test gets a new pair.
//
// Every server of the other functions that begin with Own ends in its test's cleanup. A test binary that is killed cannot clean up;
// scripts/test.sh ends what such a binary left behind.
//
// # Failure
//
// If a server is missing and cannot be installed, the test fails with the script's error. It is not skipped, because a
// suite that passes without running its tests proves nothing.
//
// # Time
//
// Starting a pair takes about a second on an idle machine, a set of sentinels or a cluster some three; every call of
// the script is bounded by scriptTimeout, every wait for a Redis by a minute.
//
// # Limits
//
// The shared MySQL accepts 300 connections; give each pool of a test a small MaxOpenConns. Keys under a prefix stay in
// the shared Redis until the pair ends.
//
// # Not here
//
// Schemas, rows, the node processes and their cluster.
package services
