package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/errorrate"
	"github.com/quiescehq/quiesce/internal/explain"
)

// checkRequests refuses counts that contradict each other. The report may be nil.
func checkRequests(report *api.RequestsBySecond) *refusal {
	if report == nil {
		return nil
	}

	if p := checkCounts("body.answered", report.CountsBySecond, report.OneConnection); p != nil {
		return p
	}
	if report.Hung != nil && len(report.Hung) != len(report.Requests) {
		return invalid("body.answered.hung", "must have a number for each second")
	}
	for i, route := range report.Routes {
		if p := checkCounts(fmt.Sprintf("body.answered.routes[%d]", i), route.CountsBySecond, route.OneConnection); p != nil {
			return p
		}
	}
	return nil
}

func checkCounts(location string, all api.CountsBySecond, oneConnection *api.CountsBySecond) *refusal {
	if !isPartOf(all.Errors, all.Requests) {
		return invalid(location+".errors", "must have a number for each second, which does not exceed its requests")
	}

	one := cmp.Or(oneConnection, &all)
	if !isPartOf(one.Requests, all.Requests) || !isPartOf(one.Errors, all.Errors) || !isPartOf(one.Errors, one.Requests) {
		return invalid(location+".one_connection", "must have numbers for each second, which do not exceed those of all connections")
	}
	return nil
}

func isPartOf(part, whole []uint32) bool {
	return slices.EqualFunc(part, whole, func(p, w uint32) bool { return p <= w })
}

// judgeErrors stores the counts of an instance, and holds or fails the rollout that has started it if it is worse than the former release.
// It must run before the lease is renewed, because that can make the instance available, and let the rollout stop the next one.
func (s *Server) judgeErrors(ctx context.Context, v fsm.Instance, report *api.RequestsBySecond) {
	var found errorrate.Finding
	s.view(func(now view) { found = s.cfg.Errors.Note(now.State, now.now, v, report) })

	var command fsm.Command
	switch found.Action {
	case errorrate.Nothing:
		return
	case errorrate.Hold:
		command = fsm.HoldRollout{ID: found.Rollout, Service: v.Service, Doubt: describeDoubt(v, found.Verdict)}
	case errorrate.Release:
		command = fsm.HoldRollout{ID: found.Rollout, Service: v.Service}
	case errorrate.Fail:
		command = fsm.CancelRollout{ID: found.Rollout, Reason: describeDoubt(v, found.Verdict), Failed: true, ForErrors: true, Instance: v.ID}
	}

	if _, err := s.rep.Propose(ctx, fsm.Op{Command: command}); err != nil { // the next keepalive leads to the same finding
		s.log.WarnContext(ctx, "cannot act on the errors of a rollout's new instance", "rollout", found.Rollout, "err", err)
	}
}

func describeDoubt(v fsm.Instance, doubt errorrate.Verdict) string {
	if doubt.StalledMs > 0 {
		return explain.StalledRelease(v.Service, v.Name, doubt.Route, doubt.New.Requests, doubt.StalledMs)
	}
	return explain.WorseRelease(v.Service, v.Name, doubt.Route, api.RequestCount(doubt.New), api.RequestCount(doubt.Former))
}

// errorsOfStep returns the figures of a step of a rollout, or nil if this node has not judged them.
func (v view) errorsOfStep(rollout uint64, service string) *api.StepErrors {
	figures, isJudged := v.errors.Figures(rollout, service)
	if !isJudged {
		return nil
	}
	return &api.StepErrors{New: api.RequestCount(figures.New), Former: api.RequestCount(figures.Former)}
}
