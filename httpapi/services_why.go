package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/explain"
)

type whyQuery struct {
	Consistent
	About string `query:"about" required:"true" maxLength:"400" doc:"instance/ID, service/NAME, rollout/ID, lock/NAME, cache/NAME, reconciliation/ID or cluster"`
}

// why explains why an instance, a service or a rollout does not proceed.
func (s *Server) why(ctx context.Context, q *whyQuery) (*answer[api.Why], error) {
	if err := s.fresh(ctx, q.Consistency); err != nil {
		return nil, err
	}
	out := &answer[api.Why]{Status: http.StatusOK, Index: s.revision()}
	var refused *refusal
	who := exchangeOf(ctx).who()
	s.view(func(v view) {
		kind, subject, _ := strings.Cut(q.About, "/")
		if names := v.names(kind+"s", subject); names != nil {
			if refused = who.permit(access.Read, names...); refused != nil {
				return
			}
		}
		out.Body, refused = v.why(q.About)
		out.Body.Children = append(out.Body.Children, v.freezeReasons(v.names(kind+"s", subject))...)
		if hint := s.refusalHint(who); hint != nil && v.hasLostInstance(kind, subject) {
			out.Body.Children = append(out.Body.Children, hint...)
		}
	})
	if refused != nil {
		return nil, refused
	}
	return out, nil
}

// freezeReasons returns the operator's reason for each of some services that is frozen, as long as the audit log has it.
func (v view) freezeReasons(services []string) (reasons []api.Why) {
	for _, name := range services {
		if service, _ := v.Service(name); !service.Freeze {
			continue
		}

		v.AuditEntries(0, func(a fsm.AuditEntry) bool { // the newest comes first
			isFreeze := a.Action == "services.freeze" && a.Subject == name
			if isFreeze && a.Reason != "" {
				reasons = append(reasons, api.Why{Text: fmt.Sprintf("%s was frozen with the reason %q.", name, a.Reason),
					SinceMs: max(1, v.since(a.At)), Past: true})
			}
			return !isFreeze
		})
	}
	return reasons
}

// hasLostInstance reports whether the subject of a question is a lost instance, or a service with one.
func (v view) hasLostInstance(kind, subject string) (lost bool) {
	switch kind {
	case "instance":
		x, _ := v.Instance(subject)
		lost = x.State == fsm.InstanceLost
	case "service":
		v.Instances("", func(x fsm.Instance) bool {
			lost = x.Service == subject && x.State == fsm.InstanceLost
			return !lost
		})
	}
	return lost
}

// explained adds to a refused pause which instances use up the budget.
func (s *Server) explained(c fsm.Command, r fsm.Result) fsm.Result {
	if acquire, is := c.(fsm.AcquireLock); is && r.Code == fsm.CodeLockHeld && r.Lock != nil && r.Lock.Holder == acquire.Session {
		r.Detail = "your own session holds the lock already; release it first, or acquire it with reentrant and the same owner"
		return r
	}

	if detail := s.clearerDetail(c, r.Code); detail != "" {
		r.Detail = detail
		return r
	}

	pause, is := c.(fsm.PauseInstance)
	if !is || r.Code != fsm.CodeBudgetExhausted {
		return r
	}
	s.view(func(v view) {
		if x, ok := v.Instance(pause.ID); ok {
			why := v.whyOf(v.WhyNotTaken(x))
			r.Detail = why.Line()
		}
	})
	return r
}

func (v view) why(about string) (api.Why, *refusal) {
	kind, subject, _ := strings.Cut(about, "/")
	switch kind {
	case "instance":
		if x, ok := v.Instance(subject); ok {
			return v.whyOf(v.WhyInstanceAlone(x)), nil
		}
		return api.Why{}, absent(fsm.CodeInstanceNotFound, subject, 0)
	case "service":
		if x, ok := v.Service(subject); ok {
			why := v.WhyService(x)
			if failed, hasFailed := v.FailedRollouts(v.now)[subject]; hasFailed {
				why.Children = append(why.Children, v.whyRollout(failed))
			}
			if loop, isDying := v.CrashLoop(subject, v.now); isDying {
				loop.Children = append(loop.Children, why)
				why = loop
			}
			return v.withReports(subject, v.whyOf(why)), nil
		}
		return api.Why{}, absent(fsm.CodeServiceNotFound, subject, 0)
	case "rollout":
		if x, ok := v.Rollout(number(subject)); ok {
			return v.whyOf(v.whyRollout(x)), nil
		}
		return api.Why{}, absent(fsm.CodeRolloutNotFound, subject, 0)
	}
	return api.Why{}, invalid("query.about", "must be "+whyForms)
}

// whyRollout adds to the explanation of a failed rollout that a rollback leaves the values of typed caches as they are.
func (v view) whyRollout(x fsm.Rollout) fsm.Why {
	why := v.WhyRollout(x)
	for _, step := range x.Steps {
		if caches := v.reports.TypedCaches(v.State, step.Service); x.State == fsm.RolloutFailed && step.Begun && len(caches) > 0 {
			spoiled := explain.SpoiledCaches(step.Service, caches)
			why.Children = append(why.Children, fsm.Why{Text: spoiled.Text, Next: spoiled.Next})
		}
	}
	return why
}

// withReports puts the troubles that the instances of a service have reported before what the state says about it.
func (v view) withReports(service string, why api.Why) api.Why {
	var troubles []api.Why
	if recent := v.errors.Outage(service, v.now); recent != nil {
		troubles = append(troubles, explain.Outage(service, *recent))
	}
	for _, job := range v.reports.FailingJobs(v.State, service) {
		troubles = append(troubles, explain.FailingJob(service, job))
	}
	for _, found := range v.stale.troubling(service, time.Now()) {
		troubles = append(troubles, explain.StaleValues(service, found))
	}
	if len(troubles) == 0 {
		return why
	}

	first := troubles[0]
	first.Children = append(troubles[1:], why)
	return first
}

// whyOf converts cluster times into remaining and passed times.
func (v view) whyOf(w fsm.Why) api.Why {
	out := api.Why{Text: w.Text, Next: w.Next, Past: w.Past}
	if w.Since != 0 { // absent means unknown, so a time of just now is returned as one millisecond
		out.SinceMs = max(1, v.since(w.Since))
	}
	if w.Ends != 0 {
		out.EndsInMs = max(1, v.until(w.Ends))
	}
	for _, cause := range w.Children {
		out.Children = append(out.Children, v.whyOf(cause))
	}
	return out
}
