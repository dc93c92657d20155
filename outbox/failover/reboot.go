package failover

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// A new leader remembers no deliveries. If it finds that Redis was restarted, the marker must cover all that earlier leaders have
// logged, or the caches are repaired. A marker is up to a second old, so the reboot of a busy installation needs two more steps.

// AdvanceMarkers brings the markers up to date that no later leader has taken over. Call it when the node has stopped for good, and Run
// has returned. It logs nothing, and a failure only costs a repair after the next restart of that target.
func (t *Task) AdvanceMarkers(ctx context.Context) {
	var targets sync.WaitGroup
	for _, w := range t.lastWatches {
		targets.Go(func() { w.advanceMarkers(ctx) })
	}
	targets.Wait()
}

func (w *targetWatch) advanceMarkers(ctx context.Context) {
	if len(w.marked) == 0 {
		return
	}

	now := stamp{run: w.run, after: time.Since(w.began)}
	w.task.Log.View(func(s *fsm.State) { now.revision = lastWritten(s) })
	id, err := w.target.Identity(ctx)
	// A server that was restarted or replaced since the last look may lack writes, and a new marker would hide that from the next leader.
	if err != nil || describe(id) != describe(w.previous) {
		return
	}

	// A marker that has gone back, or has another leader's stamp, is evidence that must stay.
	seen := observation{id: id, was: describe(id), expected: w.marked}
	seen.markers, err = w.target.Markers(ctx, w.task.Log.ClusterID(), w.marked)
	isForeign := func(m rediscache.Marker) bool {
		has, _ := parseStamp(m.Value)
		return has.run != w.run
	}
	if err == nil && !slices.ContainsFunc(seen.markers, isForeign) && w.lossOf(seen).why == "" {
		_, _ = w.mark(ctx, seen, now)
	}
}

// writtenBeforeRestart returns the revision that the markers of a restarted target must have. If all its servers were already running
// when this term began, the entries of this term followed only writes that they still have.
func (w *targetWatch) writtenBeforeRestart(id rediscache.Identity) (revision uint64) {
	// Uptime is the difference of two whole seconds, so it can be a second too long.
	startedInThisTerm := func(s rediscache.Server) bool { return s.Uptime-time.Second < time.Since(w.began) }
	isFirstAttempt := w.looks == 1 // after a failed one, the address may have moved to a replica
	if isFirstAttempt && !slices.ContainsFunc(id.Servers, startedInThisTerm) {
		return w.inherited
	}

	w.task.Log.View(func(s *fsm.State) { revision = lastWritten(s) })
	return revision
}
