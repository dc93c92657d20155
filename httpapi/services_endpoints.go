package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// listEndpoints returns the instances that accept requests for a service now. As a long poll it only answers when these
// change, and not after other changes of the instances.
func (s *Server) listEndpoints(ctx context.Context, in *Polled) (*answer[api.Endpoints], error) {
	service, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	out, known := &answer[api.Endpoints]{Status: http.StatusOK}, false
	err := s.poll(ctx, in, reading{from: sourcesOf("services", service), show: func(v view) []string {
		out.Index = v.Revision()
		if _, known = v.Service(service); !known {
			return nil
		}
		out.Body = api.Endpoints{Index: out.Index, Endpoints: v.endpoints(service)}
		shown := []string{}
		for _, e := range out.Body.Endpoints {
			shown = append(shown, string(raw(e)))
		}
		return shown
	}})
	switch {
	case err != nil:
		return nil, err
	case !known:
		return nil, absent(fsm.CodeServiceNotFound, service, out.Index)
	}
	return out, nil
}

// endpoints returns the instances that accept requests, in the order of their names. An instance that waits for its
// drain still does, and so does one that delays its drain for the run of a job.
func (v view) endpoints(service string) []api.Endpoint {
	out := []api.Endpoint{}
	v.Members(service, func(x fsm.Instance) bool {
		awaitsJob := x.State == fsm.InstanceDraining && x.From == fsm.InstanceReady && x.Phase == fsm.Phases[0] && len(x.Notes) > 0
		serves := x.State == fsm.InstanceReady || x.State == fsm.InstanceQueued || awaitsJob
		if x.Address != "" && x.Failing == "" && serves {
			out = append(out, api.Endpoint{Name: x.Name, Address: x.Address, Labels: labelsShown(x)})
		}
		return true
	})
	slices.SortFunc(out, func(a, b api.Endpoint) int { return strings.Compare(a.Name, b.Name) })
	return out
}
