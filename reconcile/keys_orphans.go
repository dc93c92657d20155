package reconcile

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// This file decides what becomes of the keys without a row. The repair of an adopted cache removes them like its other keys. A cache
// that Quiesce writes removes them after an approval if it owns its prefix. Otherwise they stay, and the cache is not current.

// approveOwnRemovals lets the repair of an adopted cache remove the orphans that it has found. The request and the approval are in
// one entry of the log, so that nobody sees the reconciliation wait.
func (k *keyPhase) approveOwnRemovals(ctx context.Context) error {
	isRepair := k.needed() || k.logged.Mode == fsm.ReconciliationInvalidate
	needsNoPerson := isRepair && k.declared.Mode == mapping.Invalidate && k.declared.RemovesOrphans()
	if !needsNoPerson || k.logged.Removals > 0 || k.window.orphans() == 0 {
		return nil
	}
	ask := fsm.AskForApproval{ID: k.logged.ID, ApprovalFor: fsm.ApproveOrphans, Reason: "keys without a row turned up"}
	approve := fsm.ApproveReconciliation{ID: k.logged.ID, Limit: fsm.TokenMax, WallMs: uint64(time.Now().UnixMilli()), Queue: true}
	results, err := k.log.Propose(ctx, fsm.Op{Command: ask}, fsm.Op{Command: approve})
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errMoved, err) // the record shows the outcome
	case results[1].Refused():
		return errEnded
	case k.logged.Keys.Orphan > 0: // a leader of an earlier release has passed orphans, so the scan begins again
		return errMoved
	}
	k.logged.Removals = approve.Limit
	k.logged.Scan = fsm.KeyCursor{} // the approval has reset the logged cursor, and the next checkpoint sets it again
	return nil
}

// noteLeftOrphans logs a miss if some parts have keys that may not be removed, and that probably belong to deleted rows: because
// changes were missed, or because their values look like those that Quiesce writes.
func (k *keyPhase) noteLeftOrphans(ctx context.Context, record fsm.Mapping, parts []*keyPart) error {
	if k.missLogged || k.declared.RemovesOrphans() {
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
	writes := k.declared.Mode != mapping.Invalidate
	return writes && k.logged.Cause != fsm.CauseFill && forms.Wrote(k.mapping, key, seen.Held())
}
