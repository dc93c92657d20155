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
// busyjudge_test.go. With -nodes-of COMMIT, these meet the node of that commit. make lifecycle-random runs all three parts.
package lifecycle
