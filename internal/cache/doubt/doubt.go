// Package doubt reads from the replicated state whether the keys of a cache may be wrong: because it has missed changes, or because a
// reconciliation has found wrong keys that nothing has repaired. It does no I/O, and knows nothing of what the watchers see.
//
// One rule ends every doubt about a cache: its keys were since invalidated, rewritten, compared or found absent, or a person has said
// so. The state ends a doubt when it keeps the result of a reconciliation, so this package says which results it may keep, and which
// findings are still open. contributing/races.md lists all places that end a doubt.
package doubt

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Record is what the state says about one cache. The state is only read.
type Record struct {
	State      *fsm.State
	Mapping    fsm.Mapping
	Spec       mapping.Spec
	Unfinished fsm.Reconciliation // of the mapping; zero if there is none
	Abandoned  fsm.Reconciliation // has found wrong keys that are still open, and was cancelled, has failed, or has read only some rows
}

func recordOf(s *fsm.State, m fsm.Mapping) Record {
	return RunsOf(s).Record(s, m, mapping.SpecOf(m.Spec))
}

// IsInDoubt reports whether the state has a gap or an unrepaired finding of a cache, which a reconciliation of its whole table ends.
func IsInDoubt(s *fsm.State, m fsm.Mapping) bool {
	r := recordOf(s, m)
	hasGap := m.Miss.Damage().HasAny(fsm.DamageMissed | fsm.DamageOrphansLeft)
	return hasGap || m.Spotted != nil || LeftUnrepaired(m.Compared, r.Spec) || r.AbandonedWrongKeys()
}

// CoversDoubts reports whether a reconciliation looks at all keys that are in doubt, so that its result may be kept.
func CoversDoubts(s *fsm.State, p fsm.Reconciliation) bool {
	m, _ := s.Mapping(p.Mapping)
	r := recordOf(s, m)

	overlooksGap := p.Mode == fsm.ReconciliationDryRun && r.HasInvisibleGap()
	overlooksOrphans := !p.Orphans && r.AbandonedWrongKeys() && r.LeavesOrphans(r.Abandoned)
	return !overlooksGap && !overlooksOrphans
}

// HasInvisibleGap reports whether missed changes may concern keys that no comparison of rows reaches: the keys under a prefix or for
// the whole table, or the keys of a shard for which the cache has no room.
func (r *Record) HasInvisibleGap() bool {
	m := r.Mapping
	if !HasMissedChanges(m) {
		return false
	}
	return r.Spec.HasTableKeys() || (m.Sharded() && r.State.ShardRoom(m.Name) == 0)
}

// KeepsDeletedRows reports whether Redis has keys of deleted rows that the cache may not remove. Earlier releases logged no
// miss for them, so the cause of the last reconciliation counts too.
func (r *Record) KeepsDeletedRows() bool {
	if HasOrphansLeft(r.Mapping) {
		return true
	}

	last := r.Mapping.Compared
	if last == nil || last.OrphansLeft == 0 {
		return false
	}
	p, _ := r.State.Reconciliation(last.Reconciliation)
	return FollowsMissedChanges(p, r.Mapping)
}

// FindsUnrepaired reports whether the present reconciliation has found wrong keys, so that the cache is not right before its end. A
// scheduled reconciliation may run for hours, so its differences count only until they have their events.
func (r *Record) FindsUnrepaired() bool {
	p := r.Unfinished
	repairsAsItGoes := p.IsScheduled() && p.Mode != fsm.ReconciliationDryRun && p.ApprovalFor != fsm.ApproveCap
	return (r.leavesWrongRows(p) && !repairsAsItGoes) || r.LeavesOrphans(p)
}

// LeftUnrepaired reports whether a comparison has left wrong keys. It may be nil.
func LeftUnrepaired(last *fsm.Comparison, spec mapping.Spec) bool {
	if last == nil {
		return false
	}

	wrongRows := last.Different
	if last.Orphans {
		wrongRows -= min(wrongRows, last.OrphansLeft)
	}
	wrongOrphans := (last.OrphansLeft > 0 && orphansAreWrong(spec)) || SkippedOrphans(last, spec)
	leftWrongRows := wrongRows > 0 && !last.Repaired
	return leftWrongRows || wrongOrphans || last.OrphansUnseen
}

// SkippedOrphans reports whether the repair of an adopted cache has left its orphans. The repairs of earlier releases only counted them.
func SkippedOrphans(last *fsm.Comparison, spec mapping.Spec) bool {
	return last != nil && last.OrphansLeft > 0 && last.Repaired && spec.Mode == mapping.Invalidate
}

// AbandonedWrongKeys reports whether a reconciliation has found wrong keys since the last whole one, and has ended without a repair.
func (r *Record) AbandonedWrongKeys() bool { return r.Abandoned.ID != 0 }

// leavesWrongRows reports whether a reconciliation has found rows whose keys are still wrong.
func (r *Record) leavesWrongRows(p fsm.Reconciliation) bool {
	return p.Divergent()-p.AllOrphans() > p.Unchecked.Rows && !r.hasRepairedRows(p)
}

// hasRepairedRows reports whether a reconciliation of an adopted cache has only keys without a row left to deal with.
func (r *Record) hasRepairedRows(p fsm.Reconciliation) bool {
	return r.Spec.Mode == mapping.Invalidate && p.Mode != fsm.ReconciliationDryRun && p.Phase == fsm.ReconciliationKeys
}

// InheritedMiss returns why the keys of a mapping will still be wrong under its next revision, or nil. A new revision forgets the
// comparisons of the former one.
func InheritedMiss(s *fsm.State, m fsm.Mapping) *fsm.InheritedMiss {
	r := recordOf(s, m)
	compared := LeftUnrepaired(m.Compared, r.Spec)
	spotted := m.Spotted != nil && !MayBeForeign(m.Spotted.Class, r.Spec)
	interrupted := r.FindsUnrepaired() && !r.Unfinished.IsAutomatic() // the need of an automatic one stays

	switch {
	case m.Miss != nil:
		return &fsm.InheritedMiss{Cause: m.Miss.Cause, Orphans: m.Miss.Damage().HasAny(fsm.DamageOrphans)}
	case compared && (m.Compared.OrphansLeft > 0 || m.Compared.OrphansUnseen), spotted && m.Spotted.Class == spot.ClassOrphan:
		return InheritedOrphans()
	case r.LeavesOrphans(r.Abandoned), interrupted && r.LeavesOrphans(r.Unfinished):
		return InheritedOrphans()
	case compared, spotted, interrupted, r.AbandonedWrongKeys():
		return &fsm.InheritedMiss{Cause: fsm.CauseInherited.Cause()}
	}
	return nil
}
