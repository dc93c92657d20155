package api

// States of a cache.
const (
	CacheInStep    = "in_step"   // all evidence says that it follows its table
	CacheBehind    = "behind"    // changes are known to wait, or a server does not answer
	CacheRepairing = "repairing" // it may have missed changes, and a reconciliation is at work
	CacheDifferent = "different" // keys are known to be wrong or missing until somebody acts
	CacheUnknown   = "unknown"   // evidence is missing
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
	CurrentAgeMs *uint64     `json:"current_age_ms,omitempty" doc:"Each change that was committed longer ago, and that the way can see, has reached Redis; absent if there is no such time"`
	CheckedAgeMs *uint64     `json:"checked_age_ms,omitempty" doc:"Since the leader last checked the table and its triggers; absent if it has not"`
	Compared     *Comparison `json:"compared,omitempty" doc:"The last reconciliation of the whole table; absent if there was none since the mapping was changed"`
	Why          string      `json:"why,omitempty" doc:"Why it is not in step"`
	Next         string      `json:"next,omitempty" doc:"The command that helps; absent if waiting does"`
}

// Comparison is the result of a reconciliation of a whole table.
type Comparison struct {
	Reconciliation uint64 `json:"reconciliation" doc:"Its id"`
	AgeMs          uint64 `json:"age_ms" doc:"Since its end"`
	Rows           uint64 `json:"rows" doc:"That it compared"`
	Different      uint64 `json:"different" doc:"Rows whose keys differed, and keys without a row"`
	Repaired       bool   `json:"repaired" doc:"It repaired what differed"`
	Orphans        bool   `json:"orphans" doc:"It looked for keys without a row"`
}

// Caches has the caches in the order of their names.
type Caches struct {
	Caches []Cache `json:"caches" doc:"Those that the caller may read"`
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
