package querycache

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	lookEvery = time.Minute // at the mappings, besides each change of one

	// clearWithin is how long a delivery waits. It occupies one of the few batches meanwhile, so it does not wait for a long scan.
	clearWithin = 200 * time.Millisecond
)

// Task follows the prefixes of all caches while this node leads. Its methods may be called from any goroutine.
type Task struct {
	log     leader.Log
	targets map[string]rediscache.Target
	logger  *slog.Logger

	mu       sync.Mutex
	watchers map[place]*watcher
}

// place is a prefix of a target.
type place struct{ target, prefix string }

// New returns a task, and starts nothing.
func New(log leader.Log, targets map[string]rediscache.Target, logger *slog.Logger) *Task {
	return &Task{log: log, targets: targets, logger: logger, watchers: map[place]*watcher{}}
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "query caches" }

// Run has a watcher for each prefix until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	changed, stop := t.log.Watch("mappings", "")
	defer stop()
	var running sync.WaitGroup
	leader.Every(ctx, lookEvery, changed, func(context.Context) { t.keep(ctx, &running, t.places()) })
	t.keep(ctx, &running, nil)
	running.Wait()
	return nil
}

func (t *Task) places() map[place]bool {
	all := map[place]bool{}
	t.log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			for _, prefix := range mapping.SpecOf(m.Spec).Prefixes {
				all[place{m.Target, prefix}] = true
			}
			return true
		})
	})
	return all
}

// keep starts the watchers of some places, and stops all others.
func (t *Task) keep(ctx context.Context, running *sync.WaitGroup, wanted map[place]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for at, w := range t.watchers {
		if !wanted[at] {
			w.stop()
			delete(t.watchers, at)
		}
	}
	for at := range wanted {
		if t.watchers[at] != nil || t.targets[at.target] == nil {
			continue
		}
		w := newWatcher(t.targets[at.target], at.prefix, t.now, t.logger)
		own, stop := context.WithCancel(ctx)
		w.stop = stop
		t.watchers[at] = w
		running.Go(func() { w.run(own) })
	}
}

func (t *Task) now() (m mark) {
	t.log.View(func(s *fsm.State) { m = mark{token: s.Token(), atMs: s.Now()} })
	return m
}

func (t *Task) watcherOf(target, prefix string) *watcher {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.watchers[place{target, prefix}]
}

// Clear has the keys with some prefixes removed, for the events up to a token. It reports whether that is done. If not, the
// removal goes on, and a later call with the same token can report its end.
func (t *Task) Clear(ctx context.Context, target string, prefixes []string, token uint64) bool {
	var asked []*watcher
	for _, prefix := range prefixes {
		w := t.watcherOf(target, prefix)
		if w == nil { // the mapping is newer than the last look
			return false
		}
		w.ask(token)
		asked = append(asked, w)
	}
	ctx, cancel := context.WithTimeout(ctx, clearWithin)
	defer cancel()
	for _, w := range asked {
		if !w.await(ctx, token) {
			return false
		}
	}
	return true
}

// Cleared returns the token and the cluster time up to which the keys with all of some prefixes have been removed, or zeros.
func (t *Task) Cleared(target string, prefixes []string) (token, atMs uint64) {
	for i, prefix := range prefixes {
		w := t.watcherOf(target, prefix)
		if w == nil {
			return 0, 0
		}
		done := w.cleared()
		if i == 0 || done.token < token {
			token = done.token
			atMs = done.atMs
		}
	}
	return token, atMs
}

// Note returns why the keys with one of some prefixes are removed slowly or not at all, that one has had no key, and how
// often the busiest was emptied. It returns "" if there is nothing to say.
func (t *Task) Note(target string, prefixes []string) string {
	var trouble, unseen, cost string
	var most uint64
	for _, prefix := range prefixes {
		w := t.watcherOf(target, prefix)
		if w == nil {
			continue
		}
		trouble = cmp.Or(trouble, w.currentNote())
		if unseen == "" && w.scanned.Load() && !w.sawKey.Load() {
			unseen = "the leader has seen no key with the prefix " + prefix + " yet; if your application is in use, check the prefix and the target"
		}
		if times := w.emptied.recent(); times > most {
			most = times
			cost = emptiedNote(prefix, times)
		}
	}
	notes := slices.DeleteFunc([]string{trouble, unseen, cost}, func(note string) bool { return note == "" })
	return strings.Join(notes, "; ")
}
