package health

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/spot"
)

// A cache can receive every new change and still have keys that are known to be wrong, because a comparison has found them and
// nothing has repaired them yet. A barrier then waits for the new changes as usual, but does not call the cache current.

const causeInherited = "wrong keys were found before its mapping was changed, and were not repaired"

// wrongKeys returns why some keys of the cache are known to be wrong, or nil.
func (f *Facts) wrongKeys() *finding {
	switch {
	case f.Spots.Wrong && !f.spottedOnlyForeign():
		return f.spotted()
	case f.keepsDeletedRows(), leftUnrepaired(f.Mapping.Compared, f.Spec), f.findsUnrepaired():
		return f.compared()
	}
	return nil
}

// keepsDeletedRows reports whether Redis has keys of deleted rows that the cache may not remove. Releases up to 7249c6a6 logged no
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
	wrongRows := p.Divergent()-p.Keys.Orphan > p.Unchecked.Rows
	repairsAsItGoes := isScheduled(p) && p.Mode != fsm.ReconciliationDryRun && p.ApprovalFor != fsm.ApproveCap
	wrongOrphans := p.Keys.Orphan > p.Keys.Removed && orphansAreWrong(f.Spec)
	return wrongRows && !repairsAsItGoes || wrongOrphans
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
	shouldHaveRemoved := last.Repaired && spec.RemovesOrphans() // as releases up to 7249c6a6 did not in an adopted cache
	wrongOrphans := last.OrphansLeft > 0 && (orphansAreWrong(spec) || shouldHaveRemoved)
	return wrongRows > 0 && !last.Repaired || wrongOrphans || last.OrphansUnseen
}

// orphansAreWrong reports whether each key without a row is wrong. Otherwise it may be another program's, or an application may have
// cached that there is no such row.
func orphansAreWrong(spec mapping.Spec) bool { return spec.RemovesOrphans() && spec.HasValues() }

// OrphansLeft returns the command that logs that a cache has keys of deleted rows which it may not remove. The miss ends with a
// later reconciliation that finds none.
func OrphansLeft(name string) fsm.Command {
	return fsm.ObserveTable{Mapping: name, Miss: codeOrphansLeft, Overflow: true}
}

// InheritedOrphans returns the same miss for a cache that takes over keys which Quiesce has written and then not updated.
func InheritedOrphans() *fsm.Miss { return &fsm.Miss{Cause: codeOrphansLeft, Orphans: true} }

func hasOrphansLeft(m fsm.Mapping) bool { return m.Miss != nil && m.Miss.Cause == codeOrphansLeft }

// FollowsMissedChanges reports whether a reconciliation runs because its cache may have missed changes, and so also deletions.
func FollowsMissedChanges(p fsm.Reconciliation, m fsm.Mapping) bool {
	onlyAddsKeys := p.Cause == fsm.CauseFill || p.Cause == codeRoomAgain
	hasMiss := m.Miss != nil && (m.Miss.Orphans || !lacksKeys(m))
	return isAutomatic(p) && !onlyAddsKeys || hasMiss
}

// InheritedMiss returns why the keys of a mapping will still be wrong under its next revision, or nil. A new revision forgets the
// comparisons of the former one.
func InheritedMiss(m fsm.Mapping) *fsm.Miss {
	spec := mapping.SpecOf(m.Spec)
	switch {
	case m.Miss != nil:
		return m.Miss
	case leftUnrepaired(m.Compared, spec):
		return &fsm.Miss{Cause: causeInherited, Orphans: m.Compared.OrphansLeft > 0 || m.Compared.OrphansUnseen}
	case m.Spotted != nil && !mayBeForeign(m.Spotted.Class, spec):
		return &fsm.Miss{Cause: causeInherited, Orphans: m.Spotted.Class == spot.ClassOrphan}
	}
	return nil
}
