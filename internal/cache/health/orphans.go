package health

import (
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// This file has what the state says about the keys without a row in an adopted cache. Package orphan has the rule.

// OccasionOf returns why a reconciliation examines such keys.
func OccasionOf(s *fsm.State, p fsm.Reconciliation) orphan.Occasion {
	isManual := !isAutomatic(p) && !isScheduled(p)
	if isManual && p.Mode != fsm.ReconciliationDryRun {
		return orphan.ManualRepair
	}
	return NextOccasion(s, p.Mapping)
}

// NextOccasion returns the occasion of the next reconciliation that the leader begins for a cache.
func NextOccasion(s *fsm.State, name string) orphan.Occasion {
	m, _ := s.Mapping(name)
	need, needed := s.NeedOf(name)

	switch {
	case need.Cause == fsm.CauseReactivated:
		return orphan.ManualRepair
	case needed && !need.LostNoRow() && need.Cause != codeOrphansLeft, m.Miss != nil && !hasOrphansLeft(m):
		return orphan.MissedChanges
	case need.Cause == codeOrphansLeft, hasOrphansLeft(m):
		// An earlier release or revision has counted the keys, and nobody knows whether they ever had rows.
		return orphan.ManualRepair
	}
	return orphan.Routine
}

// hasRepairedRows reports whether a reconciliation of an adopted cache has only keys without a row left to deal with.
func (f *Facts) hasRepairedRows(p fsm.Reconciliation) bool {
	return f.Spec.Mode == mapping.Invalidate && p.Mode != fsm.ReconciliationDryRun && p.Phase == fsm.ReconciliationKeys
}

// asksAboutOrphans reports whether the reconciliation of an adopted cache waits for a person's decision on such keys.
func (f *Facts) asksAboutOrphans() bool {
	return f.Spec.Mode == mapping.Invalidate && f.Unfinished.ApprovalFor == fsm.ApproveOrphans
}

// keptNote returns a note on the keys without a row that have stayed, or "".
func (f *Facts) keptNote() string {
	if f.Spots.Kept != "" && NextOccasion(f.State, f.Mapping.Name) == orphan.Routine {
		return "Redis has keys without a row (such as " + orphan.Example(f.Spots.Kept) + "), which stay because no deletion was missed"
	}
	if f.Mapping.Compared == nil {
		return ""
	}

	last, _ := f.State.Reconciliation(f.Mapping.Compared.Reconciliation)
	if last.Decided.Kept == 0 {
		return ""
	}
	return fmt.Sprintf("reconciliation %d has kept %s", last.ID, orphan.Group{Keys: last.Decided.Kept})
}

// choices returns the answers that a person can give to the reconciliation that awaits approval.
func (f *Facts) choices() string {
	format := "After you have looked at the differences, quiesce reconciliation approve %d continues the repair"
	if f.Unfinished.ApprovalFor == fsm.ApproveOrphans {
		format = "After you have looked at the keys, quiesce reconciliation approve %d deletes them"
	}
	if f.asksAboutOrphans() {
		format += ", and quiesce reconciliation keep %[1]d keeps them"
	}
	return fmt.Sprintf(format, f.Unfinished.ID)
}
