package mapping

// These levels of the log have added something to mappings. A node of a lower level cannot follow a mapping that uses it.
const (
	LevelCapture  = 1  // capture methods, lists and formats
	LevelKeys     = 3  // more kinds of keys and columns
	LevelShards   = 4  // databases, shards, prefixes and spellings
	LevelZones    = 5  // time zones, ignored columns, parents and numbered patterns
	LevelKeep     = 7  // keys that are never deleted
	LevelRecovery = 8  // adopted caches that adapt to a migration
	LevelKeyForms = 9  // adopted caches that remember the declared types of their keys
	LevelKeepAny  = 11 // keep in a cache that Quiesce writes
)

// MinLevel returns the level of the log that a node needs to follow the mapping.
func (m *Mapping) MinLevel() int {
	return max(m.specLevel, choose(m.Broad(), LevelKeys, 0), choose(m.hasSpelledKeys(), LevelShards, 0), choose(m.IsAdapted(), LevelRecovery, 0))
}

// MinLevel is [Mapping.MinLevel] as far as the settings alone show it. The keys and columns may need a higher level.
func (s Spec) MinLevel() int {
	switch {
	case len(s.Keep) > 0 && (s.Mode == WriteThrough || s.Mode == WriteIfPresent):
		return LevelKeepAny
	case len(s.Keep) > 0:
		return LevelKeep
	case s.hasZoneSettings():
		return LevelZones
	case s.hasShardSettings():
		return LevelShards
	case s.Extended():
		return LevelCapture
	}
	return 0
}
