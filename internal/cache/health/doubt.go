package health

import (
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// One rule ends every doubt about a cache: its keys were since invalidated, rewritten, compared or found absent, or a person has said
// so. The state ends a doubt when it keeps the result of a reconciliation, so this file says which results it may keep, and which
// findings are still open. contributing/races.md lists all places that end a doubt.

func factsInState(s *fsm.State, m fsm.Mapping) *Facts {
	return newView(s, 0).factsOf(m, mapping.SpecOf(m.Spec))
}

// IsInDoubt reports whether the state has a gap or an unrepaired finding of a cache, which a reconciliation of its whole table ends.
func IsInDoubt(s *fsm.State, m fsm.Mapping) bool {
	f := factsInState(s, m)
	hasGap := m.Miss != nil && !lacksKeys(m)
	return hasGap || m.Spotted != nil || leftUnrepaired(m.Compared, f.Spec) || f.abandonedWrongKeys()
}

// CoversDoubts reports whether a reconciliation looks at all keys that are in doubt, so that its result may be kept.
func CoversDoubts(s *fsm.State, p fsm.Reconciliation) bool {
	m, _ := s.Mapping(p.Mapping)
	f := factsInState(s, m)

	overlooksGap := p.Mode == fsm.ReconciliationDryRun && f.hasInvisibleGap()
	overlooksOrphans := !p.Orphans && f.abandonedWrongKeys() && f.leavesOrphans(f.Abandoned)
	return !overlooksGap && !overlooksOrphans
}

// hasInvisibleGap reports whether missed changes may concern keys that no comparison of rows reaches: the keys under a prefix or for
// the whole table, or the keys of a shard for which the cache has no room.
func (f *Facts) hasInvisibleGap() bool {
	m := f.Mapping
	if m.Miss == nil || hasOrphansLeft(m) || lacksKeys(m) {
		return false
	}
	return f.Spec.HasTableKeys() || (m.Sharded() && f.State.ShardRoom(m.Name) == 0)
}

// openFindings has the ended reconciliations of one mapping whose differences are in no [fsm.Comparison], the oldest first.
type openFindings []fsm.Reconciliation

// after returns the findings that are open after a further reconciliation has ended.
func (open openFindings) after(p fsm.Reconciliation) openFindings {
	open = slices.DeleteFunc(open, func(found fsm.Reconciliation) bool { return repeatsRange(p, found) })

	wasAbandoned := p.State != fsm.ReconciliationDone && isWhole(p)
	onlyReportsPart := p.Mode == fsm.ReconciliationDryRun && !isWhole(p)
	if p.Divergent() > 0 && (wasAbandoned || onlyReportsPart) {
		open = append(open, p)
	}
	return open
}

// repeatsRange reports whether a reconciliation has given each row of an earlier one's range a verdict.
func repeatsRange(p, earlier fsm.Reconciliation) bool {
	sameRange := p.From == earlier.From && p.To == earlier.To && p.From+p.To != ""
	return sameRange && p.SamplePPM == 0 && p.State == fsm.ReconciliationDone && p.Counts.InFlight == 0
}

// worst returns the finding that takes the most to end, or the zero value. A later comparison of the whole table has ended the others.
func (open openFindings) worst(f *Facts) (worst fsm.Reconciliation) {
	m := f.Mapping
	for _, p := range open {
		superseded := p.Revision != m.Revision || (m.Compared != nil && m.Compared.Reconciliation > p.ID)
		if superseded {
			continue
		}

		isWorstOfRows := f.leavesWrongRows(p) && !f.leavesOrphans(worst)
		if f.leavesOrphans(p) || isWorstOfRows {
			worst = p
		}
	}
	return worst
}
