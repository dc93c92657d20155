package relay

import "github.com/quiescehq/quiesce/internal/leader"

// withLegacyFeatures completes the parts of a program that was written against an earlier release.
func withLegacyFeatures(parts Parts) Parts {
	if parts.Level == nil {
		parts.Level = leader.LevelOf(parts.Log)
	}
	return parts
}
