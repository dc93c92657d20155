package mapping

// LevelNewest is the level of the log that has added the settings which the last release cannot follow.
const LevelNewest = 11

// MinLevel returns the level of the log that a node needs to follow the specification, or 0 if the last release can follow it.
func (s Spec) MinLevel() int {
	keepsWrittenKeys := len(s.Keep) > 0 && (s.Mode == WriteThrough || s.Mode == WriteIfPresent)
	comparesWithParents := len(s.Compare) > 0 && len(s.Parents) > 0
	if keepsWrittenKeys || comparesWithParents || s.Way == WayDirect || s.AcceptSpellings {
		return LevelNewest
	}
	return 0
}
