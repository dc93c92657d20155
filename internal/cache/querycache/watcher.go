package querycache

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	pollEvery  = 100 * time.Millisecond
	retryAfter = time.Second // also the rest between two scans of a server without tracking

	// Keys that a scan examines in a second. With tracking there is only one scan, which changes wait for.
	trackedPace   = 200_000
	untrackedPace = 20_000

	nameBytesMax  = 32 << 20 // of one prefix
	bytesPerName  = 64       // that a set needs besides the text
	unlinkedAtMax = 2_000    // keys in one round trip, so that other clients of Redis get their turn
)

// mark is a place in the replicated log.
type mark struct {
	token uint64 // the last one that was issued
	atMs  uint64 // cluster time
}

// watcher keeps the names of the keys with one prefix, and removes those keys when it is asked to.
type watcher struct {
	target rediscache.Target
	prefix string
	now    func() mark
	logger *slog.Logger
	stop   context.CancelFunc
	wake   chan struct{}

	sawKey  atomic.Bool // a key with the prefix has existed in the target's own database
	scanned atomic.Bool // a scan has reached its end
	emptied tally

	// These belong to the goroutine of run.
	names      map[string]struct{}
	nameBytes  int
	bytesMax   int
	overflowed bool   // some names were dropped
	removed    uint64 // keys, since the last removal has ended

	mu       sync.Mutex
	wanted   uint64        // the highest token that was asked for
	done     mark          // at the beginning of the last removal that has ended
	progress chan struct{} // closed when done grows
	note     string
}

func newWatcher(target rediscache.Target, prefix string, now func() mark, logger *slog.Logger) *watcher {
	return &watcher{target: target, prefix: prefix, now: now, logger: logger, bytesMax: nameBytesMax,
		wake: make(chan struct{}, 1), progress: make(chan struct{})}
}

// ask starts a removal for the events up to a token, unless one has begun since that token was issued.
func (w *watcher) ask(token uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wanted = max(w.wanted, token)
	leader.Wake(w.wake)
}

// await reports whether the removal for a token has ended before ctx.
func (w *watcher) await(ctx context.Context, token uint64) bool {
	for {
		w.mu.Lock()
		ended := w.done.token >= token
		progress := w.progress
		w.mu.Unlock()
		if ended {
			return true
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return false
		}
	}
}

func (w *watcher) cleared() mark {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.done
}

func (w *watcher) currentNote() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.note
}

// run connects again after each error, until ctx ends.
func (w *watcher) run(ctx context.Context) {
	for {
		err := w.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			w.noteError(err)
		}
		if pause.For(ctx, retryAfter) != nil {
			return
		}
	}
}

// follow serves the removals on one feed. Without tracking it serves only one, so that the next asks for tracking again.
func (w *watcher) follow(ctx context.Context) error {
	feed, err := w.target.BeginFeed(ctx, w.prefix)
	if err != nil {
		return err
	}
	defer feed.Close()

	if feed.Refusal() != "" {
		w.setNote(fmt.Sprintf("each change needs a slow scan of Redis for the prefix %s, because it refuses CLIENT TRACKING", w.prefix))
		if err := w.awaitRequest(ctx, feed); err != nil {
			return err
		}
		began := w.now()
		return w.finish(began, w.scan(ctx, feed, untrackedPace))
	}

	w.setNote("")
	if err := w.scan(ctx, feed, trackedPace); err != nil {
		return err
	}

	for {
		if err := w.awaitRequest(ctx, feed); err != nil {
			return err
		}
		began := w.now()
		if err := w.finish(began, w.removeAll(ctx, feed)); err != nil {
			return err
		}
	}
}

// awaitRequest collects the reported names until a removal is asked for.
func (w *watcher) awaitRequest(ctx context.Context, feed rediscache.Feed) error {
	poll := time.NewTicker(pollEvery)
	defer poll.Stop()
	for {
		if w.isAsked() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.wake:
		case <-poll.C:
			if err := feed.Receive(ctx); err != nil {
				return err
			}
			if err := w.collect(ctx, feed, feed.Reported()); err != nil {
				return err
			}
		}
	}
}

// collect remembers some names. Redis reports those of all its databases, and keys that are gone, so a report alone
// does not show that the application uses the prefix here.
func (w *watcher) collect(ctx context.Context, feed rediscache.Feed, names []string) error {
	w.remember(names)
	if w.sawKey.Load() {
		return nil
	}
	sample := names[:min(len(names), rediscache.SweepKeysMax)]
	absent, err := feed.OfType(ctx, sample, mapping.TypeNone)
	if err != nil {
		return err
	}
	w.noteKeys(len(sample) - len(absent))
	return nil
}

