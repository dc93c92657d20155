package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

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

// needsNoPerson reports whether the scan has found only the cache's own values, of a few rows whose deletion was missed.
func (k *keyPhase) needsNoPerson() bool {
	record, err := k.mappingRecord()
	isFirstScan := k.logged.Removals == 0
	isLeftToLeader := k.logged.Routine // which approves any number
	return err == nil && isFirstScan && !isLeftToLeader && k.ownOrphans == k.logged.Keys.Orphan && health.MissedFewDeletions(k.logged, record)
}

// approveItself logs the question and its answer in one entry, so that nobody is alerted. The scan then begins again.
func (k *keyPhase) approveItself(ctx context.Context) error {
	question := fsm.AskForApproval{ID: k.logged.ID, ApprovalFor: fsm.ApproveOrphans, Reason: "the deletion of a few rows was missed"}
	answer := fsm.ApproveReconciliation{ID: k.logged.ID, WallMs: uint64(time.Now().UnixMilli()), Queue: true}

	_, err := k.log.Propose(ctx, fsm.Op{Command: question}, fsm.Op{Command: answer})
	return errors.Join(errMoved, err)
}
