package api

// States of a cache.
const (
	CacheInStep    = "in_step"   // all evidence says that it follows its table
	CacheBehind    = "behind"    // changes are known to wait, or a server does not answer
	CacheRepairing = "repairing" // it may have missed changes, and a reconciliation is at work
	CacheDifferent = "different" // keys are known to be wrong or missing until somebody acts
	CacheUnknown   = "unknown"   // evidence is missing
)

// Reasons why a cache is not in step. Later versions may add more.
const (
	CacheCatchingUp        = "catching_up"          // the leader has not followed the latest changes to Redis yet
	CacheTargetSilent      = "target_silent"        // Redis has not answered as a primary, or refuses writes
	CacheSourceSilent      = "source_silent"        // MySQL has not answered as a primary
	CacheChangesUnread     = "changes_unread"       // the binary log or the outbox table has not been read to its end
	CacheTransactionOpen   = "transaction_open"     // a transaction with prepared events has not ended
	CacheEventsPending     = "events_pending"       // events wait for delivery
	CachePaused            = "paused"               // somebody has paused deliveries
	CacheRemoving          = "removing"             // the leader is deleting its keys, and then removes it
	CacheOutboxFull        = "outbox_full"          // it has used up its share of the outbox, and is reconciled later
	CacheTableChanged      = "table_changed"        // the table no longer fits the mapping
	CacheWayBroken         = "way_broken"           // changes do not arrive: a trigger is missing, or the binary log cannot be read
	CacheNeedsRepair       = "needs_reconciliation" // it may have missed changes, and the leader reconciles it
	CacheRepairPostponed   = "repair_postponed"     // the same, but that reconciliation has to wait
	CacheRepairPaused      = "repair_paused"        // somebody has paused its reconciliation
	CacheAwaitsApproval    = "awaiting_approval"    // its reconciliation awaits approval
	CacheDeadLetters       = "dead_letters"         // some rows could not be written
	CacheChangesMissed     = "changes_missed"       // changes were refused, discarded or left out, and somebody has to start a repair
	CacheKeysDiffer        = "keys_differ"          // a reconciliation or a spot check has found differences that are not repaired yet
	CacheDirectEvents      = "direct_events"        // only applications report changes, so there can be no evidence
	CacheTableUnchecked    = "table_unchecked"      // this leader has not checked the table yet
	CacheWayUnverified     = "way_unverified"       // a fault of the table or of its triggers would go unnoticed
	CacheTargetUnverified  = "target_unverified"    // a loss of data in Redis would go unnoticed
	CacheRowsNotComparable = "rows_not_comparable"  // the last reconciliation could not compare some rows
	CacheNotSpotChecked    = "not_spot_checked"     // no spot check could look at it lately
	CacheOrphansUnseen     = "orphans_unseen"       // keys of deleted rows may be left, and the Redis account may not look for them
	CacheComparisonFailed  = "comparison_failed"    // the last reconciliation of the whole table has failed
	CacheNeverCompared     = "never_compared"       // no reconciliation has compared the table since the mapping was applied

	CacheNotSettled         = "not_settled"         // a long transaction or a replica that is behind lets readers get old rows
	CacheTransactionsUnseen = "transactions_unseen" // the account may not see which transactions are open
	CacheNoKeySeen          = "no_key_seen"         // Redis has had no key of a template, which may be misspelled
	CacheOldKeys            = "old_keys"            // keys from before the adoption may be stale, and their values cannot be compared
	CacheOtherSpelling      = "other_spelling"      // Redis has keys that spell their rows in a way that no change invalidates

	CacheKeysClaimed   = "keys_claimed"   // another cache, possibly of another cluster, uses the same keys
	CacheServersDiffer = "servers_differ" // the nodes mean different servers by the name of its source or target
	CacheTargetFull    = "target_full"    // Redis has no room for the keys of some rows, and does not evict others

	CacheShardUnexpected = "shard_unexpected" // a table that looks like a copy has become a shard
)

// Ways by which the changes of a table reach the cluster.
const (
	WayBinlog  = "binlog" // the leader reads the binary log
	WayTrigger = "trigger"
	WayOutbox  = "outbox" // the application writes the outbox table, or prepares its events
	WayDirect  = "direct" // the application sends events after its commit, so nobody knows of one that it has not sent
)

