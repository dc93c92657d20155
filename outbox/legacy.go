package outbox

import (
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// withLegacyFeatures completes the servers of a program that was written against an earlier release.
func withLegacyFeatures(servers Servers, log Log) Servers {
	if servers.FullTargets == nil {
		servers.FullTargets = leader.Having[rediscache.Deliverable](servers.Targets)
	}
	if servers.Level == nil {
		servers.Level = leader.LevelOf(log)
	}
	return servers
}
