package httpapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

func (s *Server) putService() operation[api.PutService, api.ServiceVersion] {
	return operation[api.PutService, api.ServiceVersion]{s: s, name: api.OpPutService, answer: serviceVersion,
		command: func(ctx context.Context, c call[api.PutService]) (fsm.Command, error) {
			return s.serviceCommand(ctx, c.subject, c.ifMatch, c.body)
		},
	}
}

func serviceVersion(r fsm.Result) (api.ServiceVersion, int) {
	return api.ServiceVersion{Name: r.Service.Name, Version: r.Service.Version}, http.StatusOK
}

func (s *Server) serviceCommand(ctx context.Context, name string, ifMatch uint64, b *api.PutService) (fsm.PutService, error) {
	out := fsm.PutService{Name: name, IfVersion: ifMatch, Replicas: b.Replicas, MaxUnavailable: b.MaxUnavailable,
		MaxUnavailablePercent: b.MaxUnavailablePercent, MinAvailable: b.MinAvailable, MinAvailablePercent: b.MinAvailablePercent,
		MinReadyMs: b.MinReadyMs, RestartWaitMs: b.RestartWaitMs, LostWaitMs: b.LostWaitMs, DependsOn: b.DependsOn,
		ReadOnly: switchOf(b.ReadOnly), Freeze: switchOf(b.Freeze), WallMs: wallMs(), Reason: b.Reason, File: b.File}
	if p := s.checkService(b); p != nil {
		return out, p
	}
	if p := checkReason(b.Reason); p != nil {
		return out, p
	}
	if b.Cleanup == nil {
		return out, nil
	}
	out.Cleanup = &fsm.ServiceCleanup{Target: b.Cleanup.Target, Patterns: b.Cleanup.Patterns, DelayMs: b.Cleanup.DelayMs}
	if b.Cleanup.Target == "" { // a patch keeps the target
		return out, nil
	}
	return out, s.knownTarget(ctx, b.Cleanup.Target)
}

func (s *Server) checkService(b *api.PutService) *refusal {
	budgets := 0
	for _, n := range [...]uint32{b.MaxUnavailable, b.MaxUnavailablePercent, b.MinAvailable, b.MinAvailablePercent} {
		if n > 0 {
			budgets++
		}
	}
	if budgets > 1 {
		return invalid("body", "has several budgets: set one of max_unavailable, max_unavailable_percent, min_available and min_available_percent")
	}
	for _, name := range b.DependsOn {
		if p := checkSlug("body.depends_on", name); p != nil {
			return p
		}
	}
	if b.Cleanup != nil {
		return s.checkPatterns("body.cleanup.patterns", b.Cleanup.Patterns)
	}
	return nil
}

func switchOf(b *bool) fsm.Switch {
	switch {
	case b == nil:
		return fsm.SwitchAsIs
	case *b:
		return fsm.SwitchOn
	}
	return fsm.SwitchOff
}

func (s *Server) deleteService() operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: api.OpDeleteService,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.DeleteService{Name: c.subject, IfVersion: c.ifMatch}, nil
		},
	}
}

// acceptInstances makes the present number of instances the expected one.
func (s *Server) acceptInstances() operation[nothing, api.ServiceVersion] {
	return operation[nothing, api.ServiceVersion]{s: s, name: api.OpAcceptInstances,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.AcceptInstances{Service: c.subject, WallMs: wallMs()}, nil
		},
		answer: serviceVersion,
	}
}

func findService(v view, name string) (api.Service, uint64, fsm.Code) {
	x, ok := v.Service(name)
	if !ok {
		return api.Service{}, 0, fsm.CodeServiceNotFound
	}
	return serviceOf(v, x), x.Version, ""
}

func listServices(v view, q *Named, p *page) api.Services {
	out := api.Services{Services: []api.Service{}}
	v.Services(max(p.after, q.Prefix), func(x fsm.Service) bool {
		take, further := p.named(x.Name, q.Prefix)
		if take {
			out.Services = append(out.Services, sized(p, serviceOf(v, x)))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func serviceOf(v view, x fsm.Service) api.Service {
	o := v.Occupancy(x.Name)
	out := api.Service{Name: x.Name, Version: x.Version, Replicas: x.Replicas, MaxUnavailable: x.MaxUnavailable, MaxUnavailablePercent: x.MaxUnavailablePercent,
		MinAvailable: x.MinAvailable, MinAvailablePercent: x.MinAvailablePercent, MinReadyMs: x.MinReadyMs, RestartWaitMs: x.RestartWaitMs, LostWaitMs: x.LostWaitMs,
		DependsOn: x.DependsOn, ReadOnly: x.ReadOnly, Freeze: x.Freeze, Expected: o.Expected, Available: o.Available, Unavailable: o.Unavailable,
		Room: o.Room, Queued: o.Queued, Live: map[string]int{}, Index: x.Index, File: x.File}
	_, out.CrashLoop = v.CrashLoop(x.Name, v.now)
	out.Outage = v.errors.Outage(x.Name, v.now)
	out.FailingJobs = v.reports.FailingJobs(v.State, x.Name)
	out.Stale = v.stale.troubling(x.Name, time.Now())
	if c := x.Cleanup; c != nil {
		out.Cleanup = &api.ServiceCleanup{Target: c.Target, Patterns: c.Patterns, DelayMs: c.DelayMs}
	}
	v.Members(x.Name, func(m fsm.Instance) bool {
		out.Live[string(m.State)]++
		if m.Release != "" {
			if out.Releases == nil {
				out.Releases = map[string]int{}
			}
			out.Releases[m.Release]++
		}
		return true
	})
	r, _ := v.Record(x.Name)
	out.Drains = api.DrainRecord{Grants: r.Grants, OverBudget: r.OverBudget, Forced: r.Forced, Lost: r.Lost, Undone: r.Undone,
		WorstMs: quantile(r.DrainsMs, 1), MedianMs: quantile(r.DrainsMs, 0.5), RestartMs: quantile(r.RestartsMs, 1)}
	if r.Crashes > 0 {
		out.Drains.Crashes = r.Crashes
		out.Drains.LastCrash = r.LastCrash
		out.Drains.LastCrashAgeMs = v.since(r.LastCrashAt)
	}
	return out
}

func quantile(list []uint32, q float64) uint64 {
	if len(list) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(list))
	return uint64(sorted[int(q*float64(len(sorted)-1))])
}