// removeAll removes the keys that have been written so far.
func (w *watcher) removeAll(ctx context.Context, feed rediscache.Feed) error {
	if err := errors.Join(feed.Verify(ctx), feed.Poll(ctx)); err != nil {
		return err
	}
	w.remember(feed.Reported())
	if w.overflowed {
		return w.scan(ctx, feed, trackedPace)
	}
	w.setNote("")
	return w.removeKnown(ctx, feed)
}

// scan finds the names anew. While a removal is asked for, it removes each key as soon as it has found it.
func (w *watcher) scan(ctx context.Context, feed rediscache.Feed, keysPerSecond time.Duration) error {
	w.forget()
	w.overflowed = false

	began := time.Now()
	var cursor, looked uint64
	for {
		batch, err := feed.Scan(ctx, mapping.PrefixPattern(w.prefix), cursor)
		if err != nil {
			return err
		}
		w.noteKeys(len(batch.Keys))
		if err := w.take(ctx, feed, append(batch.Keys, feed.Reported()...)); err != nil {
			return err
		}

		cursor = batch.Cursor
		if cursor == 0 {
			w.scanned.Store(true)
			return nil
		}

		looked += batch.Looked
		due := began.Add(time.Duration(looked) * time.Second / keysPerSecond)
		if err := pause.For(ctx, time.Until(due)); err != nil {
			return err
		}
	}
}

// take removes the keys that a scan has found if a removal is asked for, and otherwise remembers them.
func (w *watcher) take(ctx context.Context, feed rediscache.Feed, names []string) error {
	if !w.isAsked() {
		return w.collect(ctx, feed, names)
	}
	if err := w.unlink(ctx, feed, names); err != nil {
		return err
	}
	return w.removeKnown(ctx, feed)
}

// noteKeys records that the application uses the prefix, if any keys have existed.
func (w *watcher) noteKeys(existed int) {
	if existed > 0 {
		w.sawKey.Store(true)
	}
}

func (w *watcher) remember(names []string) {
	for _, name := range names {
		if _, known := w.names[name]; !known && !w.overflowed {
			w.names[name] = struct{}{}
			w.nameBytes += len(name) + bytesPerName
		}
	}
	if w.nameBytes > w.bytesMax {
		w.forget()
		w.overflowed = true
		w.setNote(fmt.Sprintf("the next change needs a scan of Redis, because the prefix %s has more keys than the leader can remember", w.prefix))
	}
}

func (w *watcher) forget() {
	w.names = map[string]struct{}{}
	w.nameBytes = 0
}

func (w *watcher) removeKnown(ctx context.Context, feed rediscache.Feed) error {
	names := slices.Collect(maps.Keys(w.names))
	w.forget() // after an error, a new scan finds them
	return w.unlink(ctx, feed, names)
}

func (w *watcher) unlink(ctx context.Context, feed rediscache.Feed, names []string) error {
	for some := range slices.Chunk(names, unlinkedAtMax) {
		removed, err := feed.Unlink(ctx, some)
		if err != nil {
			return err
		}
		w.noteKeys(int(removed))
		w.removed += removed
	}
	return nil
}

// isAsked reports whether a removal was asked for that has not ended yet.
func (w *watcher) isAsked() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wanted > w.done.token
}

// finish records the end of a removal, unless that has failed. It returns the error that it was given.
func (w *watcher) finish(began mark, err error) error {
	if err != nil {
		return err
	}
	if w.removed > 0 {
		w.emptied.add()
	}
	w.removed = 0
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done = began
	close(w.progress)
	w.progress = make(chan struct{})
	return nil
}

// setNote reports whether the note is a new one.
func (w *watcher) setNote(note string) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changed = w.note != note
	w.note = note
	return changed
}

// noteError logs the first of a series of errors. The note leaves their text out, because it may have an address.
func (w *watcher) noteError(err error) {
	cause := "Redis does not answer as expected"
	if rediscache.LacksRight(err) {
		cause = "the Redis account lacks a right; `quiesce mapping grants NAME` prints the ones that it needs"
	}
	if w.setNote(fmt.Sprintf("the keys with the prefix %s cannot be removed now, because %s", w.prefix, cause)) {
		w.logger.Warn("cannot follow the keys with a prefix, retrying", "target", w.target.Name(), "prefix", w.prefix, "error", err)
	}
}
