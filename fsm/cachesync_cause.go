package fsm

// Cause is why a cache needs a reconciliation or has a gap, in the form in which the state stores it. Package explain has the words
// for people. Decisions read the [Damage] of a cause instead.
type Cause string

// CauseCode names a kind of cause. The API shows these codes, so they must not change.
type CauseCode string

// CauseDescribed is the code of a cause that its watcher words itself, such as a statement in the binary log. Its detail is that sentence.
const CauseDescribed CauseCode = "described"

// The causes that concern Redis.
const (
	CauseFlushed     CauseCode = "flushed"       // a marker is gone from a server that is still the same
	CauseOutOfMemory CauseCode = "out_of_memory" // keys were left out
	CauseMemoryFreed CauseCode = "memory_freed"  // there is room for them again
	CauseSpotted     CauseCode = "spotted"       // a spot check has found more wrong keys than it repairs by events
	CauseOrphansLeft CauseCode = "orphans_left"
	CauseOtherType   CauseCode = "other_type" // the key of a changed row was not invalidated; the detail names it
)

// The causes that concern MySQL.
const (
	CauseTableChanged  CauseCode = "table_changed" // see [TableChangeOf] for the detail
	CauseWrongTriggers CauseCode = "wrong_triggers"
	CauseOutboxMissing CauseCode = "outbox_missing"
	CauseOutboxBack    CauseCode = "outbox_back"
	CauseShardFits     CauseCode = "shard_fits"
	CauseShardSpelling CauseCode = "shard_spelling"

	// CauseReactivated means that a cache follows a template again that a migration had made inactive. Only that template can have missed
	// a deletion, so the repair asks before it deletes a key without a row. No entry below level 8 has it.
	CauseReactivated CauseCode = "reactivated"
)

// The causes that lie in the cluster.
const (
	CauseFill             CauseCode = "fill"      // somebody has added or changed the cache
	CauseInherited        CauseCode = "inherited" // wrong keys of the cache's former revision
	CauseOtherShards      CauseCode = "other_shards"
	CauseFanOutsRevised   CauseCode = "fan_outs_revised"
	CauseFanOutsFull      CauseCode = "fan_outs_full"
	CauseRepeatsFull      CauseCode = "repeats_full"
	CauseDiscarded        CauseCode = "discarded" // dead letters
	CauseRemovalAbandoned CauseCode = "removal_abandoned"
	CauseRestored         CauseCode = "restored"
)

// TableChange describes a migration after which a cache no longer fits its table.
type TableChange struct {
	What   string // such as "column price is gone"; with [RemedyRestore], the names of the tables
	Remedy Remedy
}

// Remedy is what a person has to do about a [TableChange].
type Remedy int

// The remedies.
const (
	RemedyUnknown Remedy = iota // none is needed, or the stored text was cut off before it
	RemedyConfirm               // the cache can use the new columns, but its values or keys change
	RemedyRevise                // the cache must be declared differently
	RemedyRestore               // the table is gone
)
