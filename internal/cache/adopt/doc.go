// Package adopt looks at the keys in which an application caches a table. It writes no value to Redis, and nothing to MySQL.
//
// # Purpose
//
// A survey ([Surveyor]) proposes templates for a table, or for all tables of a database. It scans the names of the keys, and counts each form that a key has
// when one of its parts is cut out. For the most frequent forms it looks the parts up in the table's indexes, and reads some
// values to see whether they are their rows, or only share text with them (evidence.go). Values with ids lead to their rows
// without an index (pairing.go), and a fixed part may turn out to be a column (widen.go). A draft can pass all these tests, so a survey is never
// more than a proposal. A known application gets the templates of its preset (folder presets). The keys that no template covers
// are listed by their forms (leftover.go), and those of a query cache get a prefix (query.go, hashed.go). [Survey] runs one
// without a cluster, for package survey, and [SurveyDeclared] does so for the templates of a file.
//
// [Examine] describes the keys of templates that a person has named, for the plan of a cache. An [OrphanFinder] lists
// those without a row.
//
// The leader's [Scout] takes keys from the scan of each target (package keyscan). It looks for a key of each template that readers fill
// (search.go). It and Examine count the keys for and against a template (tally.go). It also finds out when the keys from before an
// adoption have expired (oldkeys.go), learns how keys spell their shards (spelling.go), and deletes keys in another case (othercase.go).
//
// # Invariants
//
//   - A scan for a plan or a survey reads at most keysPerSecond names. Rows are looked up by an index, except in tables of at most smallRowsMax rows.
//   - The memory of a survey does not grow with the number of keys. (TestCensus_KeepsFrequentFormsAmongManyOthers)
//   - No value of a key is ever shown, and neither is a part of a key that may be a secret, such as the id of a session.
//
// # Ownership
//
// A survey has no goroutine: each request advances it for about a second, so it ends when its caller does. It is kept in the
// memory of the leader for a few minutes, and a fifth one waits. The Scout works in the goroutines of the scan.
//
// # Not here
//
// The mapping that results (plan), and the removal of a changed row's keys (outbox, repeat, querycache).
package adopt
