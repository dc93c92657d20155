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

// canariesAlive reports whether each canary has shown a sign of life since the observation ended. It asks those that have not.
func (r *rolloutRun) canariesAlive() bool {
	if r.p.ObservedTo != r.p.ObserveTo {
		r.p.ObservedTo, r.changed = r.p.ObserveTo, true
	}

	alive := true
	for i, t := range r.step.Targets[:r.step.Canary] {
		at := &r.step.Places[i]
		if t.State != TargetDone || t.Successor == "" || at.SeenAt >= r.p.ObserveTo {
			continue
		}

		// The place remembers the sign, because many canaries that recycle themselves are rarely all up at once.
		v, _ := r.s.instances.get(t.Successor)
		if v.Available() && (v.SeenAt >= r.p.ObserveTo || !v.ProvesLife) {
			at.SeenAt, r.changed = r.s.counters.Now, true
			continue
		}

		alive = false
		if v.Available() {
			r.s.askSignOfLife(v)
		}
	}
	return alive
}
