package overflow

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/solo"
)

func TestValve_LeavesNothingOutWhileAMemberIsOfAnOlderRelease(t *testing.T) {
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
	for level, wantKept := range map[int]int{2: 2, 3: 1} {
		valve := Valve{Log: log, Level: func() int { return level }, Logger: slog.New(slog.DiscardHandler), fullSince: time.Now().Add(-waitDefault)}
		kept, marks := valve.Sift([]fsm.RowRef{{Mapping: "other", PK: "1"}, {Mapping: "stuck", PK: "1"}})
		if len(kept) != wantKept || len(marks) != 2-wantKept || kept[0].Mapping != "other" {
			t.Errorf("at level %d it keeps %v and logs %v", level, kept, marks)
		}
	}
}
