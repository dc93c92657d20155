// Package observe has what the leader's watchers find out about a cache: their reports, and the commands that record a finding. Each
// function that returns a command is one use of [fsm.ObserveTable], and sets the fields that belong together.
package observe

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Harmed records that a cache needs a repair for some damage.
func Harmed(cache string, harm fsm.Harm) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache}.WithNeed(harm)
}

// RepairNeeded is [Harmed] with the usual damage of a cause.
func RepairNeeded(cache string, cause fsm.Cause) fsm.ObserveTable {
	return Harmed(cache, cause.AsNeed())
}

// RefillNeeded records that the keys of some rows were invalidated instead of written. That loses no row, so it causes no question.
// If keys of the cache may be absent, they stay so, because a backfill would copy the whole table.
func RefillNeeded(cache string, spec mapping.Spec, cause fsm.Cause) fsm.ObserveTable {
	command := Harmed(cache, cause.Does(fsm.OfUpdates))
	command.Fill = spec.Fills()
	return command
}

// Gap records that a change was not delivered.
func Gap(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache}.WithMiss(cause.AsMiss())
}

// GapWithDeletions is [Gap] for changes that may have deleted rows.
func GapWithDeletions(cache string, cause fsm.Cause) fsm.ObserveTable {
	command := Gap(cache, cause)
	command.MissDamage |= fsm.DamageOrphans
	return command
}

// Overflow records that changes were left out of a full outbox, and that a repair must take their place.
func Overflow(cache string, cause fsm.Cause) fsm.ObserveTable {
	return GapWithDeletions(cache, cause).WithNeed(cause.Does(fsm.OfDeletions))
}

// Misspelled records a key without an expiry that no change of its row invalidates, or with "" that there is none any more. It is refused
// if the record has changed since.
func Misspelled(record fsm.Mapping, key string) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: record.Name, Index: record.Index, Changed: record.Changed, Misspelled: &key}
}

// SpotCheck records the wrong key that a spot check has found. One without a key withdraws the last finding.
func SpotCheck(cache string, spotted *fsm.Spotted) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Spotted: spotted}
}

// HadOutbox records that the outbox table of a cache exists.
func HadOutbox(cache string) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, HadOutbox: true}
}

// OutboxReturned is [RepairNeeded] for an outbox table that was created anew. It forgets the former table, so that the new one causes
// no second repair.
func OutboxReturned(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, OutboxID: new(string)}.WithNeed(cause.AsNeed())
}

// Origin records where the changes of a cache come from.
func Origin(cache, origin string) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Origin: origin}
}

// TemplatesMatched records whether Redis has had keys of the cache's templates. It is refused if the record has changed since.
func TemplatesMatched(record fsm.Mapping, matched bool) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: record.Name, Index: record.Index, Changed: record.Changed, Matched: &matched}
}

// OldKeysExpire records how much longer the keys from before the adoption of a cache can exist. It is refused if the record has changed since.
func OldKeysExpire(record fsm.Mapping, withinMs uint64) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: record.Name, Index: record.Index, Changed: record.Changed, OldKeysLastMs: max(1, withinMs)}
}

// ResidueGone ends the residue of a cache. It is refused if the record has changed since.
func ResidueGone(record fsm.Mapping) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: record.Name, Index: record.Index, ResidueGone: true}
}

// Shards records the columns of a sharded cache, and the tables that do not fit them. It is refused if the record has changed since.
func Shards(record fsm.Mapping, columns []byte, misfits []fsm.Misfit) fsm.ObserveTable {
	all := append([]fsm.Misfit{}, misfits...) // nil would be decoded as "unchanged"
	return fsm.ObserveTable{Mapping: record.Name, Index: record.Index, Columns: columns, Misfits: &all}
}

// TableChange returns why a cache no longer fits its table. The result of the comparison must have Changed.
func TableChange(followed mapping.Followed) fsm.TableChange {
	if followed.CanConfirm {
		return fsm.TableChange{What: followed.Changed, Remedy: fsm.RemedyConfirm}
	}
	return fsm.TableChange{What: followed.Changed, Remedy: fsm.RemedyRevise}
}
