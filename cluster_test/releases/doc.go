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
// The files of f84cec7 and later releases come from nodes with a real MySQL and Redis. Each restored the backup of 48ad541, got what
// was new in it, and wrote its own backup. So a few tables are empty there, whose rows had expired by then. The test that reads a
// release's caches, rollouts or typed values also lists them. EVAL sets the typed values in redis.jsonl, because JSON cannot hold
// their bytes.
//
// These files are never made anew: a test that fails on them has found a break. A later release adds its own folder.
// To record its surface.txt:
//
//	go test ./cluster_test/releases -run TestSurface -record COMMIT
//
// Only the last release has a surface.txt, which lacks the names that its manual called deprecated, and those that had no effect
// and were in no manual. The tests of fsm and internal/cluster/replica read the backups and folders, too. Only the tests that run a
// release's programs need git.
package releases
