package fsm

// This file is frozen. Only older logs, and the rollouts that they have started, reach it; services_restart.go has today's rules.
// Any change makes replicas differ, which the scripts in testdata/legacy notice.
//
// A place that stays vacant for too long fails its target, unless the service was scaled down.

// judgeVacancy ends the wait of a vacant place if its time is over, and otherwise makes the rollout look again at that time.
func (r *rolloutRun) judgeVacancy(i int, starting []Instance) {
	t, at := &r.step.Targets[i], &r.step.Places[i]
	service, _ := r.s.services.get(r.step.Service)
	isLost := t.Why == whyLostAwaited
	waitMs := service.RestartWaitMs
	if isLost {
		waitMs = service.LostWaitMs
	}

	// An instance that is starting may be the replacement, or belong to a later scale-up. It gets the time to show which.
	_, namesakeStarts := r.s.Named(service.Name, t.Name)
	mayStayVacant := r.s.counters.Now >= at.VacantAt+waitMs && !namesakeStarts && r.mayBeScaledAway(i, service, len(starting))
	if mayStayVacant && len(starting) > 0 {
		waitMs *= 2
	}

	// The place of a lost suspect stays open even in a complete service. Otherwise a healthy instance would become the canary.
	isReplacedAlready := isLost && r.isComplete() && i >= r.step.Suspects
	startedInTime := len(starting) > 0 && starting[0].History[0].At <= at.VacantAt+service.RestartWaitMs
	nothingStarts := !namesakeStarts && len(starting) == 0

	switch dueAt := at.VacantAt + waitMs; {
	case isReplacedAlready, isLost && waitMs == 0:
		r.skip(i)
	case waitMs == 0: // the service has declared that no replacement is awaited
		t.State, t.Successor, at.VacantAt = TargetDone, "", 0
	case r.s.counters.Now < dueAt:
		if r.p.VacancyDueAt == 0 || dueAt < r.p.VacancyDueAt {
			r.p.VacancyDueAt = dueAt
		}
	case mayStayVacant && !startedInTime:
		r.skip(i)
	case t.State == TargetPending: // giveUpLost fails it when all others are through
	case isLost && nothingStarts:
		t.State = TargetFailed
		r.p.Failure = sayUnreached([]string{service.Name + "/" + t.Name})
	default:
		*t = r.failUnreplaced(*t)
	}
}

// isComplete reports whether the service is up, and has as many instances as it should have.
func (r *rolloutRun) isComplete() bool {
	service, _ := r.s.services.get(r.step.Service)
	return r.s.missing(service) == 0 && r.s.occupied[service.Name].available > 0
}

// mayBeScaledAway reports whether the service can do without a place for which no instance has come.
//
// A release that dies before it registers looks the same. So either the place itself must give a reason, or the release must
// work in another place, which may have taken the instance that was meant for this one.
func (r *rolloutRun) mayBeScaledAway(i int, service Service, starting int) bool {
	vacancy, releaseWorks := r.step.Places[i], false
	missing := r.s.missing(service) - starting
	for other, t := range r.step.Targets {
		releaseWorks = releaseWorks || t.State == TargetDone || t.State == TargetSkipped && r.step.Places[other].Taken

		// The service also misses the instances of later vacancies, and old ones that are not ready. Their turn will come.
		old, known := r.s.instances.get(t.ID)
		isOpen := r.step.isVacant(other) || vacancy.Optional && t.State == TargetWaiting
		isLater := isOpen && r.step.Places[other].VacantAt > vacancy.VacantAt
		wasNeverReady := known && old.State.Live() && !old.Served
		if isLater || wasNeverReady {
			missing--
		}
	}

	isAutoscaled := service.Replicas == 0 && service.MinAvailable > 0
	switch {
	case vacancy.Optional:
		return missing <= 0 || isAutoscaled
	case releaseWorks:
		return missing <= 0 || isAutoscaled && r.step.MayShrink
	}
	return service.Replicas > 0 && r.s.missing(service) == 0
}

func (r *rolloutRun) skip(i int) {
	t := &r.step.Targets[i]
	t.State = TargetSkipped
	if t.lost() {
		t.Why = whyLostReplaced
	} else {
		t.Why = whyScaledAway
	}
}

// legacySawAccept skips the vacant places of a service, because an operator has accepted its present number of instances.
func (s *services) legacySawAccept(service string) {
	s.forgetSuspectPlaces(service, RolloutTargetsMax)

	p, _ := s.rollouts.get(s.working[service])
	if !p.JudgesNew || p.Steps[p.Step].Service != service {
		return
	}

	p = p.own()
	run := rolloutRun{s: s, p: &p, step: &p.Steps[p.Step]}
	for i := range run.step.Places {
		if _, namesakeStarts := s.Named(service, run.step.Targets[i].Name); run.step.isVacant(i) && !namesakeStarts {
			run.skip(i)
		}
	}
	s.putRollout(p)
}
