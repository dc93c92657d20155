package mapping

// LevelKeepAny is the level of the log that has added keep to the caches that Quiesce writes.
const LevelKeepAny = 11

// MinLevel returns the level of the log that a node needs to follow the specification, or 0 if the last release can follow it.
func (s Spec) MinLevel() int {
	if len(s.Keep) > 0 && (s.Mode == WriteThrough || s.Mode == WriteIfPresent) {
		return LevelKeepAny
	}
	return 0
}
