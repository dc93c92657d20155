package health

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

// Most reasons of the status come from a watcher, and end when it no longer sees their cause. The others record what a reconciliation has
// found, or that changes were given up. The keys may have expired since, or somebody may have corrected a row or granted a privilege. So
// the leader repeats a dry run, one at a time and ever more seldom, until it finds nothing. See fsm/cachesync_recheck.go.

const (
	recheckAfterMin = time.Minute
	recheckAfterMax = time.Hour
	recheckRest     = 20    // a pause lasts at least this many times as long as the cache's last reconciliation
	recheckRate     = 2_000 // rows a second, as for the daily reconciliation

	findingsListedEvery = 6 * time.Second
)

// rechecks has the caches whose findings are checked again.
type rechecks struct {
	listedAt time.Time
	waiting  map[string]time.Time // by mapping: since when it has had a finding
}

func (r *Repairer) recheckIfDue(ctx context.Context) {
	if time.Since(r.rechecks.listedAt) < tempo.Of(findingsListedEvery) {
		return
	}

	var start fsm.Command
	former := r.rechecks.waiting
	r.rechecks = rechecks{listedAt: time.Now(), waiting: map[string]time.Time{}}
	r.view(func(v view) {
		latest, isBusy := latestRuns(v.State)
		v.Mappings("", func(m fsm.Mapping) bool {
			f := v.factsOf(m, mapping.SpecOf(m.Spec))
			if !f.awaitsComparison() {
				return true
			}

			since, isKnown := former[m.Name]
			if !isKnown {
				since = time.Now()
			}
			r.rechecks.waiting[m.Name] = since
			if f = r.facts(v, m); !isBusy && f.isRecheckDue(time.Since(since), latest[m.Name]) {
				start = f.recheck(r.Policy)
			}
			return true
		})
	})

	if start != nil {
		_, _ = r.propose(ctx, start) // after an error, the next listing decides again
	}
}

// latestRuns returns the newest reconciliation of each mapping, and reports whether a recheck is running.
func latestRuns(s *fsm.State) (latest map[string]fsm.Reconciliation, isBusy bool) {
	latest = map[string]fsm.Reconciliation{}
	s.Reconciliations(0, func(p fsm.Reconciliation) bool {
		latest[p.Mapping] = p
		isBusy = isBusy || (p.Recheck && p.State == fsm.ReconciliationRunning)
		return true
	})
	return latest, isBusy
}

// awaitsComparison reports whether a cache has a finding that only a reconciliation can end, and none is coming.
func (f *Facts) awaitsComparison() bool {
	m := f.Mapping
	_, isNeeded := f.State.NeedOf(m.Name)
	if isNeeded || f.Unfinished.ID != 0 || m.Changed != "" || m.IsBeingRemoved() || f.paused() != nil || doubt.LacksKeys(m) {
		return false
	}

	// The miss of a sharded cache may concern a table that it has no room for, which no comparison would see.
	if m.Miss != nil {
		mayConcernUnseenTable := m.Sharded() && doubt.HasMissedChanges(m)
		return !mayConcernUnseenTable && !f.HasInvisibleGap()
	}
	hasUncomparableRows := m.Compared != nil && m.Compared.NotComparable > 0 && f.Spec.Mode != mapping.Invalidate
	return hasUncomparableRows || (f.compared() != nil && (f.Spec.HasValues() || f.doubtsOrphans()))
}

// doubtsOrphans reports whether the finding may concern keys without a row.
func (f *Facts) doubtsOrphans() bool {
	last, miss := f.Mapping.Compared, f.Mapping.Miss
	mayHaveLeftOrphans := last != nil && (last.OrphansLeft > 0 || last.OrphansUnseen)
	return mayHaveLeftOrphans || miss != nil || f.LeavesOrphans(f.Abandoned)
}

func (f *Facts) isRecheckDue(waited time.Duration, latest fsm.Reconciliation) bool {
	if latest.State == fsm.ReconciliationPaused {
		return false
	}

	// The wait for the confirmation of a difference puts no load on the servers.
	tookMs := latest.FinishedAt - latest.StartedAt
	worked := time.Duration(tookMs-min(tookMs, latest.ConfirmMs)) * time.Millisecond

	rest := min(waited/3, recheckAfterMax)
	if !f.seemsRepaired(latest) {
		rest = max(rest, tempo.Of(recheckAfterMin))
	}
	return waited >= rest && f.since(latest.FinishedAt) >= max(rest, recheckRest*worked)
}

// seemsRepaired reports whether known wrong keys hold up the barriers, although spot checks have since seen all rows without a difference.
func (f *Facts) seemsRepaired(latest fsm.Reconciliation) bool {
	sawAllRowsSince := f.Now.Sub(f.Spots.SeenSince) < f.since(latest.FinishedAt)
	return sawAllRowsSince && !f.Spots.Wrong && f.Mapping.Miss == nil && f.wrongKeys() != nil
}

func (f *Facts) recheck(policy Policy) fsm.Command {
	options := fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, ConfirmMs: policy.ConfirmMs, RateMax: recheckRate, Orphans: f.doubtsOrphans()}
	return fsm.StartReconciliation{Mapping: f.Mapping.Name, ReconciliationOptions: options, Recheck: true, SparesFindings: true}
}
