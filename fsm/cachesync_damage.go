package fsm

// Damage is a set of what may be wrong with the keys of a cache. Every decision about a repair reads this set, and none reads a cause.
// A cause only adds to the set, so the order of causes does not matter, and none takes away what another one needs.
type Damage uint32

// The members of the set. They are stored, so add new ones at the end.
const (
	DamageStale      Damage = 1 << iota // the keys of rows may be wrong, so barriers wait for the repair
	DamageUnreadable                    // so may values that cannot be compared, which the repair therefore invalidates
	DamageOrphans                       // there may be keys without a row, so the repair scans Redis
	DamageMissed                        // changes of the table were not delivered
	DamageValues                        // rows that still exist have got other values
	DamageRowsGone                      // rows may be gone, so a key without a row may have been a cached row

	DamageProven      // ordinary writes explain why rows are gone
	DamageUnproven    // rows may be gone for a reason that no log shows
	DamageDropped     // the whole database was dropped, so all its former rows are certainly gone
	DamageOtherServer // MySQL may be another server, with other data
	DamageOlderKeys   // Redis had keys without a row before any cause could explain them

	DamageKeysAbsent  // some rows lack their keys
	DamageEmptied     // so many do that the repair writes them without a confirmation
	DamageRequested   // somebody has added or changed the cache
	DamageSpotted     // a spot check has found wrong keys, which another program may have written
	DamageOrphansLeft // a repair has found keys of deleted rows that it may not remove
	DamageOutbox      // the outbox table was missing
	DamageByStatement // DDL has removed rows, which also explains a new identity of their table
)

// These are the usual kinds of harm. A watcher that words a cause itself chooses one of them.
const (
	// OfUnknownChanges means that any row may have changed or gone, as after a swap of tables or a gap in the log.
	OfUnknownChanges = missedChanges | DamageRowsGone | DamageUnproven
	// OfDeletions means that ordinary writes have changed or deleted unknown rows, as a cascade does.
	OfDeletions = missedChanges | DamageRowsGone | DamageProven
	// OfTruncation means TRUNCATE or DROP PARTITION.
	OfTruncation = OfDeletions | DamageByStatement
	// OfUpdates means that ordinary writes have changed unknown rows, and have deleted none.
	OfUpdates = missedChanges | DamageValues | DamageProven
	// OfMigration means that values may have changed, but that no row has gone or has got other keys.
	OfMigration = missedChanges | DamageValues
	// OfDroppedColumn means that no change was missed. Values may only have a column that their table has lost.
	OfDroppedColumn = DamageUnreadable | DamageOrphans | DamageValues
	// OfDroppedDatabase means DROP DATABASE.
	OfDroppedDatabase = OfDeletions | DamageDropped
	// OfWrongValues means that a comparison finds all wrong keys, so that none has to be invalidated unchecked.
	OfWrongValues = DamageStale | DamageSpotted
	// OfOtherServer means that MySQL has restarted or failed over, and may have lost commits.
	OfOtherServer = OfUnknownChanges | DamageOtherServer
	// OfNewShard means that a table has appeared with rows. No key can have lost its row by that.
	OfNewShard = DamageStale | DamageUnreadable | DamageEmptied

	missedChanges = DamageStale | DamageUnreadable | DamageOrphans | DamageMissed
)

