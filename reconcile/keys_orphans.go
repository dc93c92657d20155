package reconcile

import (
	"context"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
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

	afterMissed := doubt.FollowsMissedChanges(k.logged, record)
	isOfDeletedRow := func(key extraKey) bool { return afterMissed || key.written }
	if !slices.ContainsFunc(parts, func(part *keyPart) bool { return slices.ContainsFunc(part.found, isOfDeletedRow) }) {
		return nil
	}

	result, err := k.propose(ctx, doubt.OrphansLeft(k.name))
	if result.Refused() {
		return fmt.Errorf("%w: %s", errMoved, result.Detail)
	}
	k.missLogged = err == nil
	return err
}

// countWritten adds a key without a row to its part.
func (k *keyPhase) countWritten(part *keyPart, s *compare.Suspect, seen *compare.Reading) {
	isOwn := orphan.Classify(k.mapping, s.Key, seen.Held()) == orphan.Owned
	found := extraKey{ref: s.Ref, isApproved: k.approval.spend(s.Key, isOwn)}

	// The keys that a fill finds are older than the cache.
	found.written = !k.logged.Damage().IsOnlyFill() && forms.Wrote(k.mapping, s.Key, seen.Held())

	switch {
	case k.mayAsk() && !found.isApproved:
		k.askAbout(s, seen)
		if isOwn && found.written {
			k.question.written++
		}
	case !found.isApproved, k.approval.isLeaders && k.samples < fsm.SamplesMax/2: // a question about the other keys needs examples too
		found.sample = k.exampleKey(s, seen)
	}

	part.counts.Orphan++
	if found.isApproved && k.hasOtherData(seen.Siblings) { // an event would delete that too
		part.counts.Removed++
		k.due = append(k.due, s.Key)
		return
	}
	part.found = append(part.found, found)
}

// hasOtherData reports whether one of some keys without a row is not the cache's own.
func (k *keyPhase) hasOtherData(keys []compare.Orphan) bool {
	return slices.ContainsFunc(keys, func(x compare.Orphan) bool { return orphan.Classify(k.mapping, x.Key, x.Value) != orphan.Owned })
}
