package fsm

import "slices"

// Estimate is the longest time that a rollout may take.
type Estimate struct {
	WorstMs uint64
	Steps   []StepEstimate // in the order of the rollout
}

// StepEstimate is the part of one service.
type StepEstimate struct {
	Service            string
	Instances, AtATime int
	Rounds             int
	DrainMs, RestartMs uint64 // assumed for each instance
	Canary             int    // with the suspects that join it
	SuspectsIn         string // the later service at which an unsuccessful rollout stopped, after it had got through this one
	OnRecord           int    // drains on which the estimate is based; 0 if it is based on the phase limits
	WorstMs            uint64
}

// Outline returns the draft that the rules would produce, without storing it.
func (s *services) Outline(rules RolloutRules) (Rollout, Result) { return s.draft(rules) }

// Estimate returns how long a rollout that starts now may take if each drain and each restart takes as long as the
// longest on record.
func (s *services) Estimate(p Rollout) Estimate {
	var out Estimate
	for i, step := range p.Steps {
		plan := s.planStep(p.Rules, step.Service, 0)
		e := s.estimateStep(p.Rules, step.Service, plan)
		if plan.wasPassed {
			e.SuspectsIn = s.firstWithSuspects(p.Rules, p.Steps[i+1:])
		}
		out.WorstMs += e.WorstMs
		out.Steps = append(out.Steps, e)
	}
	return out
}

func (s *services) estimateStep(rules RolloutRules, service string, plan stepPlan) StepEstimate {
	e := StepEstimate{Service: service, Instances: s.members.count(service)}
	if e.Instances == 0 {
		return e
	}
	v, _ := s.services.get(service)
	r, _ := s.records.get(service)
	e.OnRecord, e.DrainMs = len(r.DrainsMs), worst(r.DrainsMs)
	if e.OnRecord == 0 {
		s.Members(service, func(m Instance) bool { e.DrainMs = max(e.DrainMs, m.drainMs()+drainSlackMs); return true })
	}
	if rules.Intent == RolloutRestart {
		if e.RestartMs = worst(r.RestartsMs); len(r.RestartsMs) == 0 {
			e.RestartMs = v.RestartWaitMs
		}
	}
	e.AtATime = s.atATime(rules, v, e.Instances)
	rest := e.Instances
	if rules.Intent == RolloutShutdown {
		plan.canarySize = share(rules.Canary, rules.CanaryPercent, e.Instances)
		plan.canary = plan.canarySize
	} else if plan.wave > 0 {
		e.AtATime = min(e.AtATime, plan.wave)
	}
	if canary := min(plan.canary, e.Instances); canary > 0 && (canary < e.Instances || rules.Intent == RolloutRestart) {
		e.Canary, e.Rounds, rest = canary, rounds(canary, min(e.AtATime, plan.canarySize)), rest-canary
		e.WorstMs = rules.ObserveMs
	}
	e.Rounds += rounds(rest, e.AtATime)
	e.WorstMs += uint64(e.Rounds) * (e.DrainMs + e.RestartMs)
	return e
}

// atATime returns how many instances the budget and the wave allow to stop together if all are available.
func (s *services) atATime(rules RolloutRules, v Service, total int) int {
	most := total
	if !rules.AllowZero {
		most = total - v.required(max(total, int(v.Replicas)))
	}
	if wave := share(rules.Wave, rules.WavePercent, total); wave > 0 {
		most = min(most, wave)
	}
	return min(total, max(1, most))
}

func rounds(n, atATime int) int { return (n + atATime - 1) / atATime }

func worst(list []uint32) uint64 {
	if len(list) == 0 {
		return 0
	}
	return uint64(slices.Max(list))
}
