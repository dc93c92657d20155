// Package feature names the levels of the Raft log, and lists what each one adds.
//
// A cluster uses a level only when all its nodes know it and the upgrade is finished. Until then, a leader must store nothing of that
// level, because an earlier release could not read it. fsm.Level is the newest one.
package feature

const (
	// Level1 adds ready checks, the shares of access tokens, minimal holds of locks, and records of missed changes.
	Level1 = 1

	// Level2 adds capture from the binary log.
	Level2 = 2

	// Level3 adds whole caches as one command, delayed invalidations, writes in epochs, confirmed locks, and the whole forms of the texts
	// that capture stores. Its nodes respond to probes, and wait for an operator to finish an upgrade.
	Level3 = 3

	// Level4 adds mappings with several tables, and the file that has declared a cache or a service.
	Level4 = 4

	// Level5 adds parents, time zones, partial deliveries, and the memory of what caches have written and what they exclude.
	Level5 = 5

	// Level6 adds the backlog of a revision, batches of delayed invalidations, and watermarks, which an earlier release would neither
	// renew nor remove.
	Level6 = 6

	// Level7 adds crashes of instances, decisions on keys without a row, long keys, and the removal of a cache in steps.
	Level7 = 7

	// Level8 adds rollouts that judge only new instances, and caches that recover from migrations and questions without a person.
	Level8 = 8

	// Level9 adds rollouts that count instances, the release that an instance reports, the declared types of an adopted cache's
	// keys, and findings that outlast a full history. Its leaders prove that they lead before they write values to a Redis Cluster.
	Level9 = 9

	// Level10 adds rollouts that know the past of a service, drains that may precede a SIGTERM, events for the longest keys of adopted
	// caches and for those with a zero date, and the record that a cache has had the outbox table.
	Level10 = 10

	// Level11 adds the setting keep to caches that Quiesce writes, and their memory of the form that their earlier values have.
	Level11 = 11
)
