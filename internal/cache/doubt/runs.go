package doubt

import (
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Runs has the reconciliations that matter for a [Record], by cache.
type Runs struct {
	unfinished map[string]fsm.Reconciliation
	findings   map[string]openFindings
}

// RunsOf goes through the history of the reconciliations.
func RunsOf(s *fsm.State) Runs {
	all := Runs{unfinished: map[string]fsm.Reconciliation{}, findings: map[string]openFindings{}}
	s.Reconciliations(0, func(p fsm.Reconciliation) bool {
		if p.Recheck { // it is no finding, and holds nothing up
			return true
		}

		switch p.State {
		case fsm.ReconciliationRunning, fsm.ReconciliationPaused, fsm.ReconciliationAwaitingApproval:
			all.unfinished[p.Mapping] = p
		default:
			if open := all.findings[p.Mapping]; len(open) > 0 || p.Divergent() > 0 {
				all.findings[p.Mapping] = open.after(p)
			}
		}
		return true
	})
	return all
}

// Record returns the record of a cache. The runs must be those of the same state.
func (all Runs) Record(s *fsm.State, m fsm.Mapping, spec mapping.Spec) Record {
	r := Record{State: s, Mapping: m, Spec: spec, Unfinished: all.unfinished[m.Name]}
	r.Abandoned = all.findings[m.Name].worst(&r)
	return r
}

// openFindings has the ended reconciliations of one mapping whose differences are in no [fsm.Comparison], the oldest first.
type openFindings []fsm.Reconciliation

// after returns the findings that are open after a further reconciliation has ended.
func (open openFindings) after(p fsm.Reconciliation) openFindings {
	open = slices.DeleteFunc(open, func(found fsm.Reconciliation) bool { return repeatsRange(p, found) })

	wasAbandoned := p.State != fsm.ReconciliationDone && p.IsWhole()
	onlyReportsPart := p.Mode == fsm.ReconciliationDryRun && !p.IsWhole()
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
func (open openFindings) worst(r *Record) (worst fsm.Reconciliation) {
	m := r.Mapping
	for _, p := range open {
		superseded := p.Revision != m.Revision || (m.Compared != nil && m.Compared.Reconciliation > p.ID)
		if superseded {
			continue
		}

		isWorstOfRows := r.leavesWrongRows(p) && !r.LeavesOrphans(worst)
		if r.LeavesOrphans(p) || isWorstOfRows {
			worst = p
		}
	}
	return worst
}