// Cache is what the leader knows about the keys of one mapping.
type Cache struct {
	Name         string      `json:"name" doc:"Of its mapping"`
	Way          string      `json:"way" doc:"How changes of the table arrive, such as trigger, outbox or direct"`
	State        string      `json:"state" enum:"in_step,behind,repairing,different,unknown" doc:"Only in_step means that nothing speaks against the cache"`
	CurrentAgeMs *uint64     `json:"current_age_ms,omitempty" doc:"Each change that was committed longer ago, and that the capture method can see, has reached Redis; absent if there is no such time"`
	CheckedAgeMs *uint64     `json:"checked_age_ms,omitempty" doc:"Since the leader last checked the table and its triggers; absent if it has not"`
	Compared     *Comparison `json:"compared,omitempty" doc:"The last reconciliation of the whole table; absent if there was none since the mapping was changed"`
	SpotChecks   *SpotChecks `json:"spot_checks,omitempty" doc:"How much the leader has compared between reconciliations; absent if the cache gets no spot checks"`
	Unseen       string      `json:"unseen,omitempty" doc:"What spot checks do not look at, and why. Damage there can go unnoticed while the cache is in step"`
	Example      *WrongKey   `json:"example,omitempty" doc:"A key that a spot check or a scan has found to be wrong. Only for callers who may operate the cache"`
	Reason       string      `json:"reason,omitempty" doc:"Why it is not in step, as a code that programs can rely on, such as way_broken. Later versions may add codes"`
	Why          string      `json:"why,omitempty" doc:"The same as a sentence, whose wording may change"`
	Next         string      `json:"next,omitempty" doc:"The command that helps; absent if waiting does"`
	Warning      string      `json:"warning,omitempty" doc:"A limit that it is about to reach"`
	Note         string      `json:"note,omitempty" doc:"What else a person should know, such as a new column that the values lack"`
	Routine      bool        `json:"routine,omitempty" doc:"With target_silent and source_silent: no fault is known, and the leader may only not have asked the server again yet"`

	SettledAgeMs *uint64 `json:"settled_age_ms,omitempty" doc:"For a cache that an application fills: no key holds, or can still get, an older form of a row whose last change was longer ago. Absent if there is no such time"`
	HeldBy       string  `json:"held_by,omitempty" doc:"The transaction or replica that keeps that time from advancing"`

	Shards int `json:"shards,omitempty" doc:"Number of its tables, if it is sharded"`

	RowsFrom string `json:"rows_from,omitempty" enum:"binlog,select" doc:"Where the leader usually gets a changed row. Absent if the cache only invalidates keys, or if that is not known yet"`
	WhyRead  string `json:"why_read,omitempty" doc:"With select: why the rows are not taken from the binary log"`

	TargetFull bool `json:"target_full,omitempty" doc:"The cache cannot become current until Redis has room for the keys that were left out. It is also set while the reason names a more urgent problem"`

	UncachedRow string `json:"uncached_row,omitempty" doc:"Values that identify a row which cannot be cached, for people. Barriers do not cover such a row. Only for callers who may operate the cache"`

	Incident *Incident    `json:"incident,omitempty" doc:"The failure of a server that is behind the reason"`
	Pause    *OutboxPause `json:"pause,omitempty" doc:"With the reason paused, if the caller may read what was paused"`
}

// The values of Cache.RowsFrom.
const (
	RowsFromBinlog = "binlog"
	RowsFromSelect = "select"
)

// SpotChecks describes how much of a cache the present leader has compared between reconciliations.
type SpotChecks struct {
	Rows           uint64  `json:"rows" doc:"That it has compared in the last hour. A row counts each time"`
	Different      uint64  `json:"different" doc:"Differences that it has confirmed in that time"`
	AgeMs          *uint64 `json:"age_ms,omitempty" doc:"Since the last look; absent if there was none"`
	AllRowsEveryMs uint64  `json:"all_rows_every_ms" doc:"At the present pace, a single wrong key is found within this time"`
	TableEveryMs   uint64  `json:"table_every_ms,omitempty" doc:"The same without keys that have no row, which only a scan of all keys in Redis finds"`
}

