package relay_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

func TestRelay_StuckMappingGetsAReconciliationAndOthersGoOn(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t)
	w.cfg.StuckAfter = 200 * time.Millisecond
	w.log.Must(t, fsm.PutMapping{Name: "stuck", Source: sourceName})
	for crowded, n := false, 0; !crowded; w.log.View(func(s *fsm.State) { crowded = s.Crowded("stuck") }) {
		rows := make([]fsm.RowRef, fsm.EventsBatchMax)
		for i := range rows {
			rows[i], n = fsm.RowRef{Mapping: "stuck", PK: strings.Repeat("x", 500) + strconv.Itoa(n)}, n+1
		}
		w.log.Must(t, fsm.EnqueueEvents{Events: rows})
	}
	w.log.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) { // as a leader does
		var refusal fsm.Result
		if w.log.View(func(s *fsm.State) { refusal = s.RoomForEvents(ops[0]) }); refusal.Refused() {
			return []fsm.Result{refusal}, nil
		}
		return apply(ops...), nil
	})
	w.exec(`INSERT INTO quiesce_outbox (mapping, pk) VALUES ('stuck', '["1"]'), (?, '["1"]'), ('stuck', '["2"]')`, mappingName)
	w.start()
	w.until("the table is empty", func() bool { return w.rows() == 0 })
	w.log.View(func(s *fsm.State) {
		_, other := s.NeedOf(mappingName)
		if need, _ := s.NeedOf("stuck"); !need.Damage().IsRoutine() || other || s.Pending(mappingName) != 1 {
			t.Errorf("the stuck mapping has the need %+v; the other one has %d events, and a need: %v", need, s.Pending(mappingName), other)
		}
	})
}
