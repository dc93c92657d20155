// Package releases tests that programs written against a release keep working, and that what a release stored opens
// whole.
//
// testdata has a folder for each release, named by its commit, with files that the release itself wrote:
//
//	surface.txt   its routes, fields, codes, commands, flags, settings and metrics, and the Go names of client and quiescetest
//	backup.gz     a backup with rows in every table, from the random commands of package fsm's tests
//	STORE.zip     the data folder of a single node that restored that backup, logged more, and was killed
//	STORE.digest  the digest of that node's state at its end
//	rows.json.gz  the rows of the backup, if they need a conversion
//	tables.sql    the tables that its caches were made of
//	redis.jsonl   the keys that the node with the store wal left in Redis, as commands
//
// The files of f84cec7 and later releases come from nodes with a real MySQL and Redis. Each restored the backup of 48ad541,
// got the caches that caches_test.go, adopted_test.go, shards_test.go, parents_test.go, packed_test.go, rollouts_test.go,
// migrations_test.go, counts_test.go, past_test.go or stops_test.go lists, and wrote its own backup. So a few tables are
// empty there, whose rows had expired by then.
//
// The state of 7249c6a6 came through another cluster of that release, which added the cache notes, so that its claim has an
// origin. Its redis.jsonl also has the claims of a rival cluster, and values of the SDK's typed cache. EVAL sets these values,
// because JSON cannot hold their bytes. The redis.jsonl of 70544487 has watermarks, and a typed value with the tokens of its DependsOn.
//
// The snapshots and the logs of 2d8b1220 each have rollouts, crashes, drains, revoked locks and removals of caches. Its redis.jsonl
// has the typed values of lineage_test.go, a side key, the lease of an unfinished load, and the note of a failed barrier.
//
// The snapshots and the logs of 78b3b0cc each have the rollouts of restarts_test.go, which judge only new instances, and the caches
// of migrations_test.go, with their questions, rechecks and missed changes. Its redis.jsonl also has some values of lineage_test.go.
//
// The snapshots and the logs of d2ee4c14 each have the rollouts of counts_test.go, which count instances, and its two caches. Its
// redis.jsonl has the same values of lineage_test.go, and the large ones of headers_test.go. Their headers have the time of the load.
//
// The snapshots and the logs of a12df790 each have the rollouts of past_test.go, which know the past of their services, and its four
// caches. Its redis.jsonl has the same typed values again. Their headers have no time, and the large ones have the id of their fill.
//
// The snapshots and the logs of 529e82a8 each have the rollouts of stops_test.go, which remember what they have stopped, and its eight
// caches, of which one waits because its table has changed. Its redis.jsonl has the same typed values, and one over a large value.
//
// These files are never made anew: a test that fails on them has found a break. A later release adds its own folder.
// To record its surface.txt:
//
//	go test ./cluster_test/releases -run TestSurface -record COMMIT
//
// Only the last release has a surface.txt, which lacks the names that its manual called deprecated. The tests of fsm and
// internal/cluster/replica read the backups and folders, too. Only the tests that run a release's programs need git.
package releases
