package reconcile

import (
	"context"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// This file decides what becomes of the keys without a row in a cache that Quiesce writes. It removes them after an approval if it
// owns its prefix. Otherwise they stay, and the cache is not current.

// noteLeftOrphans logs a miss if some parts have keys that may not be removed, and that probably belong to deleted rows: because
// changes were missed, or because their values look like those that Quiesce writes.
func (k *keyPhase) noteLeftOrphans(ctx context.Context, record fsm.Mapping, parts []*keyPart) error {
	if k.missLogged || k.declared.OwnsPrefix {
		return nil
	}
	afterMissed := health.FollowsMissedChanges(k.logged, record)
	isOfDeletedRow := func(key extraKey) bool { return afterMissed || key.written }
	if !slices.ContainsFunc(parts, func(part *keyPart) bool { return slices.ContainsFunc(part.found, isOfDeletedRow) }) {
		return nil
	}
	result, err := k.propose(ctx, health.OrphansLeft(k.name))
	if result.Refused() {
		return fmt.Errorf("%w: %s", errMoved, result.Detail)
	}
	k.missLogged = err == nil
	return err
}

// mayHaveWritten reports whether an orphan may come from this cache. The orphans that a fill finds are older than the cache.
func (k *keyPhase) mayHaveWritten(key string, seen *compare.Reading) bool {
	return k.logged.Cause != fsm.CauseFill && forms.Wrote(k.mapping, key, seen.Held())
}