// WrongKey is a key that differs from its row.
type WrongKey struct {
	Key   string `json:"key" doc:"The key, or its template if the key may contain a secret or personal data"`
	Class string `json:"class" doc:"stale, missing, wrong_type, no_ttl, wrong_ttl, spelling, or orphan for a key without a row"`
}

// Comparison is the result of a reconciliation of a whole table.
type Comparison struct {
	Reconciliation uint64 `json:"reconciliation" doc:"Its id"`
	AgeMs          uint64 `json:"age_ms" doc:"Since its end"`
	Rows           uint64 `json:"rows" doc:"That it compared"`
	Different      uint64 `json:"different" doc:"Rows whose keys differed, and keys without a row"`
	Repaired       bool   `json:"repaired" doc:"It repaired what differed, and those repairs have certainly reached Redis"`
	Orphans        bool   `json:"orphans" doc:"It looked for keys without a row"`

	UncheckedKeys uint64 `json:"unchecked_keys,omitempty" doc:"Keys that it took for stale without a comparison. They are not among the differences"`
	ValuesUnread  bool   `json:"values_unread,omitempty" doc:"It compared no value, because only the application can read them. Only keys without a row count as different"`
}

// Caches has the caches in the order of their names.
type Caches struct {
	Caches []Cache `json:"caches" doc:"Those that the caller may read"`

	FormerKeys []FormerKeys `json:"former_keys,omitempty" doc:"What these caches, and removed ones, have left in Redis"`
	ReadOnly   bool         `json:"read_only,omitempty" doc:"The caller may operate no source, so it cannot add or change a cache"`
}

// FormerKeys are keys that a cache has written before it was changed or removed. A cleanup with these fields removes them.
type FormerKeys struct {
	Cache     string   `json:"cache" doc:"Name of the cache, which may have been removed"`
	Target    string   `json:"target"`
	Templates []string `json:"templates" doc:"Those that the keys had"`
	Patterns  []string `json:"patterns"`
	Owned     bool     `json:"owned" doc:"No other program had keys of this form"`
	Note      string   `json:"note" doc:"The same as a sentence, with the command that removes them"`

	Updated bool   `json:"updated,omitempty" doc:"The cache still writes them, until a cleanup begins to remove them"`
	Cleanup uint64 `json:"cleanup,omitempty" doc:"The id of the cleanup that waits to remove them"`
}

// WaitCache asks to wait until a cache has all changes that were committed before the request.
type WaitCache struct {
	WaitMs   uint64 `json:"wait_ms" minimum:"1" maximum:"60000" doc:"Longest time to wait"`
	BeforeMs uint64 `json:"before_ms,omitempty" maximum:"86400000" doc:"Changes of this last time need not have arrived: a repeated request says here how long ago the first one was sent"`
}

// CacheWaited is the answer to WaitCache.
type CacheWaited struct {
	Current bool  `json:"current" doc:"The changes have reached Redis; otherwise the cache says why not"`
	Cache   Cache `json:"cache" doc:"At the end of the wait"`
}

// RepairCache asks for the reconciliation that makes a cache right. The server chooses its mode and scope.
type RepairCache struct {
	DryRun bool   `json:"dry_run,omitempty" doc:"Only report what differs"`
	Rate   uint64 `json:"rate,omitempty" maximum:"9007199254740991" doc:"Rows, or keys, per second. Default: as many as the load allows, or 1,000 if the keys of all rows are removed"`
	All    bool   `json:"all,omitempty" doc:"Need no approval for the number of repairs. Keys without a row that the cache does not own still need one"`
}

// RepairRemovalRateDefault is the default of [RepairCache.Rate] for a cache of mode invalidate.
const RepairRemovalRateDefault = 1_000

// CacheHistory is the last hour of a cache, as far as the present leader has seen it.
type CacheHistory struct {
	Samples []CacheSample `json:"samples" doc:"One for every ten seconds, the oldest first"`
}

// CacheSample describes a cache at one moment.
type CacheSample struct {
	AgeMs            uint64  `json:"age_ms"`
	ChangesPerSecond float64 `json:"changes_per_second" doc:"Rows that were delivered since the sample before"`
	DelayMs          *uint64 `json:"delay_ms,omitempty" doc:"Its current_age_ms, or 0 if it was idle and not behind; absent if that was unknown"`
}
