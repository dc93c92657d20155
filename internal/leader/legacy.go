package leader

// Programs that were written against an earlier release give a task only its log and its servers. The task's legacy.go then finds
// the optional features with these functions. A node passes each feature itself, so that the compiler checks it.

// Having returns those of the servers that have the methods of Feature.
func Having[Feature, Server any](servers map[string]Server) map[string]Feature {
	found := map[string]Feature{}
	for name, server := range servers {
		if feature, has := any(server).(Feature); has {
			found[name] = feature
		}
	}
	return found
}

// LevelOf returns the method Level of a log, or nil if it has none.
func LevelOf(log any) func() int {
	if leveled, has := log.(interface{ Level() int }); has {
		return leveled.Level
	}
	return nil
}
