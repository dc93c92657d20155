package httpapi

import (
	"cmp"
	"context"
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

	if !isPartOf(report.Errors, report.Requests) {
		return invalid("body.answered.errors", "must have a number for each second, which does not exceed its requests")
	}

	one := cmp.Or(report.OneConnection, &report.CountsBySecond)
	if !isPartOf(one.Requests, report.Requests) || !isPartOf(one.Errors, report.Errors) || !isPartOf(one.Errors, one.Requests) {
		return invalid("body.answered.one_connection", "must have numbers for each second, which do not exceed those of all connections")
	}
	return nil
}

func isPartOf(part, whole []uint32) bool {
	return slices.EqualFunc(part, whole, func(p, w uint32) bool { return p <= w })
}

// judgeErrors stores the counts of an instance, and fails the rollout that has started it if it is clearly worse than the former release.
// It must run before the lease is renewed, because that can make the instance available, and let the rollout stop the next one.
func (s *Server) judgeErrors(ctx context.Context, v fsm.Instance, report *api.RequestsBySecond) {
	if report == nil || !slices.ContainsFunc(report.Requests, func(n uint32) bool { return n > 0 }) {
		return
	}

	var found errorrate.Finding
	s.view(func(now view) { found = s.cfg.Errors.Note(now.State, now.now, v, *report) })
	if !found.IsWorse {
		return
	}

	why := explain.WorseRelease(v.Service, v.Name, api.RequestCount(found.New), api.RequestCount(found.Former))
	verdict := fsm.CancelRollout{ID: found.Rollout, Reason: why, Failed: true, ForErrors: true}
	if _, err := s.rep.Propose(ctx, fsm.Op{Command: verdict}); err != nil { // the next keepalive leads to the same verdict
		s.log.WarnContext(ctx, "cannot fail a rollout whose release answers with errors", "rollout", found.Rollout, "err", err)
	}
}

// errorsOfStep returns the figures of a step of a rollout, or nil if this node has not judged them.
func (v view) errorsOfStep(rollout uint64, service string) *api.StepErrors {
	figures, isJudged := v.errors.Figures(rollout, service)
	if !isJudged {
		return nil
	}
	return &api.StepErrors{New: api.RequestCount(figures.New), Former: api.RequestCount(figures.Former)}
}
