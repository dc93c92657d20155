package explain

import (
	"slices"

	"github.com/quiescehq/quiesce/client/api"
)

// unusedBelow has, for each level of the log, what the nodes would do by themselves with that level and do not do below it.
// Add a sentence here when something in the background begins to depend on a new command or field.
var unusedBelow = [...][]string{
	1: {
		"An access token can fill the whole state, because the shares of tokens are not counted.",
		"A failing ready check does not take an instance out of service.",
		"The cluster does not remember which changes a cache may have missed.",
	},
	3: {
		"A lost instance that comes back does not keep its place in a rollout.",
		"The drain of a command under quiesce run can be undone after its signal; the instance then drains again.",
		"A grant that never reached its caller keeps its minimum hold, so a scheduled job can be left out.",
		"Removing the keys of rows that a cascade has deleted can need an approval.",
		"A cache whose events are not delivered can fill the outbox and stop the other caches.",
		"A new leader does not know which wrong keys the spot checks of the former one have found.",
		"A change of a cache that an application fills is delivered only once, so a slow reader can cache a stale value.",
		"Each change from the binary log goes through the cluster's log and leaves a guard key in Redis, which takes longer.",
		"A new leader leaves it to the spot checks to notice a restored embedded table, or a move to another Galera node.",
	},
	4: {
		"The cluster does not remember which file has declared a cache or a service, so apply --prune removes nothing.",
	},
	5: {
		"Several wrong keys in an adopted cache cause the invalidation of all its keys that cannot be verified.",
		"Without CLIENT TRACKING, a cache with a prefix counts as behind for as long as its table is written.",
	},
	6: {
		"If a cache gets other key columns, all its keys are repaired; after mapping put, the status gives other shards as the cause.",
		"Each change of an adopted cache goes through the cluster's log three times, which takes longer.",
		"After DROP COLUMN, no barrier passes until the keys of the table's adopted caches have been removed.",
	},
	7: {
		"The leader cannot remove a cache with its keys by itself, so an interrupted cache rm --keys must be run again.",
		"The repair of an adopted cache counts only those keys without a row that need an approval.",
		"Crashes are not recorded, so a rollout can promote a release that does not stay up.",
		"An adopted cache cannot invalidate a row whose key columns have more than 512 bytes.",
	},
	8: {
		"A rollout fails if an instance of the former release crashes, and a retry or a rollback may begin with a healthy instance.",
		"A process that has died can become available while its lease lasts.",
		"The leader has to estimate which transactions a draining instance has given up.",
		"An adopted cache stops if a migration drops a column of its keys, changes its primary key, or changes whether its keys ignore case.",
		"The repair after any migration may ask about keys without a row.",
		"After TRUNCATE or DROP PARTITION, a write-through cache can wait for an approval.",
		"The leader does not check again whether the findings of a reconciliation still hold.",
	},
	9: {
		"An adopted cache forgets the former type of a key column, so it does not notice when a dropped one returns with another type.",
		"If a table has a row that cannot be cached, the findings of its reconciliations do not end by themselves.",
		"The differences that a cancelled or partial reconciliation has found are forgotten when the history is full.",
		"A rollout can take an instance that keeps crashing for a scale-down, and succeed without it.",
		"The cluster does not record the release that an instance reports.",
	},
	10: {
		"An adopted cache cannot invalidate a key with a zero date, more than 255 characters of a column, or more than 1,280 bytes.",
		"A new leader does not notice that the outbox table was dropped before it began to lead.",
		"A host that is down keeps a rollout with a canary from restarting any other instance.",
		"With --release, a retry does not restart an instance that has the release and is not ready.",
	},
	11: {
		"A write-through cache that gains a column, or gains or loses its TTL, can ask before it deletes its earlier values of deleted rows.",
	},
}

// AwaitingUpgrade returns what is different while the cluster uses only the commands up to a level.
func AwaitingUpgrade(level int) []string {
	return slices.Concat(unusedBelow[min(level+1, len(unusedBelow)):]...)
}

// Upgrade returns a cause if an upgrade is not finished.
func Upgrade(c api.Cluster) []api.Why {
	if c.WayBack != api.WayBackOpen {
		return nil
	}
	why := api.Why{
		Text: "An upgrade is not finished, so the nodes can still go back to the earlier version.",
		Next: "When you are sure that you will not go back: quiesce upgrade finish",
	}
	if n := len(c.OlderNodes); n > 0 {
		why.Next = "Upgrade " + joined(c.OlderNodes) + ", and then finish: quiesce upgrade finish"
	}
	for _, sentence := range c.AwaitingUpgrade {
		why.Children = append(why.Children, api.Why{Text: sentence})
	}
	return []api.Why{why}
}
