package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// This file finds out in what state a service is when its step begins.

// noteStuck records the suspects that have the release and do not serve, because their configuration may have been mended since.
func (r restartRun) noteStuck(service Service) {
	// Beside a complete service, such an instance is rather a standby.
	record, _ := r.s.records.get(service.Name)
	if r.p.Rules.Release == "" || r.s.occupied[service.Name].available >= max(r.s.expected(service), record.highest()) {
		return
	}

	// Instances that have served may fail their check together for a moment, so no more of them are restarted than a canary has.
	failingMax := max(1, r.s.planStep(r.p.Rules, service.Name, r.Absent).canarySize)
	r.s.Members(service.Name, func(v Instance) bool {
		isRetried := v.Release == r.p.Rules.Release && record.suspects(v) && !record.Suspicion.clears(v)
		if isRetried && (!v.Served || (v.Failing != "" && len(r.Stuck) < failingMax)) {
			r.Stuck = append(r.Stuck, v.started())
		}
		return len(r.Stuck) < RolloutTargetsMax
	})
}

// lacks returns how many of a service's expected instances do not run.
func (s *services) lacks(service Service) int {
	return max(0, s.expected(service)-s.members.count(service.Name))
}

// noteAbsent records how many instances the service lacks for other reasons than a release.
func (r restartRun) noteAbsent(service Service) {
	record, _ := r.s.records.get(service.Name)

	// An instance that an unsuccessful rollout has stopped may be down because of its release, so it goes on filling the canary.
	r.Absent = r.s.lacks(service)
	if record.Suspicion != nil {
		down := r.s.stillDown(service, *record.Suspicion)
		r.Absent = max(0, r.Absent-len(down))
		if r.p.RemembersStops {
			r.StoppedNames = down
		}
	}
	if r.p.RemembersStops {
		r.ExpectedAtStart = r.s.expected(service)
		r.rememberCanaries(service, record)
	}

	// The release of a later service is installed while the earlier ones are restarted.
	if r.p.Step > 0 {
		r.Absent = min(r.Absent, r.step.Lacked)
	}

	for _, p := range r.s.held.all(service.Name) {
		v, _ := r.s.instances.get(p.name)
		r.AbsentAt = max(r.AbsentAt, v.AwaitedUntil)
	}
}

// rememberCanaries treats the instances that may have a new release already as if the step had stopped them, because they may go down
// for the same reason.
func (r restartRun) rememberCanaries(service Service, record Record) {
	for _, v := range r.s.members[service.Name] {
		isFirstAttempt := record.Suspicion == nil
		if record.suspects(*v) || (isFirstAttempt && !r.p.isOutdated(r.step, v)) {
			r.rememberStop(v.Name)
		}
	}
}

// stillDown returns the names of the instances that unsuccessful rollouts have stopped, and that have not come back.
func (s *services) stillDown(service Service, doubt suspicion) (down []string) {
	if doubt.StoppedSince == 0 {
		return make([]string, s.estimateStillDown(service, doubt))
	}

	keepsNames := doubt.KeepsNames
	for _, name := range doubt.Stopped {
		v, isLive := s.Named(service.Name, name)
		keepsNames = keepsNames || (isLive && v.latestStart() > doubt.StoppedSince)
		if !isLive {
			down = append(down, name)
		}
	}

	// Where each start may have another name, the replacements can only be counted.
	if !keepsNames {
		down = down[min(len(down), s.replacements(service, doubt, doubt.StoppedSince)):]
	}
	return down[:min(len(down), s.lacks(service))]
}

// replacements counts the instances that have started after a token. Those of a scale-up, and absent hosts that have returned with the
// former release, have replaced nothing.
func (s *services) replacements(service Service, doubt suspicion, since uint64) int {
	started := s.countMembers(service.Name, func(v Instance) bool { return v.latestStart() > since })
	withFormer := s.countMembers(service.Name, func(v Instance) bool { return v.latestStart() > since && doubt.clears(v) })
	return max(0, started-max(0, s.expected(service)-doubt.Expected)-min(withFormer, doubt.Absent))
}

