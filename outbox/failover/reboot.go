package failover

import (
	"context"
	"errors"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// A marker is up to a second old, and only this leader remembers the deliveries since then. If both the leader and the target stop, the
// next leader would have to repair the caches. So whichever of them stops first, the leader closes that gap: it advances the markers
// at the end of its term, and it turns those deliveries into events again when the target stops.

const (
	// lastMarkersWithin is how long a Redis that hangs can delay the end of a term.
	lastMarkersWithin = 300 * time.Millisecond

	// lookEveryBeforeStop is the interval of the looks while a node is stopping. Nothing can be logged once the quorum has gone.
	lookEveryBeforeStop = 25 * time.Millisecond

	// requeueWithin is how long after the last good look rows are enqueued again. The other primaries of a Redis Cluster go on
	// taking writes, which must not be repeated for as long as one of them is down.
	requeueWithin = 5 * time.Second
)

// lookEvery returns the time until the next look.
func (w *targetWatch) lookEvery() time.Duration {
	if w.task.Log.isNodeStopping() {
		return min(w.task.config.Every, lookEveryBeforeStop)
	}
	return w.task.config.Every
}

// AdvanceMarkers covers the entries that were still on their way when the last term ended, as lastWritten counts them. Call it
// when the node has stopped for good, and Run has returned.
func (t *Task) AdvanceMarkers(ctx context.Context) {
	var targets sync.WaitGroup
	for _, w := range t.lastWatches {
		targets.Go(func() { w.markLast(ctx) })
	}
	targets.Wait()
}

// markLast brings the markers up to date when the term has ended. It logs nothing, and a failure only costs a repair after the next
// restart of the target.
func (w *targetWatch) markLast(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastMarkersWithin)
	defer cancel()

	known, used := w.task.named(fsm.ServerTarget, w.name)
	markerRecord, _ := w.task.named(fsm.ServerTarget, w.name+markersSuffix)
	now := w.stampAt(time.Now())
	now.revision = max(now.revision, w.task.Log.promise(w.name))
	if marked, _ := w.oldestMarker(); !used || marked >= now.revision {
		return
	}

	// A server that was restarted or replaced since the last look may lack writes, and a new marker would hide that from the next leader.
	id, err := w.target.Identity(ctx)
	if err != nil || describe(id) != known.Identity {
		return
	}

	// A marker that has gone back, or has a later leader's stamp, is evidence that must stay.
	seen := observation{id: id, was: known.Identity, expected: strings.Fields(markerRecord.Identity)}
	seen.markers, err = w.target.Markers(ctx, w.task.Log.ClusterID(), seen.expected)
	hasChanged := func(m rediscache.Marker) bool {
		has, _ := parseStamp(m.Value)
		last, isRemembered := w.last[m.Key]
		return isRemembered && has != last
	}
	if err == nil && !slices.ContainsFunc(seen.markers, hasChanged) && w.lossOf(seen).why == "" {
		_, _ = w.mark(ctx, seen, now)
	}
}

// hasStopped reports whether a server has closed or refused a connection. One that is only slow must not get further work.
func hasStopped(err error) bool {
	network, isNetwork := errors.AsType[net.Error](err)
	timedOut := isNetwork && network.Timeout()
	return errors.Is(err, rediscache.ErrUnreachable) && !timedOut
}

// requeueUnmarked enqueues the rows that were delivered after the markers, and then logs that these markers are enough.
func (w *targetWatch) requeueUnmarked(ctx context.Context) {
	journal := w.task.Log
	marked, since := w.oldestMarker()
	writes, comparedAt := journal.count(w.name)
	known, _ := w.task.named(fsm.ServerTarget, w.name)

	// No event makes up for an earlier leader's write or for a comparison. Nor can any lower lastWritten, by which the next leader
	// judges while the state has no revision.
	canRequeue := marked != 0 && marked >= w.inherited && comparedAt.Before(since) && known.Written != 0
	isEnough := known.Written <= marked && journal.covers(w.name, writes)
	if !canRequeue || isEnough || time.Since(w.lookedAt) > requeueWithin {
		return
	}
	if !w.task.repeat(ctx, since, func(m fsm.Mapping) bool { return m.Target == w.name }) {
		return
	}

	// A write that ends after this check requires a higher revision, so its entry either undoes this command or makes it fail.
	known, _ = w.task.named(fsm.ServerTarget, w.name)
	if now, _ := journal.count(w.name); now == writes {
		_, _ = w.task.propose(ctx, fsm.NoteWrites{Target: w.name, Revision: marked, Replaces: known.Written}) // the next look tries again
	}
}

// oldestMarker returns the revision and the time that all markers had at the last look. The revision is 0 if none is known.
func (w *targetWatch) oldestMarker() (revision uint64, at time.Time) {
	if len(w.last) == 0 {
		return 0, time.Time{}
	}

	revision, at = math.MaxUint64, time.Now()
	for _, has := range w.last {
		revision = min(revision, has.revision)
		if w.timeOf(has).Before(at) {
			at = w.timeOf(has)
		}
	}
	return revision, at
}
