package fsm

import "github.com/quiescehq/quiesce/internal/util/text"

// This file has rule 9: what a restart does with the leader's findings about the errors of its new instances.

// HoldMs is how long a hold lasts unless the leader renews or ends it. A new leader can judge again within that time.
const HoldMs = 20_000

// HoldRollout begins, renews or ends the hold of a rollout, while one of its new instances looks worse than the former release.
// Queued drains are withdrawn, and granted ones go on.
type HoldRollout struct {
	ID      uint64 `cbor:"1,keyasint"`
	Service string `cbor:"2,keyasint"`
	Doubt   string `cbor:"3,keyasint,omitempty"` // describes the errors; "" ends the hold
}

func (HoldRollout) kind() Kind { return kindHoldRollout }

func (c HoldRollout) apply(s *services) Result {
	r, isRestarting := s.restartOf(c.Service)
	if !isRestarting || r.p.ID != c.ID || !r.p.HoldsInDoubt {
		return refuse(CodeRolloutState, "the rollout does not judge that service")
	}

	r.Doubt, r.HeldUntil = text.Clip(c.Doubt, ReasonBytesMax), 0
	if c.Doubt == "" {
		s.putRollout(*r.p)
		return rolloutResult(s.rolloutReconsidered(*r.p))
	}
	r.HeldUntil = s.counters.Now + HoldMs
	return rolloutResult(s.rolloutReconsidered(s.withdraw(*r.p, false)))
}

func (r restartRun) isHeld() bool { return r.HeldUntil != 0 }

// expireHold ends a hold that no leader has renewed.
func (r restartRun) expireHold() {
	if r.s.counters.Now >= r.HeldUntil {
		r.Doubt, r.HeldUntil = "", 0
	}
}

// condemnation records that a rollout has failed for the errors of a new instance.
type condemnation struct {
	Release string `cbor:"1,keyasint,omitempty"` // that the instance has reported
}

// condemn records for which instance the rollout fails. Older verdicts do not name it.
func (r restartRun) condemn(id string) {
	if v, isKnown := r.s.instances.get(id); isKnown {
		r.p.Condemned = &condemnation{Release: v.Release}
		r.showFailure(v)
	}
}

// noteCondemned makes the instances of a condemned release outdated if the rollout is a retry of it. They would otherwise count as
// proof of that release, so each retry would take another good instance.
func (r restartRun) noteCondemned(service Service) {
	record, _ := r.s.records.get(service.Name)
	isRetry := record.Suspicion != nil && r.p.Rules.Release != "" && record.Suspicion.Condemned == r.p.Rules.Release
	if !isRetry || !r.p.HoldsInDoubt {
		return
	}

	r.s.Members(service.Name, func(v Instance) bool {
		if record.suspects(v) && !r.p.isOutdated(r.step, &v) {
			r.Stuck = append(r.Stuck, v.started())
		}
		return len(r.Stuck) < RolloutTargetsMax
	})
}

// whyHeld explains the hold of a rollout, if it has one.
func (p Rollout) whyHeld() []Why {
	if !p.State.underWay() {
		return nil
	}
	if g := p.Steps[p.Step].Progress; g != nil && g.HeldUntil != 0 {
		return []Why{{Text: "No further instance stops while a new one looks worse: " + g.Doubt + ".",
			Next: "Look at that instance's log. The rollout goes on if it recovers, and fails if this lasts for about half a minute."}}
	}
	return nil
}

// adviseOnErrors returns the ways out after a rollout has failed for errors.
func (s *services) adviseOnErrors(p Rollout) string {
	command := "quiesce rollout new"
	for _, name := range p.Rules.Services {
		command += " --service " + text.Shell(name)
	}

	// With the name of the former release, a rollback restarts only the bad instances. Other services may have had another one.
	record, _ := s.records.get(p.Rules.Services[0])
	if record.Suspicion != nil && record.Suspicion.Former != "" && len(p.Rules.Services) == 1 {
		command += " --release " + text.Shell(record.Suspicion.Former)
	}
	return "Look at that instance's log. If the release is not to blame, retry with --ignore-errors. " +
		"To roll back, install the former release and run: " + command + " --watch"
}

// failureLastsMs is how long a failed rollout needs attention, unless another one follows it.
const failureLastsMs = 24 * 60 * 60 * 1000

// FailedRollouts returns the recent rollouts that have failed, each by the service at which it did, unless a later one has reached that.
func (s *services) FailedRollouts(now uint64) map[string]Rollout {
	failed := map[string]Rollout{}
	latestStart := map[string]uint64{}
	s.Rollouts(0, func(p Rollout) bool {
		for _, name := range p.Rules.Services {
			if p.State == RolloutDraft || p.StartedAt < latestStart[name] {
				continue
			}
			latestStart[name] = p.StartedAt

			delete(failed, name)
			hasFailedHere := p.State == RolloutFailed && p.failedStep().Service == name
			if hasFailedHere && now <= p.EndedAt+failureLastsMs {
				failed[name] = p
			}
		}
		return true
	})
	return failed
}
