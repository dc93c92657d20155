package failover

import (
	"sync"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// withLegacyFeatures completes the parts of a program that was written against an earlier release.
func withLegacyFeatures(parts Parts) Parts {
	if parts.FullTargets == nil {
		parts.FullTargets = leader.Having[rediscache.Watchable](parts.Targets)
	}
	if parts.FullSources == nil {
		parts.FullSources = leader.Having[mysql.Watchable](parts.Sources)
	}
	return parts
}

// standalone is for a task without [Parts].OnlyWatches, which starts the reconciliations that mappings need.
type standalone struct {
	repairer  *health.Repairer
	wake      chan struct{}
	postponed sync.Map // mapping -> postponement
}

type postponement struct {
	why  string
	fill uint64 // of that need
}

func (t *Task) prepareRepairs() {
	t.alone.wake = make(chan struct{}, 1)
	t.alone.repairer = &health.Repairer{
		Log:    t.Log,
		Logger: t.Logger,
		Policy: health.Policy{Retry: t.config.ReconciliationRetry, ConfirmMs: t.config.ConfirmMs, ProposeTimeout: t.config.ProposeTimeout},
		Observe: func(f *health.Facts) {
			f.Room = t.Room(f.Mapping.Target)
			f.Follows = t.Follows == nil || t.Follows(f.Mapping)
			f.MayRepair = t.MayRepair
			if f.MayRepair == nil {
				f.MayRepair = func(fsm.Mapping, fsm.Need) (begin, early bool) { return true, false }
			}
		},
		Decided: func(need fsm.Need, repair health.Repair) {
			t.alone.postponed.Store(need.Mapping, postponement{repair.Postponed, need.Fill})
		},
	}
}

// Postponed returns why the task does not start the reconciliation that a mapping needs, or "".
func (t *Task) Postponed(mapping string) string { return t.PostponedFor(fsm.Need{Mapping: mapping}) }

// PostponedFor is Postponed for a need, which a request for a fill may have made urgent a moment ago.
func (t *Task) PostponedFor(need fsm.Need) string {
	found, _ := t.alone.postponed.Load(need.Mapping)
	if p, _ := found.(postponement); need.Fill <= p.fill {
		return p.why
	}
	return ""
}
