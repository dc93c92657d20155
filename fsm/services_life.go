package fsm

// A lease outlasts its process by up to a TTL, so a timer alone cannot tell that an instance has lived through min_ready_ms or
// through an observation. The state therefore asks an instance with ProvesLife for a sign of life when such a time has passed.
// The leader then logs the next keepalive of that session, as it logs the first one of each term.

func (s *services) askSignOfLife(v Instance) {
	session, _ := s.sessions.get(v.Session)
	if session.LogNextRenewal {
		return
	}
	session.LogNextRenewal = true
	session.Index = s.nextRevision()
	s.sessions.set(session.ID, session)

	// The change ends the keepalive with which the instance waits for news, so it sends the next one at once.
	s.putInstance(v)
}

// sawSignOfLife is called for a keepalive that askSignOfLife has asked for.
func (s *services) sawSignOfLife(of Session) {
	v, _ := s.instances.get(of.Instance)
	v.SeenAt = s.counters.Now
	if v.AvailableAt != 0 && v.AvailableAt <= v.SeenAt {
		v = s.timeAvailable(v)
	}

	s.putInstance(v)
	s.recordAvailable(v.Service)
	s.reconsider(v.Service)
}

// awaitsSignOfLife reports whether an instance has been ready for min_ready_ms, and was asked for a keepalive.
func (s *services) awaitsSignOfLife(v Instance) bool {
	if v.AvailableAt == 0 || v.AvailableAt > s.counters.Now {
		return false
	}
	session, _ := s.sessions.get(v.Session)
	return session.LogNextRenewal
}
