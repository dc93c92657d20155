package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

func (s *Server) newRolloutOp() operation[api.NewRollout, api.RolloutStatus] {
	return operation[api.NewRollout, api.RolloutStatus]{s: s, name: api.OpNewRollout,
		command: func(_ context.Context, c call[api.NewRollout]) (fsm.Command, error) {
			if c.body.DryRun {
				return nil, invalid("body.dry_run", "a batch cannot make a dry run: send it to /v1/rollouts")
			}
			rules, p := rulesOf(&c.body.RolloutRules)
			if p != nil {
				return nil, p
			}
			command := fsm.RolloutOf(rules)
			command.Start, command.WallMs = c.body.Start, wallMs()
			command.JudgeErrors = rules.Intent == fsm.RolloutRestart && !c.body.IgnoreErrors
			return command, nil
		},
		answer: rolloutStatus,
	}
}

func rolloutStatus(r fsm.Result) (api.RolloutStatus, int) {
	return api.RolloutStatus{ID: r.Rollout.ID, State: string(r.Rollout.State)}, http.StatusOK
}

// newRollout creates a rollout, or returns what a dry run would do.
func (s *Server) newRollout(ctx context.Context, b *api.NewRollout) (*answer[api.RolloutStatus], error) {
	if b.DryRun {
		return s.outline(ctx, b)
	}
	o := s.newRolloutOp()
	r, err := o.run(ctx, b)
	if err != nil {
		return nil, err
	}
	out := &answer[api.RolloutStatus]{Index: r.Index}
	out.Body, out.Status = o.answer(r)
	return out, nil
}

func (s *Server) outline(ctx context.Context, b *api.NewRollout) (*answer[api.RolloutStatus], error) {
	if b.Start {
		return nil, invalid("body.start", "cannot be combined with dry_run")
	}
	rules, p := rulesOf(&b.RolloutRules)
	if p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Operate, rules.Services...); err != nil {
		return nil, err
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	out := &answer[api.RolloutStatus]{Status: http.StatusOK}
	var refused fsm.Result
	s.view(func(v view) {
		var draft fsm.Rollout
		out.Index = v.Revision()
		if draft, refused = v.Outline(rules); refused.Refused() {
			return
		}
		draft.JudgesErrors = !b.IgnoreErrors
		rollout := rolloutOf(v, draft, true)
		out.Body = api.RolloutStatus{State: api.RolloutDraft, Rollout: &rollout}
	})
	if refused.Refused() {
		refused.Index = out.Index
		return nil, refusedBy(refused)
	}
	return out, nil
}

func rulesOf(b *api.RolloutRules) (fsm.RolloutRules, *refusal) {
	switch {
	case b.Canary > 0 && b.CanaryPercent > 0:
		return fsm.RolloutRules{}, invalid("body.canary", "cannot be combined with canary_percent")
	case b.Wave > 0 && b.WavePercent > 0:
		return fsm.RolloutRules{}, invalid("body.wave", "cannot be combined with wave_percent")
	case b.AllowZero && b.Intent == api.RolloutRestart:
		return fsm.RolloutRules{}, invalid("body.allow_zero", "is only for intent shutdown: a restart always keeps to the budget")
	case b.Release != "" && b.Intent != api.RolloutRestart:
		return fsm.RolloutRules{}, invalid("body.release", "is only for intent restart")
	case b.IgnoreErrors && b.Intent != api.RolloutRestart:
		return fsm.RolloutRules{}, invalid("body.ignore_errors", "is only for intent restart")
	}
	if p := checkRelease(b.Release); p != nil {
		return fsm.RolloutRules{}, p
	}
	for _, name := range b.Services {
		if p := checkSlug("body.services", name); p != nil {
			return fsm.RolloutRules{}, p
		}
	}
	return fsm.RolloutRules{Intent: b.Intent, Services: b.Services, AllowZero: b.AllowZero, Canary: b.Canary, CanaryPercent: b.CanaryPercent, Wave: b.Wave,
		WavePercent: b.WavePercent, ObserveMs: b.ObserveMs, PauseAfter: b.PauseAfter, HaltAfter: b.HaltAfter, DeadlineMs: b.DeadlineMs, Reason: b.Reason,
		Release: b.Release}, checkReason(b.Reason)
}

// checkRelease counts bytes, where the schema counts characters.
func checkRelease(release string) *refusal {
	if len(release) > api.ReleaseBytesMax {
		return overLimit(api.CodeInvalid, "body.release: too long", api.ReleaseBytesMax)
	}
	return nil
}

// rolloutOp returns an operation that sends one command to a rollout.
func (s *Server) rolloutOp(name string, command func(id uint64, b *api.RolloutWish) fsm.Command) operation[api.RolloutWish, api.RolloutStatus] {
	return operation[api.RolloutWish, api.RolloutStatus]{s: s, name: name,
		command: func(_ context.Context, c call[api.RolloutWish]) (fsm.Command, error) {
			if p := checkReason(c.body.Reason); p != nil {
				return nil, p
			}
			if c.body.Failed && name != api.OpCancelRollout {
				return nil, invalid("body.failed", "is only for a cancellation")
			}
			return command(number(c.subject), c.body), nil
		},
		answer: rolloutStatus,
	}
}

