package reconcile

import (
	"context"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// withLegacyFeatures completes the parts of a program that was written against an earlier release.
func withLegacyFeatures(parts Parts) Parts {
	if parts.Sweepers == nil {
		parts.Sweepers = leader.Having[Sweeper](parts.Targets)
	}
	if parts.Splitters == nil {
		parts.Splitters = leader.Having[mysql.Splitter](parts.Sources)
	}
	if parts.Measured == nil {
		parts.Measured = leader.Having[rediscache.Measurable](parts.Targets)
	}

	if parts.DeliverRead == nil && parts.Deliver != nil {
		parts.DeliverRead = func(ctx context.Context, _ mapping.Read, rows []fsm.RowRef, reconciliation uint64) []fsm.RowRef {
			return parts.Deliver(ctx, rows, reconciliation)
		}
	}
	if parts.Found == nil {
		repairer := &health.Repairer{Log: parts.Log, Logger: parts.Logger, Policy: health.DefaultPolicy(), CheckTable: parts.Damaged}
		parts.Found = repairer.RepairSpotted
	}
	return parts
}
