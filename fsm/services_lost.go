package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// A lost instance may still be serving: only its keepalives have stopped. It registers again when it reaches the cluster,
// and says which incarnation it continues. A restart with Counts just counts it as down. Any other rollout with
// AwaitsLost treats it as one of its targets:
//
//   - If it comes back, or its name does, the new incarnation takes its place and is stopped like the others.
//   - If a process with another name has replaced it, or an operator has accepted the lower number, it is skipped and named.
//   - Otherwise the rollout waits for the service's lost_wait_ms, and fails after all other targets are through.

// lost reports whether the target stands for a lost instance that has not come back.
func (t RolloutTarget) lost() bool { return t.Why == whyLostAwaited || t.Why == whyLostReplaced }

// lostInService reports whether the instance was lost after it had served, and before its process was about to end.
func (v Instance) lostInService() bool {
	ending := v.KillAt != 0 || phaseNumber(v.Phase) >= phaseNumber(PointOfNoReturn)
	return v.State == InstanceLost && v.Served && !ending
}

// lostKeepMaxMs limits how long the row of a lost instance is kept while its service misses it.
const lostKeepMaxMs = 24 * 60 * 60 * 1000

// keepsLost reports whether the row of an ended instance must stay beyond the usual time.
func (s *services) keepsLost(v Instance) bool {
	service, _ := s.services.get(v.Service)
	return v.KeepIfLost && v.lostInService() && v.Successor == "" && s.missed(service, v) && s.counters.Now < v.EndedAt+lostKeepMaxMs
}

// ExpectedBack reports whether a lost instance may well be only cut off: its service misses it, or it was lost less than
// lost_wait_ms before the given cluster time.
func (s *services) ExpectedBack(v Instance, now uint64) bool {
	service, _ := s.services.get(v.Service)
	return v.lostInService() && (s.missed(service, v) || now < v.EndedAt+service.LostWaitMs)
}

// mayStillRun returns the lost instances of a service that may still be serving, in the order of their registration. One
// whose name a later incarnation has taken is not among them.
func (s *services) mayStillRun(service string) (lost []Instance) {
	latest := map[string]uint64{}
	s.instances.ascend("", func(_ string, v Instance) bool {
		if v.Service != service {
			return true
		}
		latest[v.Name] = max(latest[v.Name], v.Incarnation)
		if v.lostInService() {
			lost = append(lost, v)
		}
		return true
	})
	lost = slices.DeleteFunc(lost, func(v Instance) bool { return v.Incarnation < latest[v.Name] })
	slices.SortFunc(lost, func(a, b Instance) int { return cmp.Compare(a.Incarnation, b.Incarnation) })
	return lost
}

// missed reports whether the service still lacks a lost instance.
func (s *services) missed(service Service, v Instance) bool {
	return v.AwaitedUntil != 0 || (v.Abandoned && s.missing(service) > 0)
}

// addLost adds the lost instances to a step that begins, behind the live ones.
func (r *rolloutRun) addLost() {
	service, _ := r.s.services.get(r.step.Service)
	for _, v := range r.s.mayStillRun(service.Name) {
		if len(r.step.Targets) == RolloutTargetsMax {
			return
		}
		if r.p.JudgesNew && slices.ContainsFunc(r.step.Targets, func(t RolloutTarget) bool { return t.Name == v.Name }) {
			continue // it has a place as a missing suspect
		}

		t := RolloutTarget{ID: v.ID, Name: v.Name, State: TargetSkipped, Why: whyLostReplaced}
		if r.s.missed(service, v) {
			t.State, t.Why = TargetPending, whyLostAwaited
		}
		r.step.Targets = append(r.step.Targets, t)
	}
}

// lostTarget updates a target that is awaited.
func (r *rolloutRun) lostTarget(t RolloutTarget) RolloutTarget {
	v, known := r.s.instances.get(t.ID)
	next, nameTaken := r.s.Named(r.step.Service, t.Name)
	service, _ := r.s.services.get(r.step.Service)
	switch {
	case nameTaken && (next.Served || r.p.Rules.Intent == RolloutShutdown):
		// Older clients do not say which incarnation they continue, so this may be the same process.
		t = RolloutTarget{ID: next.ID, Name: next.Name, State: TargetPending}
	case known && !r.s.missed(service, v):
		t.State, t.Why = TargetSkipped, whyLostReplaced
	}
	return t
}

// giveUpLost fails the rollout if it has nothing left to do but to wait for lost instances whose time is over. It reports
// whether it did.
func (r *rolloutRun) giveUpLost() bool {
	waitsForMore := slices.ContainsFunc(r.step.Targets, func(t RolloutTarget) bool {
		v, _ := r.s.instances.get(t.ID)
		return !t.State.through() && (!t.lost() || t.State == TargetWaiting || v.AwaitedUntil != 0)
	})
	if waitsForMore || r.p.VacancyDueAt != 0 || r.through() || !r.step.Begun {
		return false
	}
	var names []string
	for i, t := range r.step.Targets {
		if !t.State.through() {
			r.step.Targets[i].State = TargetFailed
			names = append(names, r.step.Service+"/"+t.Name)
		}
	}
	r.s.endRollout(*r.p, RolloutFailed, sayUnreached(names))
	return true
}

// Unreached returns the instances that the rollout could not stop and that may still be running, as service/name.
func (p Rollout) Unreached() (names []string) {
	for _, step := range p.Steps {
		if step.Progress != nil {
			for _, lost := range step.Progress.Lost {
				names = append(names, step.Service+"/"+lost.Name)
			}
			continue
		}
		for _, t := range step.Targets {
			if t.lost() {
				names = append(names, step.Service+"/"+t.Name)
			}
		}
	}
	return names
}

func sayUnreached(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return text.Clip("could not reach what is lost and may still be running: "+strings.Join(names, ", "), ErrorBytesMax)
}

// continueLost makes a new incarnation go on from the lost one with the given id. The process has served before, so it
// counts for the budget at once, and is not taken for the replacement of another instance.
func (s *services) continueLost(v Instance, id string) Instance {
	old, known := s.instances.get(id)
	if !known || old.State != InstanceLost || old.Service != v.Service || old.Name != v.Name || !old.Served {
		return v
	}
	if old.Successor == "" {
		old.AwaitedUntil, old.Successor = 0, v.ID
		s.putInstance(old)
	} else { // the replacement of another instance has taken its place, so that one's place is open
		v = s.replace(v)
	}
	v.Served, v.Counted = true, old.Counted
	s.recordLife(v.Service)
	return v
}

// rolloutSawReturn gives a new incarnation the place of the lost one with the given id.
func (s *services) rolloutSawReturn(v Instance, id string) {
	p, working := s.rollouts.get(s.working[v.Service])
	if !working || !p.AwaitsLost || p.Counts || p.Step >= len(p.Steps) || p.Steps[p.Step].Service != v.Service || !p.Steps[p.Step].Begun {
		return
	}
	p = p.own()
	step, back := &p.Steps[p.Step], RolloutTarget{ID: v.ID, Name: v.Name, State: TargetPending}
	i := slices.IndexFunc(step.Targets, func(t RolloutTarget) bool { return t.ID == id && t.Name == v.Name })
	switch {
	case i >= 0 && step.Targets[i].State != TargetUndone:
		step.Targets[i] = back
	case i < 0 && !s.instances.has(id) && len(step.Targets) < RolloutTargetsMax: // it was away for so long that it is forgotten
		step.Targets = append(step.Targets, back)
	default:
		return
	}
	s.putRollout(p)
	s.reconsider(v.Service)
}