// number parses an id. It returns 0, which no object has, if the id is no number.
func number(id string) uint64 {
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

func startRollout(id uint64, _ *api.RolloutWish) fsm.Command {
	return fsm.StartRollout{ID: id, WallMs: wallMs()}
}

func pauseRollout(id uint64, b *api.RolloutWish) fsm.Command {
	return fsm.PauseRollout{ID: id, Reason: b.Reason, WallMs: wallMs()}
}

func resumeRollout(id uint64, b *api.RolloutWish) fsm.Command {
	return fsm.ResumeRollout{ID: id, Reason: b.Reason, WallMs: wallMs()}
}

func cancelRollout(id uint64, b *api.RolloutWish) fsm.Command {
	return fsm.CancelRollout{ID: id, Reason: b.Reason, Failed: b.Failed, WallMs: wallMs()}
}

type rolloutListing struct {
	Listing
	State         []string `query:"state,explode" enum:"draft,running,paused,succeeded,failed,cancelled"`
	ServicePrefix string   `query:"service_prefix" maxLength:"256" doc:"Only rollouts with a service whose name begins so"`
}

func listRollouts(v view, q *rolloutListing, p *page) api.Rollouts {
	out := api.Rollouts{Rollouts: []api.Rollout{}}
	v.NewestRollouts(p.before(), func(x fsm.Rollout) bool {
		hasService := slices.ContainsFunc(x.Rules.Services, func(name string) bool { return strings.HasPrefix(name, q.ServicePrefix) })
		take, further := p.row(keyOf(x.ID), hasService && among(q.State, x.State))
		if take {
			out.Rollouts = append(out.Rollouts, sized(p, rolloutOf(v, x, false)))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func findRollout(v view, id string) (api.Rollout, uint64, fsm.Code) {
	x, ok := v.Rollout(number(id))
	if !ok {
		return api.Rollout{}, 0, fsm.CodeRolloutNotFound
	}
	return rolloutOf(v, x, true), 0, ""
}

func rolloutOf(v view, x fsm.Rollout, whole bool) api.Rollout {
	r := x.Rules
	out := api.Rollout{ID: x.ID, State: string(x.State), Why: x.Why, Steps: []api.RolloutStep{}, Step: x.Step, Stage: x.Stage, Failures: x.Failures(), Index: x.Index,
		ObserveRemainingMs: v.until(x.ObserveTo), RolloutRules: api.RolloutRules{Intent: r.Intent, Services: r.Services, AllowZero: r.AllowZero, Canary: r.Canary,
			CanaryPercent: r.CanaryPercent, Wave: r.Wave, WavePercent: r.WavePercent, ObserveMs: r.ObserveMs, PauseAfter: r.PauseAfter, HaltAfter: r.HaltAfter,
			DeadlineMs: r.DeadlineMs, Reason: r.Reason, Release: r.Release}}
	out.Unreached, out.PausedAfterCanary = x.Unreached(), x.PausedAfterCanary()
	out.IgnoreErrors = r.Intent == fsm.RolloutRestart && !x.JudgesErrors
	if x.ID != 0 {
		out.AgeMs = v.since(x.CreatedAt)
	}
	for i, step := range x.Steps {
		out.Steps = append(out.Steps, stepOf(v, x, i, step, whole, &out))
	}
	if x.State == fsm.RolloutRunning {
		if why := v.whyOf(v.WhyRollout(x)); len(why.Children) > 0 {
			out.Why = why.Children[0].Line()
		}
	}
	switch {
	case x.StartedAt != 0 && x.EndedAt != 0:
		out.RunsForMs = minus(x.EndedAt, x.StartedAt)
	case x.StartedAt != 0:
		out.RunsForMs, out.DeadlineInMs = v.since(x.StartedAt), v.until(x.DeadlineAt)
	case whole:
		out.Estimate = estimateOf(v.Estimate(x))
	}
	return out
}

// stepOf returns a step, and adds its instances to the rollout's sums.
func stepOf(v view, x fsm.Rollout, i int, step fsm.RolloutStep, whole bool, sums *api.Rollout) api.RolloutStep {
	out := api.RolloutStep{Service: step.Service, State: "pending", Canary: min(step.Canary, len(step.Targets)), Wave: step.Wave}
	out.Errors = v.errorsOfStep(x.ID, step.Service)
	switch {
	case i < x.Step || x.State == fsm.RolloutSucceeded:
		out.State = "done"
	case step.Begun:
		out.State = "running"
	}
	if !step.Begun {
		v.Members(step.Service, func(fsm.Instance) bool { sums.Total++; return true })
	}
	sums.Total += len(step.Targets)
	for _, t := range step.Targets {
		// An instance that needs no replacement is no work, and a crash loop leaves many of those.
		switch {
		case t.State == fsm.TargetDone:
			sums.Done++
		case t.State == fsm.TargetSkipped && x.Counts:
			sums.Total--
		}
		if whole {
			outdated, _ := v.Instance(t.ID)
			successor, _ := v.Instance(t.Successor)
			out.Targets = append(out.Targets, api.RolloutTarget{ID: t.ID, Name: t.Name, State: string(t.State), Successor: t.Successor, Why: t.Why,
				Release: outdated.Release, SuccessorRelease: successor.Release})
		}
	}
	return out
}

func estimateOf(e fsm.Estimate) *api.Estimate {
	out := &api.Estimate{WorstMs: e.WorstMs, Services: []api.StepEstimate{}}
	for _, x := range e.Steps {
		out.Services = append(out.Services, api.StepEstimate{Service: x.Service, Instances: x.Instances, Canary: x.Canary, AtATime: x.AtATime, Rounds: x.Rounds, DrainMs: x.DrainMs,
			RestartMs: x.RestartMs, OnRecord: x.OnRecord, WorstMs: x.WorstMs, SuspectsIn: x.SuspectsIn})
	}
	return out
}
