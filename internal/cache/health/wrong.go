package health

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A cache can receive every new change and still have keys that are known to be wrong, because a comparison has found them and
// nothing has repaired them yet. A barrier then waits for the new changes as usual, but does not call the cache current.

const causeInherited = "wrong keys were found before its mapping was changed, and were not repaired"

// wrongKeys returns why some keys of the cache are known to be wrong, or nil.
func (f *Facts) wrongKeys() *finding {
	switch {
	case f.Spots.Wrong && !f.spottedOnlyForeign():
		return f.spotted()
	case f.keepsDeletedRows(), leftUnrepaired(f.Mapping.Compared, f.Spec), f.findsUnrepaired(), f.abandonedWrongKeys():
		return f.compared()
	}
	return f.lackedGroup()
}

// keepsDeletedRows reports whether Redis has keys of deleted rows that the cache may not remove. Earlier releases logged no
// miss for them, so the cause of the last reconciliation counts too.
func (f *Facts) keepsDeletedRows() bool {
	if hasOrphansLeft(f.Mapping) {
		return true
	}

	last := f.Mapping.Compared
	if last == nil || last.OrphansLeft == 0 {
		return false
	}
	p, _ := f.State.Reconciliation(last.Reconciliation)
	return FollowsMissedChanges(p, f.Mapping)
}

// findsUnrepaired reports whether the present reconciliation has found wrong keys, so that the cache is not right before its end. A
// scheduled reconciliation may run for hours, so its differences count only until they have their events.
func (f *Facts) findsUnrepaired() bool {
	p := f.Unfinished
	repairsAsItGoes := isScheduled(p) && p.Mode != fsm.ReconciliationDryRun && p.ApprovalFor != fsm.ApproveCap
	return (f.leavesWrongRows(p) && !repairsAsItGoes) || f.leavesOrphans(p)
}

// leftUnrepaired reports whether a comparison has left wrong keys. It may be nil.
func leftUnrepaired(last *fsm.Comparison, spec mapping.Spec) bool {
	if last == nil {
		return false
	}

	wrongRows := last.Different
	if last.Orphans {
		wrongRows -= min(wrongRows, last.OrphansLeft)
	}
	wrongOrphans := (last.OrphansLeft > 0 && orphansAreWrong(spec)) || skippedOrphans(last, spec)
	leftWrongRows := wrongRows > 0 && !last.Repaired
	return leftWrongRows || wrongOrphans || last.OrphansUnseen
}

// skippedOrphans reports whether the repair of an adopted cache has left its orphans. The repairs of earlier releases only counted them.
func skippedOrphans(last *fsm.Comparison, spec mapping.Spec) bool {
	return last != nil && last.OrphansLeft > 0 && last.Repaired && spec.Mode == mapping.Invalidate
}

// removalOfOrphans returns the command that has the known orphans of an adopted cache removed, or nil.
func (f *Facts) removalOfOrphans() fsm.Command {
	m := f.Mapping
	inherited := hasOrphansLeft(m) && f.Spec.Mode == mapping.Invalidate
	cannotScan := m.Compared != nil && m.Compared.OrphansUnseen
	hasKnownOrphans := inherited || skippedOrphans(m.Compared, f.Spec)
	if f.Unfinished.ID != 0 || cannotScan || !hasKnownOrphans {
		return nil
	}
	return observe.RepairNeeded(m.Name, codeOrphansLeft)
}

// abandonedWrongKeys reports whether a reconciliation has found wrong keys since the last whole one, and has ended without a repair.
func (f *Facts) abandonedWrongKeys() bool { return f.Abandoned.ID != 0 }

func (f *Facts) leavesWrongRows(p fsm.Reconciliation) bool {
	return p.Divergent()-p.AllOrphans() > p.Unchecked.Rows && !f.hasRepairedRows(p)
}

func (f *Facts) leavesOrphans(p fsm.Reconciliation) bool {
	return p.Keys.Orphan > p.Keys.Removed && orphansAreWrong(f.Spec)
}

// orphansAreWrong reports whether each key without a row is wrong. Otherwise it may be another program's, or an application may have
// cached that there is no such row.
func orphansAreWrong(spec mapping.Spec) bool { return spec.OwnsPrefix && spec.HasValues() }

// OrphansLeft returns the command that logs that a cache has keys of deleted rows which it may not remove. The miss ends with a
// later reconciliation that finds none.
func OrphansLeft(name string) fsm.Command {
	return observe.GapWithDeletions(name, codeOrphansLeft)
}

// InheritedOrphans returns the same miss for a cache that takes over keys which Quiesce has written and then not updated.
func InheritedOrphans() *fsm.Miss { return &fsm.Miss{Cause: codeOrphansLeft, Orphans: true} }

func hasOrphansLeft(m fsm.Mapping) bool { return m.Miss != nil && m.Miss.Cause == codeOrphansLeft }

// FollowsMissedChanges reports whether a reconciliation runs because its cache may have missed changes, and so also deletions.
func FollowsMissedChanges(p fsm.Reconciliation, m fsm.Mapping) bool {
	onlyAddsKeys := p.Cause == fsm.CauseFill || p.Cause == codeMemoryFreed
	hasMiss := m.Miss != nil && (m.Miss.Orphans || !lacksKeys(m))
	return (isAutomatic(p) && !onlyAddsKeys) || hasMiss
}

// InheritedMiss returns why the keys of a mapping will still be wrong under its next revision, or nil. A new revision forgets the
// comparisons of the former one.
func InheritedMiss(s *fsm.State, m fsm.Mapping) *fsm.Miss {
	f := factsInState(s, m)
	compared := leftUnrepaired(m.Compared, f.Spec)
	spotted := m.Spotted != nil && !mayBeForeign(m.Spotted.Class, f.Spec)
	interrupted := f.findsUnrepaired() && !isAutomatic(f.Unfinished) // the need of an automatic one stays

	switch {
	case m.Miss != nil:
		return m.Miss
	case compared && (m.Compared.OrphansLeft > 0 || m.Compared.OrphansUnseen), spotted && m.Spotted.Class == spot.ClassOrphan:
		return InheritedOrphans()
	case f.leavesOrphans(f.Abandoned), interrupted && f.leavesOrphans(f.Unfinished):
		return InheritedOrphans()
	case compared, spotted, interrupted, f.abandonedWrongKeys():
		return &fsm.Miss{Cause: causeInherited}
	}
	return nil
}

// orphansWithoutApprovalMax limits the keys that the repair of a write-through cache deletes without a person.
const orphansWithoutApprovalMax = 1_000

// MissedFewDeletions reports whether ordinary deletions explain the keys without a row that an automatic repair has found. If a cache
// has lost most of its rows, its table may have been truncated by mistake, or its source may be the wrong database.
func MissedFewDeletions(p fsm.Reconciliation, m fsm.Mapping) bool {
	missedChanges := isAutomatic(p) && p.Cause != codeSpotted && p.Shards == "" && FollowsMissedChanges(p, m)
	return missedChanges && p.Keys.Orphan <= min(orphansWithoutApprovalMax, p.Keys.Matched/2)
}
