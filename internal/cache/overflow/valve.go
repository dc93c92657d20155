package overflow

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

const (
	waitDefault = 5 * time.Second

	// cause is why a mapping needs reconciliation after its changes were left out.
	cause = "more changes waited for delivery than the outbox holds for one cache, so further ones were left out"
)

// Valve belongs to the goroutine of one reader.
type Valve struct {
	Log    leader.Log
	Logger *slog.Logger
	Wait   time.Duration // for room, before a mapping counts as stuck; 0 means 5 s

	fullSince time.Time // zero if the last batch was accepted
}

// Full notes that the outbox had no room for a batch.
func (v *Valve) Full() {
	if v.fullSince.IsZero() {
		v.fullSince = time.Now()
	}
}

// Accepted notes that a batch was logged.
func (v *Valve) Accepted() { v.fullSince = time.Time{} }

// Sift returns the rows of the mappings that are not stuck, and a command for each of the others. The caller must log the
// commands before it passes the changes. The slice of the caller does not change.
func (v *Valve) Sift(rows []fsm.RowRef) (kept []fsm.RowRef, marks []fsm.ObserveTable) {
	waited := !v.fullSince.IsZero() && time.Since(v.fullSince) >= cmp.Or(v.Wait, waitDefault)
	stuck := map[string]bool{}
	var begun []string
	v.Log.View(func(s *fsm.State) {
		for i, row := range rows {
			name := row.Mapping
			isExamined := i > 0 && rows[i-1].Mapping == name
			if isExamined || stuck[name] || !s.Crowded(name) {
				continue
			}

			m, _ := s.Mapping(name)
			_, needed := s.NeedOf(name)
			overflows := needed && m.Miss.Damage().HasAny(fsm.DamageOrphans)
			if !overflows && !waited {
				continue
			}

			stuck[name], marks = true, append(marks, observe.Overflow(name, cause))
			if !overflows {
				begun = append(begun, name)
			}
		}
	})

	if len(marks) == 0 {
		return rows, nil
	}

	for _, name := range begun {
		v.Logger.Warn("a cache has used up its share of the outbox; its further changes are not queued, and a reconciliation will catch up", "mapping", name)
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row fsm.RowRef) bool { return stuck[row.Mapping] }), marks
}
