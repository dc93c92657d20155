package syncchaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	handOverTries = 5

	// loggedAfter is the time that a leader gets to log its position after a barrier. A new leader reads a later change again, and so
	// would remove its key even if it had forgotten the repeats.
	loggedAfter = 2 * time.Second
)

var errNoRepeat = errors.New("no old value waits for its last repeat")

// Adopted counts the checks of the adopted cache during a run.
type Adopted struct {
	Fetches   Checks `json:"fetches"`   // with leases, after true barriers
	Settled   Checks `json:"settled"`   // late fills, when SETTLED AS OF had passed their changes
	Inherited int    `json:"inherited"` // late fills that outlived a leader, and that the next one removed without a repair

	LostKeys  int `json:"lost_keys"` // that existed only in Redis
	Questions int `json:"questions"` // of repairs about those keys
}

// Checks counts looks at keys that must not have old values.
type Checks struct {
	All  int `json:"all"`
	Old  int `json:"old"`
	Lost int `json:"lost"` // further old values, while Redis had lost data
}

// killLeaderBeforeRepeats kills the leader while old values wait for their last repeat, and ends the run if the next leader leaves
// them. A try counts only if no repair, which removes all keys, was needed or made meanwhile.
func (r *run) killLeaderBeforeRepeats() string {
	r.t.Helper()
	for range handOverTries {
		waiting := r.awaitWaitingRepeats()
		repairBefore, neededBefore := r.world.adoptedRepair()
		leader, before := r.leader()
		leader.Kill()
		inherited := slices.DeleteFunc(waiting, r.isRemoved)
		effect := r.revive(leader, before)
		if left := r.awaitChecks(inherited); len(left) > 0 {
			r.t.Fatalf("the new leader has forgotten repeats: %v have old values, although SETTLED AS OF has passed their changes; %s", left, effect)
		}
		repair, needed := r.world.adoptedRepair()
		repaired := neededBefore || needed || repair != repairBefore
		if len(inherited) > 0 && !repaired {
			r.report.Adopted.Inherited += len(inherited)
			return fmt.Sprintf("%s, and has removed %d old values", effect, len(inherited))
		}
		r.t.Logf("this change of leader proves nothing about repeats: %d old values, repair: %t", len(inherited), repaired)
	}
	return "no leader has inherited a repeat"
}

// awaitWaitingRepeats returns late fills that are in Redis, and whose changes were delivered at least loggedAfter ago.
func (r *run) awaitWaitingRepeats() (waiting []lateFill) {
	r.t.Helper()
	harness.Eventually(r.t, goOnWithin, "a slow reader to store an old value", func() error {
		deliveredAsOf := time.Now()
		if err := r.adoption.cluster.Barrier(r.t.Context(), adopted); err != nil {
			return err
		}
		r.rest(loggedAfter)
		waiting = slices.DeleteFunc(r.adoption.unchecked(), func(fill lateFill) bool {
			return fill.changed.After(deliveredAsOf) || r.isRemoved(fill)
		})
		if len(waiting) == 0 {
			return errNoRepeat
		}
		return nil
	})
	return waiting
}

func (r *run) isRemoved(fill lateFill) bool {
	return r.world.redis.Exists(fill.key) == 0
}

// awaitChecks waits until SETTLED AS OF has passed some late fills, and returns the keys that were left then.
func (r *run) awaitChecks(fills []lateFill) (left []string) {
	r.t.Helper()
	harness.Eventually(r.t, reconciliationWithin, "the adopted cache to settle", func() error {
		left = nil
		for _, fill := range fills {
			seen, checked := r.adoption.outcome(fill)
			if !checked {
				return fmt.Errorf("%w: the row of %s changed %s ago", errBusy, fill.key, time.Since(fill.changed))
			}
			if seen.old {
				left = append(left, fill.key)
			}
		}
		return nil
	})
	return left
}

// adoptedRepair returns the id of the adopted cache's last reconciliation, or 0, and whether it needs another one.
func (w *world) adoptedRepair() (last uint64, needed bool) {
	w.t.Helper()
	var stats api.OutboxStats
	w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/stats"}, &stats)
	for _, m := range stats.Mappings {
		if m.Mapping == adopted {
			needed = m.NeedsReconciliation != nil
		}
	}
	var status api.Cache
	w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + adopted}, &status)
	if status.Compared != nil {
		last = status.Compared.Reconciliation
	}
	return last, needed
}

// endAdoption waits until all late fills have settled, and counts the checks. The readers must have stopped.
func (r *run) endAdoption() {
	r.t.Helper()
	a := r.adoption
	r.awaitChecks(a.unchecked())
	a.stopChecking()
	r.report.Adopted.Questions = int(a.questions.Load())
	r.report.Adopted.LostKeys = len(a.planted.Lost(r.t.Context()))
	r.report.Adopted.Fetches = r.countChecks(a.fetches)
	r.report.Adopted.Settled = r.countChecks(slices.Collect(maps.Values(a.settled)))
}

func (r *run) countChecks(observations []observation) Checks {
	counts := Checks{All: len(observations)}
	for _, seen := range observations {
		switch {
		case !seen.old:
		case slices.ContainsFunc(r.losses, seen.overlaps):
			counts.Lost++
		default:
			counts.Old++
			if counts.Old <= complaintsMax {
				r.t.Logf("%s had an old value at %s", seen.key, seen.to.Format(time.StampMilli))
			}
		}
	}
	return counts
}

// lateFills counts the old values of slow readers that are left in the end. No loss of Redis excuses them.
func (v *Verdict) lateFills(ctx context.Context, e evidence) error {
	keys, err := e.cache.Keys(ctx, adoptedPrefix+"*").Result()
	for _, fill := range e.fills {
		if slices.Contains(keys, fill.key) {
			v.LateFillsLeft++
			v.differences = append(v.differences, fill.key+" still has the old value of a slow reader")
		}
	}
	return err
}

// spoilFill adds a late fill that nothing removes, as a negative control.
func (r *run) spoilFill(e *evidence) {
	fill := lateFill{key: adoptedKey(-1)}
	r.redo("SET", fill.key, fmt.Sprintf(opaqueFormat, 0))
	e.fills = append(slices.Clone(e.fills), fill)
}
