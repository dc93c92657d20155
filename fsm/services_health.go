package fsm

// ReportHealth records that an instance fails its ready check, or passes it again. A failing instance keeps its state,
// its session and its locks, and is not available. When it passes again, min_ready_ms begins anew.
type ReportHealth struct {
	ID          string `cbor:"1,keyasint"`
	Incarnation uint64 `cbor:"2,keyasint"`
	Failing     string `cbor:"3,keyasint,omitempty"` // the check's error; empty if it passes
}

func (ReportHealth) kind() Kind { return kindReportHealth }

func (c ReportHealth) apply(s *services) Result {
	v, code := s.liveInstance(c.ID, c.Incarnation)
	switch {
	case c.Incarnation == 0 || len(c.Failing) > ReasonBytesMax:
		return refuse(CodeInvalid, "incarnation is required, and failing has at most 256 bytes")
	case code != "":
		return refuseInstance(code)
	case v.Failing == c.Failing:
		return s.instanceResult(v)
	}

	turned := (v.Failing == "") != (c.Failing == "")
	v.Failing = c.Failing
	switch service, _ := s.services.get(v.Service); {
	case !turned, v.State != InstanceReady && v.State != InstanceQueued:
	case v.Failing != "":
		v.AvailableAt = 0
		s.restartSawFailing(v)
		s.legacySawFailing(v)
	case service.MinReadyMs > 0:
		v.AvailableAt = s.counters.Now + service.MinReadyMs
	default:
		v = s.timeAvailable(v)
	}

	s.putInstance(v)
	s.recordAvailable(v.Service)
	return s.instanceResult(s.reconsidered(v))
}
