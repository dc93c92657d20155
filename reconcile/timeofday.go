package reconcile

import (
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/reconcile/schedule"
)

// windowEvery is how often the window of a reconciliation is checked.
const windowEvery = time.Second

// windows has the plans of the mappings whose schedule has a window.
type windows map[string]plannedWindow

type plannedWindow struct {
	version uint64
	plan    schedule.Plan
}

// open reports whether the reconciliation has a window, and whether it is open. Only a scheduled reconciliation has
// one. If the schedule was deleted or cannot be read any more, there is no window either, so that the reconciliation
// can end.
func (w windows) open(log leader.Log, p fsm.Reconciliation, now time.Time) (windowed, open bool) {
	if p.Slot == 0 {
		return false, true
	}
	var planned fsm.Schedule
	log.View(func(s *fsm.State) { planned, _ = s.Schedule(p.Mapping) })
	if planned.WindowFrom == "" {
		return false, true
	}
	known, ok := w[p.Mapping]
	if !ok || known.version != planned.Version {
		plan, err := schedule.Parse(planned.Cron, planned.Zone, planned.WindowFrom, planned.WindowTo)
		if err != nil {
			return false, true
		}
		known = plannedWindow{version: planned.Version, plan: plan}
		w[p.Mapping] = known
	}
	return true, known.plan.Open(now)
}
