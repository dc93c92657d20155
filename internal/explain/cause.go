package explain

import "github.com/quiescehq/quiesce/fsm"

// No decision depends on these words, so they may change freely.
var causes = map[fsm.CauseCode]string{
	fsm.CauseFlushed:          "Redis was flushed, or has evicted keys",
	fsm.CauseOutOfMemory:      "Redis has used 90 % of its maxmemory, so the keys of some rows were not added",
	fsm.CauseMemoryFreed:      "Redis has room again for the keys that were left out",
	fsm.CauseSpotted:          "a spot check has found keys that differ from the table",
	fsm.CauseOrphansLeft:      "keys of deleted rows are left in Redis",
	fsm.CauseOtherType:        "a key of another type was not removed: ",
	fsm.CauseWrongTriggers:    "its triggers were missing or outdated for a time",
	fsm.CauseOutboxMissing:    "changes may have been lost with the outbox table",
	fsm.CauseOutboxBack:       "the outbox table was missing for a time",
	fsm.CauseShardFits:        "a shard fits the cache again, and was not compared meanwhile",
	fsm.CauseShardSpelling:    "the application spells the name of a shard with capital letters, so those keys have missed its changes",
	fsm.CauseReactivated:      "some of its keys were not invalidated after a migration",
	fsm.CauseFill:             "the cache was added or changed",
	fsm.CauseInherited:        "wrong keys were found before the cache was changed, and were not repaired",
	fsm.CauseOtherShards:      "the cache now names other shards",
	fsm.CauseFanOutsRevised:   "the cache was changed before all children of a changed parent were delivered",
	fsm.CauseFanOutsFull:      "more parents have changed than Quiesce can remember until it has looked up their children",
	fsm.CauseRepeatsFull:      "more rows have changed than Quiesce can remember for their delayed second invalidation",
	fsm.CauseDiscarded:        "dead letters were discarded",
	fsm.CauseRemovalAbandoned: "a removal that did not finish may have deleted some of its keys",
	fsm.CauseRestored:         "the cluster was restored to an earlier state",
}

// Cause returns why a cache needs a reconciliation or has a gap, as a clause. It returns "" if there is no cause.
func Cause(c fsm.Cause) string {
	if c.Code() == fsm.CauseTableChanged {
		return "the table changed: " + TableChange(fsm.TableChangeOf(c.Detail()))
	}
	return causes[c.Code()] + c.Detail()
}

// TableChange returns what a migration has changed, and what to do about it.
func TableChange(c fsm.TableChange) string {
	switch c.Remedy {
	case fsm.RemedyConfirm:
		return c.What + "; declare the cache again if its readers can take that, or change the table back"
	case fsm.RemedyRevise:
		return c.What + "; change the table back, or declare a cache that fits it"
	case fsm.RemedyRestore:
		return c.What + " is gone, or the source's account may not see it; bring it back, or declare the cache for another table"
	}
	return c.What
}

// Inactive returns what a migration has done to the keys of an adopted cache, as a clause.
func Inactive(m fsm.Mapping) string {
	if m.IsRespelled() {
		return "after a migration, its keys have another form: " + m.InactiveDetail()
	}
	return m.InactiveDetail()
}
