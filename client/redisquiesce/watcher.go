package redisquiesce

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/internal/keytemplate"
)

const (
	// The watermarks are read more often while one of them is about to become too old.
	watchEveryMin = 50 * time.Millisecond
	watchEveryMax = time.Second
	watchTimeout  = 3 * time.Second

	// firstAnswerWithin is how long the first read of the watermarks waits for the cluster to say which ones are its own.
	firstAnswerWithin = 100 * time.Millisecond
)

// watcher reads the watermarks in the background, and keeps the bounds of one Cache up to date. It starts with the first bound or
// learner, and ends when the Cache, its client or its instance is closed.
type watcher struct {
	cache *Cache
	start sync.Once
	ready context.Context // ends after the first read, or when that is overdue

	mu       sync.Mutex
	bounds   []*bound
	learners []learner
	source   *api.WatermarkSource // nil until the cluster has answered
	last     *snapshot            // nil before the first read
}

// add returns an equal bound that is watched already, or else begins to watch the given bound.
func (w *watcher) add(b *bound) *bound {
	w.start.Do(w.begin)
	w.mu.Lock()
	defer w.mu.Unlock()
	if at := slices.IndexFunc(w.bounds, b.equals); at >= 0 {
		return w.bounds[at]
	}
	w.bounds = append(w.bounds, b)
	w.judge(b)
	return b
}

// teach passes the watermarks to a learner after each read.
func (w *watcher) teach(learn learner) {
	w.start.Do(w.begin)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.learners = append(w.learners, learn)
}

func (w *watcher) begin() {
	c := w.cache
	ctx, end := context.WithCancel(context.WithValue(c.life, dispensableKey{}, true))
	ready, isReady := context.WithTimeout(ctx, c.o.answer)
	w.ready = ready
	answered, hasAnswered := context.WithTimeout(ctx, firstAnswerWithin)
	c.spawn(func() { w.askCluster(ctx, hasAnswered) })
	c.spawn(func() {
		defer end()
		<-answered.Done()
		w.watch(ctx, isReady)
	})
}

func (w *watcher) watch(ctx context.Context, isReady func()) {
	var closed <-chan struct{}
	if app := w.cache.app; app != nil {
		closed = app.Closed()
	}

	for {
		s := w.read(ctx)
		if ctx.Err() != nil || errors.Is(s.err, redis.ErrClosed) {
			return
		}

		wait := w.take(s)
		isReady()

		select {
		case <-time.After(wait):
		case <-closed:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (w *watcher) read(ctx context.Context) snapshot {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	w.mu.Lock()
	prefix := w.ownPrefix()
	w.mu.Unlock()
	s := readSnapshot(ctx, w.cache.client, prefix)
	if s.clock.ms == 0 {
		s.clock = readClock(ctx, w.cache.client)
	}
	return s
}

// ownPrefix returns how the fields of the instance's cluster begin. While that is unknown, the watermarks of all clusters count.
func (w *watcher) ownPrefix() string {
	if w.source == nil {
		return ""
	}
	return w.source.Cluster + "/"
}

// take applies a snapshot, and returns when the next read is due. After a failed read, the former watermarks stay and grow old.
func (w *watcher) take(s snapshot) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.err != nil && w.last != nil {
		s.targets = w.last.targets
		s.unconfirmed = w.last.unconfirmed
		s.clock = cmp.Or(s.clock, w.last.clock)
	}
	w.last = &s
	w.judge(w.bounds...)
	wait := watchEveryMax
	for _, b := range w.bounds {
		wait = min(wait, b.nextCheck())
	}
	return max(wait, watchEveryMin)
}

// judge gives some bounds their freshness. The caller holds mu.
func (w *watcher) judge(bounds ...*bound) {
	if w.last == nil {
		return
	}

	// The keys must have their new form before a bound trusts a watermark from after a migration.
	covers := w.covers()
	for _, learn := range w.learners {
		learn(covers)
	}

	for _, b := range bounds {
		v := b.freshnessOf(covers, w.last.clock)
		if w.last.err != nil {
			v.why = "the watermarks cannot be used: " + w.cache.withACLAdvice(w.last.err, b.template).Error()
			if isDenied(w.last.err) {
				v.denial = v.why
			}
		}
		v.unbounded = w.source != nil && !w.source.Published
		b.announce(v, w.last.unconfirmed.lastFor(v.caches))
	}
}

// covers returns the templates of all adopted caches that end this Cache's leases, by their patterns.
func (w *watcher) covers() map[string][]cover {
	covers := map[string][]cover{}
	for field, target := range w.last.targets {
		for name, mark := range target.Caches {
			if !strings.HasPrefix(field, w.ownPrefix()) || cmp.Or(mark.GuardPrefix, guardPrefixDefault) != w.cache.o.guardPrefix {
				continue
			}
			for _, template := range membersOf(mark.Keys) {
				pattern := keytemplate.Pattern(template)
				covers[pattern] = append(covers[pattern], cover{Watermark: mark, field: field, cache: name, template: template})
			}
		}
	}
	return covers
}

func membersOf(declared []string) (templates []string) {
	for _, text := range declared {
		templates = append(templates, keytemplate.Members(text)...)
	}
	return templates
}

// askCluster learns which watermarks to expect. It asks again while one is missing or old, because the cluster may have been
// upgraded, or recovered under another id.
func (w *watcher) askCluster(ctx context.Context, hasAnswered func()) {
	defer hasAnswered()
	for w.cache.app != nil {
		if w.isInDoubt() {
			w.askOnce(ctx)
		}
		hasAnswered()
		if pause(ctx, askAgainAfter) != nil {
			return
		}
	}
}

func (w *watcher) isInDoubt() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.source == nil || slices.ContainsFunc(w.bounds, func(b *bound) bool { return b.announced != trusting })
}

func (w *watcher) askOnce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askAgainAfter)
	defer cancel()
	var source api.WatermarkSource
	if err := w.cache.app.Client().Call(ctx, http.MethodGet, "/v1/watermarks", nil, &source); err != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.source = &source
	w.judge(w.bounds...)
}
