package fsm_test

import (
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

func dryRun(t *testing.T, log *solo.Log, start fsm.StartReconciliation, counts fsm.ReconciliationCounts) (id uint64) {
	start.Mode = fsm.ReconciliationDryRun
	id = log.Must(t, start).Reconciliation.ID
	log.Must(t, fsm.CheckpointReconciliation{ID: id, Counts: counts})
	return id
}

func TestRecheck_CountsBesideUncachedRowsOnlyIfItSaysSo(t *testing.T) {
	t.Parallel()
	for _, skipsUncached := range []bool{false, true} {
		log := solo.New("n1")
		log.Must(t, fsm.PutMapping{Name: "orders"})
		log.Must(t, fsm.ObserveTable{Mapping: "orders", Miss: "refused"})
		id := dryRun(t, log, fsm.StartReconciliation{Mapping: "orders", Recheck: true}, fsm.ReconciliationCounts{Rows: 1, NotComparable: 1})
		log.Must(t, fsm.FinishReconciliation{ID: id, Keep: true, SkipsUncached: skipsUncached})

		log.View(func(s *fsm.State) {
			if m, _ := s.Mapping("orders"); (m.Miss == nil) != skipsUncached {
				t.Errorf("with SkipsUncached %t, the mapping has the miss %+v", skipsUncached, m.Miss)
			}
		})
	}
}

func TestHistory_KeepsAnOpenFindingOnlyIfTheCommandSaysSo(t *testing.T) {
	t.Parallel()
	for _, spares := range []bool{false, true} {
		log := solo.New("n1")
		log.Must(t, fsm.PutMapping{Name: "orders"})
		start := fsm.StartReconciliation{Mapping: "orders", SparesFindings: spares}
		finding := dryRun(t, log, start, fsm.ReconciliationCounts{Rows: 1, Stale: 1})
		log.Must(t, fsm.CancelReconciliation{ID: finding})
		for range fsm.ReconciliationsMax {
			log.Must(t, fsm.CancelReconciliation{ID: dryRun(t, log, start, fsm.ReconciliationCounts{})})
		}

		log.View(func(s *fsm.State) {
			if _, isKept := s.Reconciliation(finding); isKept != spares {
				t.Errorf("with SparesFindings %t, the finding is kept: %t", spares, isKept)
			}
		})
	}
}
