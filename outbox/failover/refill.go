package failover

import (
	"context"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// A lost marker does not show that Redis is empty. It may have been evicted, only one primary may have been flushed, or somebody may
// have loaded older data. So one short scan finds out which caches have no keys, and spares each of them a scan of its own.

// emptyKeysMax is the most keys that this scan lists. Applications begin to store their own keys right after a flush.
const emptyKeysMax = 5_000

// refill logs a need for each cache whose keys are required.
func (w *targetWatch) refill(ctx context.Context, id rediscache.Identity, cause string) error {
	left, isComplete := w.keysLeft(ctx, id)

	for _, m := range w.task.mappings(func(m fsm.Mapping) bool { return m.Target == w.name && mapping.SpecOf(m.Spec).Fills() }) {
		if isComplete && !hasKeyAmong(left, m) && w.hasCleanRecord(m) {
			if _, err := w.task.propose(ctx, observe.BackfillNeeded(m.Name, cause)); err != nil {
				return err
			}

			// Another need may have come first, which may cover only some shards.
			var need fsm.Need
			w.task.Log.View(func(s *fsm.State) { need, _ = s.NeedOf(m.Name) })
			if need.Cause == cause {
				continue
			}
		}

		if _, err := w.task.propose(ctx, observe.RepairNeeded(m.Name, cause)); err != nil {
			return err
		}
	}
	return nil
}

// keysLeft returns the keys of all primaries. isComplete is false if there are too many, or if they cannot be listed.
func (w *targetWatch) keysLeft(ctx context.Context, id rediscache.Identity) (keys []string, isComplete bool) {
	scanner := rediscache.Scanner{Target: w.task.Sweepers[w.name], Pattern: "*"}
	if scanner.Target == nil {
		return nil, false
	}
	defer scanner.Close()

	ctx, cancel := context.WithTimeout(ctx, w.task.config.CallTimeout)
	defer cancel()
	err := scanner.Run(ctx, func(batch rediscache.Scanned) (more bool) {
		keys = append(keys, batch.Keys...)
		return max(scanner.Size, uint64(len(keys))) <= emptyKeysMax
	})
	return keys, err == nil && scanner.Cursor == 0 && scanner.Life == id.Life
}

// hasKeyAmong reports whether one of some keys may belong to a cache.
func hasKeyAmong(keys []string, m fsm.Mapping) bool {
	patterns := mapping.SpecOf(m.Spec).KeyPatterns()
	isUnreadable := len(patterns) == 0 // a later version may have written its templates
	return isUnreadable || slices.ContainsFunc(patterns, func(pattern string) bool {
		prefix := rediscache.LiteralPrefix(pattern)
		return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, prefix) })
	})
}

// hasCleanRecord reports whether a cache has neither a need nor a finding, which may end only with a search for keys without a row.
func (w *targetWatch) hasCleanRecord(m fsm.Mapping) (isClean bool) {
	w.task.Log.View(func(s *fsm.State) {
		_, isNeeded := s.NeedOf(m.Name)
		hadOrphans := m.Compared != nil && m.Compared.OrphansLeft > 0
		isClean = !isNeeded && !hadOrphans && !health.IsInDoubt(s, m)
	})
	return isClean
}
