// Package frameworks adopts the caches of small applications on Django, Laravel, Rails and Node, with the commands of docs/templates.md,
// and counts the keys that stay stale. Run it with make frameworks. The other tests of this package need no framework.
//
// The applications in apps use their framework's own database and cache libraries, without its web server. Each reads requests
// from standard input, one per line, and answers "hit VERSION" or "miss VERSION":
//
//	plain ID PAUSE        read a product through the cache; after a miss, wait PAUSE milliseconds between SELECT and SET
//	replica ID PAUSE      the same, with the row from a replica that lags by a second or more
//	transaction ID PAUSE  begin a transaction, read the table, wait, and then read the product through the cache
//	other ID 0            store a session, a lock or a counter, which Quiesce must leave alone
//
// A writer changes each row with plain SQL, and half of them twice within 100 ms. That happens with plain readers only, then
// with these while the replica lags, and then with all kinds of readers, while the leader is killed. As a control, the first and the
// last round are played again without repeated removals.
//
// WordPress, MediaWiki and a shop on TypeORM serve real pages instead. They share one database and one Redis, and are adopted only
// with the file that the survey prints. Rows change by plain SQL, once before the adoption as a control, and the pages are the judge.
//
// The module apps/go has an application on go-zero, and one on go-redis/cache with GORM. They are adopted and judged in the same
// way, each with servers of its own.
package frameworks
