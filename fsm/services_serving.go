package fsm

// How instances go into service, and out of it for a while.

// SetInstanceReady records that the instance serves.
type SetInstanceReady struct {
	ID          string `cbor:"1,keyasint"`
	Incarnation uint64 `cbor:"2,keyasint"`
}

func (SetInstanceReady) kind() Kind { return kindSetInstanceReady }

func (c SetInstanceReady) apply(s *services) Result {
	v, code := s.liveInstance(c.ID, c.Incarnation)
	switch {
	case c.Incarnation == 0:
		return refuse(CodeInvalid, "incarnation is required")
	case code != "":
		return refuseInstance(code)
	case v.State == InstanceReady:
		return s.instanceResult(v)
	case v.State == InstancePaused:
		return refuse(CodeInstanceState, "the instance is paused: resume it")
	case v.State != InstanceRegistered:
		return refuse(CodeInstanceState, "the instance is stopping, so it cannot become ready")
	}
	return s.instanceResult(s.reconsidered(s.putInService(v)))
}

// reconsidered reconsiders the instance's service, and returns the instance afterwards.
func (s *services) reconsidered(v Instance) Instance {
	s.reconsider(v.Service)
	v, _ = s.instances.get(v.ID)
	return v
}

// putInService makes an instance ready. It becomes available after min_ready_ms, and replaces an ended instance if a
// replacement is awaited.
func (s *services) putInService(v Instance) Instance {
	service, _ := s.services.get(v.Service)
	if !v.Served {
		v = s.replace(v)
		s.restartSawService(v)
		s.forgetStop(v)
		s.recordLife(v.Service)
	}
	v.Served = true
	v.AvailableAt = 0
	if service.MinReadyMs > 0 {
		v.AvailableAt = s.counters.Now + service.MinReadyMs
	}
	if v.AvailableAt == 0 {
		v = s.timeAvailable(v)
	}
	v = s.moveInstance(v, InstanceReady)
	s.recordAvailable(v.Service)
	return v
}

func (s *services) availableDue(id string, due uint64) {
	v, ok := s.instances.get(id)
	if !ok || v.AvailableAt != due {
		return
	}
	if v.ProvesLife {
		s.askSignOfLife(v)
		return
	}
	s.putInstance(s.timeAvailable(v))
	s.recordAvailable(v.Service)
	s.reconsider(v.Service)
}

// timeAvailable makes an instance available, and records how long its predecessor was missing.
func (s *services) timeAvailable(v Instance) Instance {
	if old, ok := s.instances.get(v.Follows); ok {
		s.recordRestart(v.Service, s.counters.Now-old.EndedAt)
	}
	v.AvailableAt, v.Follows, v.Counted = 0, "", true
	return v
}

// PauseInstance takes an instance out of service for a while, if the budget allows it.
type PauseInstance struct {
	ID          string `cbor:"1,keyasint"`
	Incarnation uint64 `cbor:"2,keyasint,omitempty"` // 0: an operator's request
	Force       bool   `cbor:"3,keyasint,omitempty"`
	Reason      string `cbor:"4,keyasint,omitempty"`
	WallMs      uint64 `cbor:"5,keyasint,omitempty"` // wall clock of the request, only to be shown
}

func (PauseInstance) kind() Kind { return kindPauseInstance }

func (c PauseInstance) apply(s *services) Result {
	v, code := s.liveInstance(c.ID, c.Incarnation)
	switch {
	case len(c.Reason) > ReasonBytesMax:
		return refuse(CodeInvalid, "the reason is too long")
	case code != "":
		return refuseInstance(code)
	case v.State == InstancePaused:
		return s.instanceResult(v)
	case v.State != InstanceReady && v.State != InstanceRegistered:
		return refuse(CodeInstanceState, "the instance is stopping, so it cannot be paused: undo the drain first")
	}
	if v.State == InstanceReady && !s.mayTake(v) {
		if !c.Force {
			return refuse(CodeBudgetExhausted, "the service's disruption budget has no room, or is frozen")
		}
		s.recordOverBudget(v.Service)
	}
	if c.Incarnation == 0 {
		s.auditInstance("instances.pause", v, c.WallMs, c.Reason)
	}
	v.Reason, v.From = c.Reason, v.State
	v = s.moveInstance(v, InstancePaused)
	if s.isFollowed(v.Service) { // it may be a canary
		v = s.reconsidered(v)
	}
	return s.instanceResult(v)
}

// ResumeInstance ends a pause.
type ResumeInstance struct {
	ID          string `cbor:"1,keyasint"`
	Incarnation uint64 `cbor:"2,keyasint,omitempty"` // 0: an operator's request
	Reason      string `cbor:"3,keyasint,omitempty"`
	WallMs      uint64 `cbor:"4,keyasint,omitempty"`
}

func (ResumeInstance) kind() Kind { return kindResumeInstance }

func (c ResumeInstance) apply(s *services) Result {
	v, code := s.liveInstance(c.ID, c.Incarnation)
	switch {
	case len(c.Reason) > ReasonBytesMax:
		return refuse(CodeInvalid, "the reason is too long")
	case code != "":
		return refuseInstance(code)
	case v.State == InstanceReady || v.State == InstanceRegistered:
		return s.instanceResult(v)
	case v.State != InstancePaused:
		return refuse(CodeInstanceState, "the instance is not paused")
	}
	if c.Incarnation == 0 {
		s.auditInstance("instances.resume", v, c.WallMs, c.Reason)
	}
	return s.instanceResult(s.reconsidered(s.backInService(v)))
}

// backInService returns an instance to the state before a pause or a drain.
func (s *services) backInService(v Instance) Instance {
	v.Reason = ""
	if v.Served {
		return s.putInService(v)
	}
	return s.moveInstance(v, InstanceRegistered)
}
