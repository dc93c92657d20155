package failover

import (
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// withLegacyFeatures completes the parts of a program that was written against an earlier release.
func withLegacyFeatures(parts Parts) Parts {
	if parts.FullTargets == nil {
		parts.FullTargets = leader.Having[rediscache.Watchable](parts.Targets)
	}
	if parts.FullSources == nil {
		parts.FullSources = leader.Having[mysql.Watchable](parts.Sources)
	}
	return parts
}
