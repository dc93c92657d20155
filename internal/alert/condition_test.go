package alert

import (
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

func TestLag_CountsAParentWhoseChildrenAreNotLookedUp(t *testing.T) {
	t.Parallel()
	log := solo.New("n1")
	log.Must(t, fsm.PutMapping{Name: "articles", Source: "main"})
	log.Must(t, fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", To: "1"}, Parents: []fsm.RowRef{{Mapping: "articles", PK: "p"}}})
	log.View(func(s *fsm.State) {
		if n := conditions(s, s.Now()+60_000, time.Minute)[subject{Lag, "articles"}]; n.LagMs != 60_000 {
			t.Errorf("the notice is %+v", n)
		}
	})
}