// damages has what each cause does to a cache, if it asks for a repair (need), and if it only records a gap (miss).
var damages = map[CauseCode]struct{ need, miss Damage }{
	CauseDescribed: {need: OfUnknownChanges, miss: DamageMissed},

	CauseFlushed:     {need: missedChanges | DamageRowsGone | DamageEmptied},
	CauseOutOfMemory: {miss: DamageKeysAbsent},
	CauseMemoryFreed: {need: DamageStale | DamageUnreadable | DamageOrphans | DamageKeysAbsent},
	CauseSpotted:     {need: OfUnknownChanges&^DamageMissed | DamageSpotted},
	CauseOrphansLeft: {need: OfUnknownChanges, miss: DamageOrphansLeft | DamageOrphans},
	CauseOtherType:   {miss: DamageMissed},

	CauseTableChanged:  {need: OfUnknownChanges},
	CauseWrongTriggers: {need: OfUnknownChanges},
	CauseOutboxMissing: {miss: DamageMissed | DamageOrphans | DamageOutbox},
	CauseOutboxBack:    {need: OfUnknownChanges | DamageOutbox},
	CauseShardFits:     {need: OfUnknownChanges},
	CauseShardSpelling: {need: OfDeletions},
	CauseReactivated:   {need: OfUnknownChanges},

	CauseFill:             {need: DamageStale | DamageRequested}, // PutCache adds what its plan has found
	CauseInherited:        {miss: DamageMissed},
	CauseOtherShards:      {need: OfUnknownChanges},
	CauseFanOutsRevised:   {need: OfDeletions},
	CauseFanOutsFull:      {need: OfDeletions},
	CauseRepeatsFull:      {need: OfDeletions},
	CauseDiscarded:        {miss: DamageMissed},
	CauseRemovalAbandoned: {need: DamageStale | DamageKeysAbsent},
	CauseRestored:         {need: OfUnknownChanges},
}

// HasAny reports whether the set has any of some members.
func (d Damage) HasAny(members Damage) bool { return d&members != 0 }

// IsRoutine reports whether the leader may delete its own values of rows that are gone, without a person's approval (G12). That takes
// a proof that rows were deleted, and no cause that could have hidden rows. After DROP DATABASE, the statements that build the tables
// again hide none, because there were none left.
func (d Damage) IsRoutine() bool {
	mayHideRows := d.HasAny(DamageUnproven) && !d.HasAny(DamageDropped)
	return d.HasAny(DamageProven) && !mayHideRows && !d.HasAny(DamageOtherServer|DamageOlderKeys)
}

// IsOnlyFill reports whether somebody has added or changed the cache, and nothing else has happened.
func (d Damage) IsOnlyFill() bool {
	return d.HasAny(DamageRequested) && !d.HasAny(DamageMissed|DamageSpotted|DamageKeysAbsent|DamageEmptied)
}

// gravity orders causes by how well they explain to a person what the repair does and asks.
func (d Damage) gravity() int {
	switch {
	case d.HasAny(DamageDropped | DamageOtherServer):
		return 4
	case d.HasAny(DamageMissed) && d.HasAny(DamageUnproven):
		return 3
	case d.HasAny(DamageMissed):
		return 2
	case d.HasAny(DamageStale):
		return 1
	}
	return 0
}

// Harm has the damage of some causes, and the one of them that is shown. Its zero value means that nothing has happened.
type Harm struct {
	Cause  Cause
	Damage Damage
}

// AsNeed returns what a cause does to a cache if it asks for a repair.
func (c Cause) AsNeed() Harm { return c.Does(damages[c.Code()].need) }

// AsMiss returns what a cause does to a cache if it only records a gap.
func (c Cause) AsMiss() Harm { return c.Does(damages[c.Code()].miss) }

// Does returns a cause with the damage that its watcher has found.
func (c Cause) Does(damage Damage) Harm {
	if c == "" {
		return Harm{}
	}
	return Harm{Cause: c, Damage: damage}
}

// Add returns the harm of two causes, and is the only function that merges any. It shows the graver cause, or else its receiver's.
func (h Harm) Add(other Harm) Harm {
	if h.Cause == "" || other.Damage.gravity() > h.Damage.gravity() {
		h.Cause = other.Cause
	}
	h.Damage |= other.Damage
	return h
}

// JoinCauses makes the state merge causes by their damage from now on. The leader logs it once the cluster has a cache.
// Until then, the rules of old_needs.go apply.
type JoinCauses struct{}

const ruleJoinsCauses = "joins_causes"

func (JoinCauses) kind() Kind { return kindJoinCauses }

func (JoinCauses) apply(s *cachesync) Result {
	s.rules.set(ruleJoinsCauses, true)
	return Result{}
}

// JoinsCauses reports whether [JoinCauses] was applied.
func (s *cachesync) JoinsCauses() bool { return s.rules.has(ruleJoinsCauses) }
