package reconcile

import (
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// withLegacyFeatures completes the parts of a program that was written against an earlier release.
func withLegacyFeatures(parts Parts) Parts {
	if parts.Sweepers == nil {
		parts.Sweepers = leader.Having[Sweeper](parts.Targets)
	}
	if parts.Splitters == nil {
		parts.Splitters = leader.Having[mysql.Splitter](parts.Sources)
	}
	return parts
}
