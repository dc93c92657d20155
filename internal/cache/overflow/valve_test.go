package overflow

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

func TestValve_LeavesOutOnlyTheRowsOfAStuckCache(t *testing.T) {
	t.Parallel()
	log := solo.New("n1")
	log.Must(t, fsm.PutMapping{Name: "stuck"})
	log.Must(t, fsm.PutMapping{Name: "other"})
	long := strings.Repeat("x", fsm.PKBytesMax-8)
	for n, crowded := 0, false; !crowded; {
		rows := make([]fsm.RowRef, fsm.EventsBatchMax)
		for i := range rows {
			n++
			rows[i] = fsm.RowRef{Mapping: "stuck", PK: strconv.Itoa(n) + long}
		}
		log.Must(t, fsm.EnqueueEvents{Events: rows})
		log.View(func(s *fsm.State) { crowded = s.Crowded("stuck") })
	}

	valve := Valve{Log: log, Logger: slog.New(slog.DiscardHandler), fullSince: time.Now().Add(-waitDefault)}
	kept, marks := valve.Sift([]fsm.RowRef{{Mapping: "other", PK: "1"}, {Mapping: "stuck", PK: "1"}})
	if len(kept) != 1 || len(marks) != 1 || kept[0].Mapping != "other" {
		t.Errorf("it keeps %v and logs %v, want the row of the other cache and one command", kept, marks)
	}
}
