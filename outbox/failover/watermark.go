package failover

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
)

// A watermark tells readers as of when a cache is current. Package health knows that moment. The watch of the target writes it,
// because only the watch knows whether the server still has what was delivered to it. Three rules keep a watermark behind the truth:
//
//   - It is written beside each marker, and only while the marker and the server are those of the last look.
//   - A moment is translated with a reading of that server's clock from before the moment. A loss of writes discards all readings,
//     so a barrier that began before the loss was noticed yields no watermark.
//   - The node proves that it still leads, after the barrier has passed. Another leader may have taken changes that it did not see.

const (
	// publishGap is the least time between two writes of a target's watermarks.
	publishGap = 500 * time.Millisecond
	// A barrier that takes longer than readingsMax times readingGap may yield no watermark.
	readingGap  = 500 * time.Millisecond
	readingsMax = 1_200
)

// watermarks is the part of a targetWatch that publishes.
type watermarks struct {
	markers     []rediscache.Marker // as the last look has left them
	readings    []reading           // oldest first
	texts       map[string]string   // that Redis is believed to have, by the keys of markers
	publishedAt time.Time
	failing     bool
}

// reading has the clocks of a target's servers, at some time between two local times.
type reading struct {
	from, to time.Time
	clocksMs map[string]int64 // by run id
}

// noteClocks adds a reading. The consequences of a loss must have been logged before.
func (w *watermarks) noteClocks(asked time.Time, id rediscache.Identity, lost bool) {
	// Without earlier readings, a barrier from before the loss yields no watermark. It would vouch for writes that are gone.
	if lost {
		w.readings = nil
	}

	n := len(w.readings)
	if n > 0 && asked.Sub(w.readings[n-1].from) < readingGap {
		return
	}

	r := reading{from: asked, to: time.Now(), clocksMs: map[string]int64{}}
	for _, server := range id.Servers {
		r.clocksMs[server.RunID] = server.ClockMillis
	}
	w.readings = append(w.readings[max(0, n+1-readingsMax):], r)
}

// clockBefore returns a time that the clock of a server had reached at a moment, or 0 if none is known.
func (w *watermarks) clockBefore(moment time.Time, runID string) int64 {
	earlier, _ := slices.BinarySearchFunc(w.readings, moment, func(r reading, moment time.Time) int { return r.to.Compare(moment) })
	if earlier == 0 {
		return 0
	}

	estimate := func(r reading) int64 {
		clockMs, read := r.clocksMs[runID]
		if !read {
			return 0
		}

		// Count from the response, not the request. Otherwise the round trip could put the watermark later than the moment.
		return time.UnixMilli(clockMs).Add(moment.Sub(r.to)).UnixMilli()
	}
	return min(estimate(w.readings[earlier-1]), estimate(w.readings[len(w.readings)-1])) // the clock may have been set back since
}

// publish writes the watermarks of all caches of the target, unless they have not changed or were written a moment ago.
func (w *targetWatch) publish(ctx context.Context, caches []watermark.Freshness) {
	if time.Since(w.publishedAt) < publishGap {
		return
	}
	isOutdated := func(m rediscache.Marker) bool { return w.textFor(m, caches) != w.texts[m.Key] }
	if !slices.ContainsFunc(w.markers, isOutdated) {
		return
	}

	// Another leader may have taken changes that this node's barriers have not seen.
	ctx, cancel := context.WithTimeout(ctx, w.task.config.CallTimeout)
	defer cancel()
	if w.task.Leads(ctx) != nil {
		return
	}

	var err error
	for _, m := range slices.Backward(w.markers) { // readers learn of the other hashes from the first hash
		if err = w.publishAt(ctx, m, caches); err != nil {
			break
		}
	}

	if err != nil && !w.failing {
		w.task.Logger.Warn("cannot write the watermarks; readers that check them will load more often", "target", w.name, "error", err)
	}
	w.failing = err != nil
}

// publishAt writes the watermarks beside one marker. If Redis has other ones than expected, as a new leader finds, it only learns them.
func (w *targetWatch) publishAt(ctx context.Context, m rediscache.Marker, caches []watermark.Freshness) error {
	old, text := w.texts[m.Key], w.textFor(m, caches)
	stored, err := w.target.SwapWatermarks(ctx, w.previous, m, w.field(), old, text)
	w.texts[m.Key] = stored
	if hasLearned := stored != old && stored != text; !hasLearned {
		w.publishedAt = time.Now()
	}
	return err
}

// textFor returns the watermarks that belong beside a marker, or "" if there is no cache.
func (w *targetWatch) textFor(m rediscache.Marker, caches []watermark.Freshness) string {
	if len(caches) == 0 {
		return ""
	}

	var stored api.Watermarks
	_ = json.Unmarshal([]byte(w.texts[m.Key]), &stored) // otherwise nothing is kept of it
	server, _ := w.previous.At(m.Addr)
	nowMs := server.ClockMillis + time.Since(w.lookedAt).Milliseconds() + 1

	next := api.Watermarks{Caches: make(map[string]api.Watermark, len(caches))}
	for _, cache := range caches {
		next.Caches[cache.Cache] = cache.Watermark(stored.Caches[cache.Cache], w.clockBefore(cache.AsOf, server.RunID), nowMs)
	}
	for _, other := range w.markers {
		if other.Key != m.Key {
			next.Others = append(next.Others, other.WatermarksKey())
		}
	}

	text, _ := json.Marshal(next) // it has only texts and numbers
	return string(text)
}

// unpublish removes the watermarks of a target that no mapping uses any more.
func (w *targetWatch) unpublish(ctx context.Context, seen observation) {
	clear(w.texts)
	for _, m := range seen.markers {
		_, _ = w.target.SwapWatermarks(ctx, seen.id, m, w.field(), "", "") // watermarks that stay grow old, and so vouch for nothing
	}
}

func (w *targetWatch) field() string { return w.task.Log.ClusterID() + "/" + w.name }
