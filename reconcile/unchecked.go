package reconcile

import (
	"context"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// This file has the rules for a cache of mode invalidate, whose values an application writes. A reconciliation either compares
// those that can be read and leaves the others alone, or it takes every key for stale that it cannot prove to be right.

// suspectsAll reports whether a reconciliation takes keys for stale that it cannot compare. It does so after missed changes in
// any mode, because its end declares those changes repaired.
func suspectsAll(p fsm.Reconciliation, record fsm.Mapping) bool {
	return p.Mode == fsm.ReconciliationInvalidate || record.Miss != nil
}

// distrustOf returns what a reconciliation makes of values that readers have stored in another form. A scheduled one has no reason
// to doubt them, and would otherwise empty the cache each day.
func distrustOf(p fsm.Reconciliation, record fsm.Mapping) compare.Distrust {
	isRepair := p.Mode != fsm.ReconciliationDryRun && p.Slot == 0
	switch {
	case isFirstRepair(p, record):
		return compare.DistrustAll
	case isRepair, suspectsAll(p, record):
		return compare.DistrustUnread
	}
	return compare.DistrustWrong
}

// readablePart returns the mapping by which values are compared: the readable part of one of mode invalidate, or else m itself.
func readablePart(m *mapping.Mapping) *mapping.Mapping {
	if part := m.Compared(); part != nil {
		return part
	}
	return m
}

// removeTableKeys removes the keys that stand for the whole table. No row would name them if the table is empty.
func (p *reconciliation) removeTableKeys(ctx context.Context) error {
	tuple := p.mapping.TableTuple()
	if tuple == nil || p.logged.Mode == fsm.ReconciliationDryRun {
		return nil
	}

	row := fsm.RowRef{Mapping: p.logged.Mapping, PK: mapping.EncodeKey(tuple)}
	_, err := p.propose(ctx, fsm.EnqueueEvents{Events: []fsm.RowRef{row}, Reconciliation: p.logged.ID, Drop: true})
	return err
}
