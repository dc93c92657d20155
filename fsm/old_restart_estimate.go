package fsm

// A rollout without RemembersStops does not record which instances it has stopped, and estimates their number. These rules replay
// old logs, and judge what such a rollout has left behind, so they must not change.

// estimateReached returns how many instances have started since the first unsuccessful rollout began, or are down and not absent.
func (s *services) estimateReached(service Service, doubt suspicion) int {
	untouched := s.countMembers(service.Name, func(v Instance) bool { return v.Ticket == 0 && v.latestStart() <= doubt.First })
	return max(0, s.expected(service)-doubt.Absent-untouched)
}

// estimateStillDown returns how many of the instances that a service lacks may be down because of an unsuccessful rollout.
func (s *services) estimateStillDown(service Service, doubt suspicion) int {
	if doubt.Expected == 0 {
		return s.lacks(service)
	}
	return min(s.lacks(service), max(0, doubt.Reached-s.replacements(service, doubt, doubt.First)))
}
