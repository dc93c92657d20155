package fsm

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/text"
)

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
		s.rolloutSawFailing(v)
	case service.MinReadyMs > 0:
		v.AvailableAt = s.counters.Now + service.MinReadyMs
	default:
		v = s.timeAvailable(v)
	}

	s.putInstance(v)
	s.recordAvailable(v.Service)
	return s.instanceResult(s.reconsidered(v))
}

// rolloutSawFailing counts an instance that begins to fail during the restart of its service, once however often it
// does so. A shutdown goes on: it needs no instance to serve.
func (s *services) rolloutSawFailing(v Instance) {
	p, working := s.rollouts.get(s.working[v.Service])
	if !working || p.Rules.Intent != RolloutRestart || p.Step >= len(p.Steps) || p.Steps[p.Step].Service != v.Service || !p.Steps[p.Step].Begun {
		return
	}
	if !p.blames(p.Steps[p.Step], v) {
		return
	}

	p = p.own()
	step, why := &p.Steps[p.Step], "fails its ready check"
	switch i := slices.IndexFunc(step.Targets, func(t RolloutTarget) bool { return t.ID == v.ID || t.Successor == v.ID }); {
	case i >= 0 && step.Targets[i].Successor == v.ID:
		step.Targets[i].State, step.Targets[i].Why = TargetFailed, "its successor "+why
	case i >= 0:
		step.Targets[i].State, step.Targets[i].Why = TargetFailed, "it "+why
	case len(step.Targets) < RolloutTargetsMax: // it has started beside the instance that it replaces
		step.Targets = append(step.Targets, RolloutTarget{ID: v.ID, Name: v.Name, State: TargetFailed, Why: "it " + why})
	default:
		p.Strays++
	}
	if p.FollowsReplacements {
		p.Failure = text.Clip(v.Service+"/"+v.Name+" "+why+": "+v.Failing, ErrorBytesMax)
	}
	s.putRollout(p)
}
