package reconcile

import (
	"context"
	"log/slog"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/reconcile/schedule"
)

const (
	scheduleEvery = 500 * time.Millisecond // between two readings of the wall clock, which may be changed
	scheduleRetry = 10 * time.Second       // after a slot that could not be proposed

	// slotAgeMax is how late a slot may be used. After a longer outage, a start would surprise operators.
	slotAgeMax = time.Hour
)

// scheduler starts reconciliations when their slots are due. The replicated state has the last used slot, so that two
// leaders use none twice. It belongs to one goroutine.
type scheduler struct {
	log    leader.Log
	clock  func() time.Time
	logger *slog.Logger
	known  map[string]*timetable // by mapping
}

// timetable is a parsed schedule.
type timetable struct {
	version uint64
	plan    schedule.Plan
	broken  bool      // written by a newer version, and not readable here
	quiet   time.Time // nothing can be due before this time
	seen    uint64    // last used slot when quiet was calculated
}

func newScheduler(t *Task) *scheduler {
	return &scheduler{log: t.Log, clock: t.Clock, logger: t.Logger, known: map[string]*timetable{}}
}

func (s *scheduler) run(ctx context.Context) error {
	wake, stop := s.log.Watch("schedules", "")
	defer stop()
	leader.Every(ctx, scheduleEvery, wake, s.look)
	return nil
}

// look uses every slot that is due.
func (s *scheduler) look(ctx context.Context) {
	var all []fsm.Schedule
	s.log.View(func(state *fsm.State) {
		state.Schedules(func(x fsm.Schedule) bool {
			all = append(all, x)
			return true
		})
	})
	now := s.clock()
	present := make(map[string]bool, len(all))
	for _, x := range all {
		present[x.Mapping] = true
		t := s.timetable(x)
		if slot := t.due(x, now); !slot.IsZero() {
			s.take(ctx, t, x, slot, now)
		}
	}
	for name := range s.known {
		if !present[name] {
			delete(s.known, name)
		}
	}
}

func (s *scheduler) timetable(x fsm.Schedule) *timetable {
	t := s.known[x.Mapping]
	if t == nil || t.version != x.Version {
		plan, err := schedule.Parse(x.Cron, x.Zone, x.WindowFrom, x.WindowTo)
		if err != nil {
			s.logger.Error("a schedule cannot be used; it starts no reconciliations", "mapping", x.Mapping, "version", x.Version, "error", err)
		}
		t = &timetable{version: x.Version, plan: plan, broken: err != nil}
		s.known[x.Mapping] = t
	}
	return t
}

// due returns the newest slot whose time has come, or the zero time if there is none or it is too old.
func (t *timetable) due(x fsm.Schedule, now time.Time) (slot time.Time) {
	if t.broken || t.seen == x.LastSlot && now.Before(t.quiet) && t.quiet.Sub(now) <= slotAgeMax {
		return slot
	}
	jitter := time.Duration(x.JitterMs) * time.Millisecond
	after := now.Add(-slotAgeMax - jitter - time.Millisecond) // the next slot is later than this
	if last := time.UnixMilli(int64(x.LastSlot)); last.After(after) {
		after = last
	}
	t.seen, t.quiet = x.LastSlot, now.Add(slotAgeMax)
	for next := t.plan.Next(after); !next.IsZero(); next = t.plan.Next(next) {
		if next.After(now) {
			t.sooner(next)
			break
		}
		switch begin := next.Add(schedule.Delay(x.Mapping, next, jitter)); {
		case begin.After(now):
			t.sooner(begin)
		case now.Sub(begin) <= slotAgeMax:
			slot = next
		}
	}
	return slot
}

func (t *timetable) sooner(at time.Time) {
	if at.Before(t.quiet) {
		t.quiet = at
	}
}

// take starts the slot's reconciliation. The state stores the last slot, so a slot is tried again only if that failed.
func (s *scheduler) take(ctx context.Context, t *timetable, x fsm.Schedule, slot, now time.Time) {
	t.quiet = now // until the state has the slot
	results, err := s.log.Propose(ctx, fsm.Op{Command: fsm.StartReconciliation{Mapping: x.Mapping, Slot: uint64(slot.UnixMilli()), SparesFindings: true}})
	if err != nil {
		return // the next call finds out
	}
	logger := s.logger.With("mapping", x.Mapping, "slot", slot.UTC().Format(time.RFC3339))
	switch r := results[0]; {
	case r.Code == fsm.CodeScheduleNotFound: // another leader was faster, or the schedule was deleted
	case r.Refused():
		logger.Warn("a scheduled reconciliation could not start", "code", r.Code, "detail", r.Detail)
		t.quiet, t.seen = now.Add(scheduleRetry), x.LastSlot
	case r.Reconciliation.ID == 0:
		logger.Warn("a scheduled reconciliation was skipped: the previous one is unfinished")
	default:
		logger.Info("a scheduled reconciliation started", "reconciliation", r.Reconciliation.ID)
	}
}
