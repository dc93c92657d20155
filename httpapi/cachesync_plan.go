package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/access"
)

// cachePlanner is an optional part of Mappings, with the same errors.
type cachePlanner interface {
	// PlanCache calls permit for each source or target before it uses it, and returns the error of that call.
	PlanCache(ctx context.Context, name string, request api.CacheRequest, permit func(server string) error) (api.CachePlan, error)
	// CacheCommand returns the command for a plan without obstacles.
	CacheCommand(ctx context.Context, plan api.CachePlan) (fsm.PutCache, error)
}

// cacheSurveyor is an optional part of Mappings, with the same errors. permit is as for PlanCache.
type cacheSurveyor interface {
	SurveyCache(ctx context.Context, name string, request api.SurveyRequest, permit func(server string) error) (api.Survey, error)
}

func (s *Server) surveyCache(ctx context.Context, request *api.SurveyRequest) (*answer[api.Survey], error) {
	name, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Operate, name); err != nil {
		return nil, err
	}
	return s.survey(ctx, name, request)
}

// surveyAll needs only the rights for the source and the target, which the surveyor asks for.
func (s *Server) surveyAll(ctx context.Context, request *api.SurveyRequest) (*answer[api.Survey], error) {
	return s.survey(ctx, "", request)
}

func (s *Server) survey(ctx context.Context, name string, request *api.SurveyRequest) (*answer[api.Survey], error) {
	surveyor, ok := s.cfg.Mappings.(cacheSurveyor)
	if !ok {
		return nil, problem(api.CodeNotFound, "this server has no sources")
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	found, err := surveyor.SurveyCache(ctx, name, *request, func(server string) error { return permit(ctx, access.Operate, server) })
	if _, refused := errors.AsType[*refusal](err); refused {
		return nil, err
	} else if err != nil {
		return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
	}
	return &answer[api.Survey]{Index: s.revision(), Body: found}, nil
}

func (s *Server) planCache(ctx context.Context, request *api.CacheRequest) (*answer[api.CachePlan], error) {
	name, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	plan, err := s.plan(ctx, name, request)
	if err != nil {
		return nil, err
	}
	return &answer[api.CachePlan]{Index: s.revision(), Body: plan}, nil
}

func (s *Server) plan(ctx context.Context, name string, request *api.CacheRequest) (api.CachePlan, error) {
	planner, ok := s.cfg.Mappings.(cachePlanner)
	switch {
	case !ok:
		return api.CachePlan{}, problem(api.CodeNotFound, "this server has no sources")
	case len(request.Spec) > api.SpecBytesMax:
		return api.CachePlan{}, overLimit(api.CodeMappingInvalid, fmt.Sprintf("the specification has %d bytes", len(request.Spec)), api.SpecBytesMax)
	}
	if err := permit(ctx, access.Operate, name); err != nil {
		return api.CachePlan{}, err
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return api.CachePlan{}, err
	}
	plan, err := planner.PlanCache(ctx, name, *request, func(server string) error { return permit(ctx, access.Operate, server) })
	if _, refused := errors.AsType[*refusal](err); refused || err == nil {
		return plan, err
	}
	return plan, s.unmapped(ctx, err, api.CodeMappingInvalid)
}

func (s *Server) putCache() operation[api.CacheRequest, api.MappingVersion] {
	return operation[api.CacheRequest, api.MappingVersion]{s: s, name: api.OpPutCache,
		command: func(ctx context.Context, c call[api.CacheRequest]) (fsm.Command, error) {
			plan, err := s.plan(ctx, c.subject, c.body)
			if err != nil {
				return nil, err
			}
			if len(plan.Obstacles) > 0 {
				return nil, obstructed(plan.Obstacles)
			}
			if c.body.Revision != nil {
				plan.Revision = *c.body.Revision
			}
			command, err := s.cfg.Mappings.(cachePlanner).CacheCommand(ctx, plan)
			if err != nil {
				return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
			}
			command.Mapping.IfRevision = cmp.Or(c.ifMatch, command.Mapping.IfRevision)
			return command, nil
		},
		answer: func(r fsm.Result) (api.MappingVersion, int) {
			return api.MappingVersion{Name: r.Mapping.Name, Revision: r.Mapping.Revision}, http.StatusOK
		},
	}
}

// obstructed returns the refusal of a request whose plan has obstacles.
func obstructed(obstacles []api.CacheObstacle) *refusal {
	var sentences []string
	for _, o := range obstacles {
		sentences = append(sentences, strings.TrimSuffix(o.Text+". "+o.Next, ". "))
	}
	code := api.CodeCacheRefused
	if obstacles[0].Code == api.ObstacleInvalid {
		code = api.CodeMappingInvalid
	}
	return problem(code, strings.Join(sentences, "; "))
}
