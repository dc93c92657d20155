// Package lifecycle does to caches what happens to them between cache add and cache rm, on real servers with the accounts
// that quiesce source tables prints. make lifecycle runs it for each way.
//
// Each case has a table of its own, which an application writes to all the time. After the event, an oracle reads the
// table and Redis itself. The case is
//
//	healed          if they become equal, and the status says so, without anybody's help
//	reported        if that needs the commands that quiesce cache status prints, or if a command refuses as it should
//	silently wrong  if they differ while the status is "in step", after the time within which the event must be noticed
//
// Some cases also require that Quiesce does no harm: it must not overload MySQL, break a restore, touch the keys of another
// program, empty a cache at once, or let one job starve another.
//
// Drafts, carts and counters that exist only in Redis lie among the keys of some caches, and no event excuses the loss of one. If a repair
// asks about them, the operator protects them with keep, and approves only the deletion of other keys: see planted.go.
//
// Each reason that the status can give has a case that brings it about and runs the printed command: see advice.go.
//
// A case that ends in no such way fails the run, as does an error of the application while its server and table exist.
// The last line is JSON.
//
// With -random it plays random sequences of such events instead, on tables of several shapes and modes, and partly while the
// node is down. Beside those it types random commands for other tables: see randomcommands.go. A cache is stuck if it neither
// heals nor prints a command that heals it. A seed repeats the events, but not their timing.
//
// It also plays events on busy tables, whose writers and readers never stand still, and judges their keys after each true barrier: see
// busyjudge_test.go.
//
// Last, it plays stories of sites. A site is an application that spells its keys with its own code, and keeps that spelling when its
// table is migrated. Key columns get other types, dumps are restored slowly and outside the binary log, tables are truncated under
// opaque values, a prefix or a whole-table key, and users type odd texts. Each seed plays every kind of story, and each story lasts until
// the leader has had the time to check its findings again. Behind a true barrier, no key that a site reads may be stale. A harmless
// migration may need no person if the cache follows the binary log, and an odd text may stop neither the barrier nor the watermark: see
// sitejudge_test.go. The option -only site: plays only these stories.
//
// make lifecycle-random runs all four parts. None of them uses package mapping to spell a key. With -nodes-of COMMIT, the busy tables and
// the sites meet the node of that commit.
package lifecycle
