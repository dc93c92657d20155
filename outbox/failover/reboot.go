package failover

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A marker is up to a second old, and only this leader remembers the deliveries since then. If both the leader and the target stop, the
// next leader would have to repair the caches. So the leader closes that gap before it goes, with steps 4 and 5 of the [Journal].

const (
	// answerWithin is how long a stopping cluster waits for Redis, which answers nothing while it saves its data before it exits.
	answerWithin = 300 * time.Millisecond

	// lookEveryBeforeStop is the interval of the looks while a node is stopping. Nothing can be logged once the quorum has gone.
	lookEveryBeforeStop = 25 * time.Millisecond

	// coverWithin is how long the writes to its targets can delay the stop of a leader.
	coverWithin = time.Second

	// requeueRestFactor spaces attempts that do not help, as while the other primaries of a Redis Cluster go on taking writes.
	requeueRestFactor = 4
)

// lookEvery returns the time until the next look.
func (w *targetWatch) lookEvery() time.Duration {
	if w.task.Log.isNodeStopping() {
		return min(w.task.config.Every, lookEveryBeforeStop)
	}
	return w.task.config.Every
}

// CoverWrites returns when the leader has advanced the markers of each target, or has tried to do without them. Call it when the node
// has announced its stop, and before it gives up the leadership. On any other node, it returns at once.
func (t *Task) CoverWrites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, coverWithin)
	defer cancel()

	asked := time.Now()
	isBehind := func(w *targetWatch) bool { return w.isServing.Load() && !w.hasCoveredSince(asked) }
	for slices.ContainsFunc(t.lastWatches(), isBehind) && t.Log.isNodeStopping() {
		if pause.For(ctx, lookEveryBeforeStop/5) != nil {
			return
		}
	}
}

func (t *Task) lastWatches() []*targetWatch { return *cmp.Or(t.watches.Load(), new([]*targetWatch)) }

func (w *targetWatch) hasCoveredSince(moment time.Time) bool {
	at := w.coveredAt.Load()
	return at != nil && at.After(moment)
}

// lookOrRequeue looks at the target. If a node is stopping and the markers cannot be advanced, for whatever reason, it queues the writes
// that they do not cover.
func (w *targetWatch) lookOrRequeue(ctx context.Context) {
	began := time.Now()
	needed := w.stampAt(began).revision
	w.awaitTarget(ctx, func() { w.look(ctx) })

	if marked := w.oldestMarker(); w.lookedAt.Before(began) || marked.revision < needed {
		w.requeueUnmarked(ctx, marked)
	} else {
		w.coveredAt.Store(&began)
	}
}

// awaitTarget runs work that calls the target, and does not let a silent target keep a stopping cluster from queuing the unmarked writes.
// The work owns the watch's memory meanwhile.
func (w *targetWatch) awaitTarget(ctx context.Context, work func()) {
	marked := w.oldestMarker()
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()

	for wait := answerWithin; ; wait = lookEveryBeforeStop {
		select {
		case <-done:
			return
		case <-time.After(wait):
			w.requeueUnmarked(ctx, marked)
		}
	}
}

// AdvanceMarkers covers the entries that were still on their way when the last term ended, as lastDelivery counts them. Call it
// when the node has stopped for good, and Run has returned.
func (t *Task) AdvanceMarkers(ctx context.Context) {
	var targets sync.WaitGroup
	for _, w := range t.lastWatches() {
		targets.Go(func() { w.markLast(ctx) })
	}
	targets.Wait()
}

// markLast brings the markers up to date when the term has ended. It logs nothing, and a failure only costs a repair after the next
// restart of the target.
func (w *targetWatch) markLast(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerWithin)
	defer cancel()

	known, used := w.task.named(fsm.ServerTarget, w.name)
	markerRecord, _ := w.task.named(fsm.ServerTarget, w.name+markersSuffix)
	now := w.stampAt(time.Now())
	now.revision = max(now.revision, w.task.Log.promise(w.name))
	if !used || w.oldestMarker().revision >= now.revision {
		return
	}

	id, err := w.target.Identity(ctx)
	if err != nil {
		return
	}

	// A new marker would hide from the next leader that a server has lost writes, or has gone back to a later leader's earlier stamp.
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

// requeueUnmarked enqueues the rows that were delivered after the markers, and then logs that these markers are enough. It does so only
// while a node is stopping, because a target that is merely slow must not get further work.
func (w *targetWatch) requeueUnmarked(ctx context.Context, marked markerAge) {
	journal, began := w.task.Log, time.Now()
	if !journal.isNodeStopping() || began.Before(w.requeueAt) {
		return
	}
	defer w.coveredAt.Store(&began)

	// No event makes up for an earlier leader's write or for a comparison.
	writes, comparedAt := journal.count(w.name)
	known, _ := w.task.named(fsm.ServerTarget, w.name)
	canRequeue := marked.revision != 0 && marked.revision >= w.inherited && comparedAt.Before(marked.at) && known.Written != 0
	isEnough := known.Written <= marked.revision && journal.covers(w.name, writes)
	if !canRequeue || isEnough {
		return
	}

	defer func() { w.requeueAt = time.Now().Add(requeueRestFactor * time.Since(began)) }()
	if !w.task.repeat(ctx, marked.at, func(m fsm.Mapping) bool { return m.Target == w.name }) {
		return
	}

	// A write that has ended meanwhile is not among those events. One that ends after this check requires a higher revision, so its
	// entry either undoes this command or makes it fail.
	known, _ = w.task.named(fsm.ServerTarget, w.name)
	if now, _ := journal.count(w.name); now == writes {
		_, _ = w.task.propose(ctx, fsm.NoteWrites{Target: w.name, Revision: marked.revision, Replaces: known.Written}) // the next look tries again
	}
}

// markerAge has the revision and the time that all markers of a target have reached. The revision is 0 if no marker is known.
type markerAge struct {
	revision uint64
	at       time.Time
}

// oldestMarker returns the age of the markers at the last look.
func (w *targetWatch) oldestMarker() markerAge {
	if len(w.last) == 0 {
		return markerAge{}
	}

	oldest := markerAge{revision: math.MaxUint64, at: time.Now()}
	for _, has := range w.last {
		oldest.revision = min(oldest.revision, has.revision)
		if w.timeOf(has).Before(oldest.at) {
			oldest.at = w.timeOf(has)
		}
	}
	return oldest
}
