package reconcile

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// withOrphans returns an empty adopted cache that owns its prefix, with two keys that have no row.
func withOrphans(t *testing.T) (w *world, first, second string) {
	t.Helper()
	w = newWorld(t, 0, func(s *mapping.Spec) {
		s.Mode, s.Encoding, s.Columns, s.OwnsPrefix = mapping.Invalidate, "", nil, true
	})
	first, second = w.key(1), w.key(2)
	w.cache.do("MSET", first, "a value", second, "a value")
	return w, first, second
}

func (w *world) repairKeys() uint64 {
	return w.begin(fsm.ReconciliationOptions{Mode: fsm.ReconciliationInvalidate, Cap: unlimited, ConfirmMs: 1, Orphans: true})
}

func (w *world) has(key string) bool { return w.cache.do("EXISTS", key) == "1" }

func TestRepair_DeletesAKeyOfAnotherCacheOnlyIfThatHasAdoptedIt(t *testing.T) {
	t.Parallel()
	for name, isAdopted := range map[string]bool{"written": false, "adopted": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, own, shared := withOrphans(t)
			w.lead(w.task(func(p *Parts) {
				p.OfOthers = func(_ context.Context, _ string, keys []string) (map[string]bool, error) {
					return map[string]bool{shared: slices.Contains(keys, shared)}, nil
				}
				p.AdoptedByOthers = func(_ context.Context, _ string, keys []string) ([]string, error) {
					return slices.DeleteFunc(keys, func(string) bool { return !isAdopted }), nil
				}
			}))

			w.ended(w.repairKeys())
			if w.has(own) {
				t.Error("the cache's own key without a row is left")
			}
			if got := w.has(shared); got == isAdopted {
				t.Errorf("the other cache's key exists: %v, want %v", got, !isAdopted)
			}
		})
	}
}

func TestRepair_DeletesNothingWhileTheCacheIsHeld(t *testing.T) {
	t.Parallel()
	w, first, second := withOrphans(t)
	var isReleased atomic.Bool
	var questions, deletions atomic.Int64
	w.lead(w.task(func(p *Parts) {
		p.Holds = func(fsm.Mapping) bool {
			questions.Add(1)
			return !isReleased.Load()
		}
		p.Deleted = func(string) { deletions.Add(1) }
	}))

	repair := w.repairKeys()
	isDecided := func() bool { return questions.Load() >= 3 || !w.has(first) }
	if err := harness.Poll(reconciliationTimeout, "the repair has found the keys", isDecided); err != nil {
		t.Fatal(err)
	}
	if !w.has(first) || !w.has(second) || deletions.Load() > 0 {
		t.Fatal("the repair has deleted keys of a cache that is held")
	}

	isReleased.Store(true)
	w.ended(repair)
	if w.has(first) || w.has(second) {
		t.Error("a key without a row is left after the release")
	}
	if deletions.Load() == 0 {
		t.Error("the deletion was not reported")
	}
}