// hasGoneDown reports whether a service that seems idle has lost its instances otherwise than on purpose. One of them has just crashed and
// the last one was scaled away, or the last one has ended by itself while the rollout worked on earlier services.
func (r restartRun) hasGoneDown(service Service) bool {
	ended := r.s.lastEnded(service.Name)
	if len(ended) == 0 || r.s.expected(service) == 0 || service.RestartWaitMs == 0 {
		return false
	}

	mayComeBack := func(v *Instance) bool {
		return v.Crash != "" && v.Counted && v.Successor == "" && r.s.counters.Now < v.EndedAt+service.RestartWaitMs
	}
	wasRunning := r.p.Step > 0 && !r.step.WasStopped
	endedByItself := ended[0].Ticket == 0 && !ended[0].finished(IntentRemove)
	mayBeScaledAway := ended[0].Rollout == 0 && (ended[0].removed() || ended[0].signalled())
	return (wasRunning && endedByItself) || (mayBeScaledAway && slices.ContainsFunc(ended, mayComeBack))
}

// isIdle reports whether a service has no instance because it was stopped on purpose, or has never run. Otherwise its platform is
// about to start one.
func (s *services) isIdle(p Rollout, service Service) bool {
	if s.members.count(service.Name) > 0 {
		return false
	}

	record, _ := s.records.get(service.Name)
	wereAllRemoved := len(record.Highs) == 0 && record.Grants > 0
	if p.RemembersStops && service.Replicas > 0 && !record.IsShutDown && !wereAllRemoved {
		return false
	}

	isDownSinceFailure := record.Suspicion != nil && s.missing(service) > 0
	missesLost := slices.ContainsFunc(s.mayStillRun(service.Name), func(v Instance) bool { return s.missed(service, v) })
	if isDownSinceFailure || missesLost {
		return false
	}

	ended := s.lastEnded(service.Name)
	if len(ended) == 0 {
		return true
	}
	last := ended[0]
	isRestarting := last.AwaitedUntil != 0 && !last.signalled()
	wasAccepted := last.Counted && s.expected(service) == 0
	return !isRestarting && (last.Crash == "" || wasAccepted)
}

// lastEnded returns the ended instances of a service that the state still has, the latest first.
func (s *services) lastEnded(service string) []*Instance {
	ended := slices.Clone(s.ended[service])
	slices.SortFunc(ended, func(a, b *Instance) int {
		return cmp.Or(cmp.Compare(b.EndedAt, a.EndedAt), cmp.Compare(b.Incarnation, a.Incarnation))
	})
	return ended
}

// stillCounted returns how many removed instances are draining during a rollout with KnowsPast. The end of each will lower the expected
// number, so until then that number must include them beside an instance that has joined.
func (s *services) stillCounted(service string) int {
	if s.occupied[service].leaving == 0 {
		return 0
	}
	if p, _ := s.rollouts.get(s.working[service]); !p.KnowsPast {
		return 0
	}
	return s.countMembers(service, func(v Instance) bool { return v.Counted && countOf(v).leaving > 0 })
}

func (s *services) countMembers(service string, counts func(Instance) bool) (n int) {
	s.Members(service, func(v Instance) bool {
		if counts(v) {
			n++
		}
		return true
	})
	return n
}

// surplusReportedAfterMs is longer than a platform runs an instance beside its replacement.
const surplusReportedAfterMs = 10 * 60 * 1000

// whySurplus explains that a service has long run more instances than were declared.
func (s *services) whySurplus(service Service) []Why {
	lasting := s.countMembers(service.Name, func(v Instance) bool {
		return v.Available() && v.History[0].At+surplusReportedAfterMs <= s.counters.Now
	})
	if service.Replicas == 0 || lasting <= int(service.Replicas) {
		return nil
	}

	return []Why{{
		Text: fmt.Sprintf("%s have run for ten minutes or more, but only %d are declared, so a rollout can succeed without the others.",
			instances(lasting), service.Replicas),
		Next: fmt.Sprintf("quiesce service set %s --replicas %d", text.Shell(service.Name), lasting),
	}}
}
