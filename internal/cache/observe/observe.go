// Package observe has what the leader's watchers find out about a cache: their reports, and the commands that record a finding. Each
// function that returns a command is one use of [fsm.ObserveTable], and sets the fields that belong together.
package observe

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// RepairNeeded records that any key of a cache may be stale.
func RepairNeeded(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Need: cause}
}

// ComparisonNeeded is [RepairNeeded] for stale keys that a comparison finds, so that no key is deleted unchecked.
func ComparisonNeeded(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Need: cause, OnlyWrong: true}
}

// RefillNeeded records that the keys of some rows were invalidated instead of written. That loses no row, so it causes no question.
func RefillNeeded(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Need: cause, Overflow: true, KeepsRows: true, Fill: true}
}

// RepeatsLeftOut records that some changes get no second delivery, so that a repair must look for the values of slow readers.
func RepeatsLeftOut(cache string) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Need: fsm.CauseRepeatsFull.Cause(), Overflow: true}
}

// Gap records that a change was not delivered.
func Gap(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Miss: cause}
}

// GapWithDeletions is [Gap] for changes that may have deleted rows.
func GapWithDeletions(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Miss: cause, Overflow: true}
}

// Overflow records that changes were left out of a full outbox, and that a repair must take their place.
func Overflow(cache string, cause fsm.Cause) fsm.ObserveTable {
	return fsm.ObserveTable{Mapping: cache, Need: cause, Miss: cause, Overflow: true}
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
	return fsm.ObserveTable{Mapping: cache, Need: cause, OutboxID: new(string)}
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
