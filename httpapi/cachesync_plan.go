package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
	"github.com/quiescehq/quiesce/internal/util/text"
)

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
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	found, err := s.cfg.Mappings.SurveyCache(ctx, name, *request, func(server string) error { return permit(ctx, access.Operate, server) })
	if _, refused := errors.AsType[*refusal](err); refused {
		return nil, err
	} else if err != nil {
		return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
	}
	return &answer[api.Survey]{Index: s.revision(), Body: found}, nil
}

func (s *Server) searchKeys(ctx context.Context, request *api.KeySearch) (*answer[api.KeysFound], error) {
	target, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Operate, target); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(request.Patterns, func(pattern string) bool { return len(pattern) > api.PatternBytesMax }) {
		return nil, invalid("body.patterns", fmt.Sprintf("must have at most %d bytes each", api.PatternBytesMax))
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}

	exchangeOf(ctx).concerns(target, strings.Join(request.Patterns, " "))
	found, err := s.cfg.Mappings.SearchKeys(ctx, target, *request)
	if err != nil {
		return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
	}

	for pattern, key := range found.Keys {
		found.Keys[pattern] = formOfKey(key, []string{pattern})
	}
	return &answer[api.KeysFound]{Index: s.revision(), Body: found}, nil
}

func (s *Server) planCache(ctx context.Context, request *api.CacheRequest) (*answer[api.CachePlan], error) {
	name, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	ctx = coalesce.WithRequest(ctx)
	plan, err := s.plan(ctx, name, request, access.Operate)
	if refused, is := errors.AsType[*refusal](err); is && refused.Code == api.CodeForbidden {
		plan, err = s.planForReader(ctx, name, request)
	}
	if err != nil {
		return nil, err
	}
	return &answer[api.CachePlan]{Index: s.revision(), Body: plan}, nil
}

// planForReader plans for a caller who may see no row. Only the planner knows which servers a request concerns, so the lack of a
// right shows only in a first attempt.
func (s *Server) planForReader(ctx context.Context, name string, request *api.CacheRequest) (api.CachePlan, error) {
	request.NoRows = true
	request.SchemaOnly = true // by varying a condition or a prefix, even a count would reveal them
	return s.plan(ctx, name, request, access.Read)
}

// plan requires the level for the cache and for each of its servers.
func (s *Server) plan(ctx context.Context, name string, request *api.CacheRequest, level access.Level) (api.CachePlan, error) {
	if len(request.Spec) > api.SpecBytesMax {
		return api.CachePlan{}, overLimit(api.CodeMappingInvalid, fmt.Sprintf("the specification has %d bytes", len(request.Spec)), api.SpecBytesMax)
	}

	if err := permit(ctx, level, name); err != nil {
		return api.CachePlan{}, err
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return api.CachePlan{}, err
	}
	if err := s.refuseIfRemoving(name); err != nil {
		return api.CachePlan{}, err
	}

	plan, err := s.cfg.Mappings.PlanCache(ctx, name, *request, func(server string) error { return permit(ctx, level, server) })
	if request.NoRows {
		hideRows(&plan)
	}
	if _, refused := errors.AsType[*refusal](err); refused || err == nil {
		return plan, err
	}
	return plan, s.unmapped(ctx, err, api.CodeMappingInvalid)
}

// hideRows removes the sample and the keys of Redis from a plan, also where its texts quote them.
func hideRows(plan *api.CachePlan) {
	plan.Sample = nil
	if plan.Setup == nil {
		return
	}
	fields := []*string{&plan.Setup.PrefixKey}
	if found := plan.Setup.Existing; found != nil {
		fields = append(fields, &found.Key, &found.Orphan, &found.Holds)
	}
	// One key may be the beginning of another, so the longest comes first.
	slices.SortFunc(fields, func(a, b *string) int { return len(*b) - len(*a) })
	var pairs []string
	for _, field := range fields {
		if *field != "" {
			pairs = append(pairs, " "+*field, " "+text.Hidden)
		}
		*field = ""
	}
	hide := strings.NewReplacer(pairs...).Replace
	for i, note := range plan.Notes {
		plan.Notes[i].Text = hide(note.Text)
		plan.Notes[i].Fact = hide(note.Fact)
	}
	for i, obstacle := range plan.Obstacles {
		plan.Obstacles[i].Text = hide(obstacle.Text)
	}
}

func (s *Server) putCache() operation[api.CacheRequest, api.MappingVersion] {
	return operation[api.CacheRequest, api.MappingVersion]{s: s, name: api.OpPutCache,
		command: func(ctx context.Context, c call[api.CacheRequest]) (fsm.Command, error) {
			ctx = coalesce.WithRequest(ctx)
			c.body.SchemaOnly = false
			plan, err := s.plan(ctx, c.subject, c.body, access.Operate)
			if err != nil {
				return nil, err
			}
			if len(plan.Obstacles) > 0 {
				return nil, obstructed(plan.Obstacles)
			}

			if c.body.Revision != nil {
				plan.Revision = *c.body.Revision
			}
			command, err := s.cfg.Mappings.CacheCommand(ctx, plan)
			if err != nil {
				return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
			}
			command.Mapping.IfRevision = cmp.Or(c.ifMatch, command.Mapping.IfRevision)
			return command, nil
		},
		answer: func(r fsm.Result) (api.MappingVersion, int) {
			return s.cacheVersion(*r.Mapping), http.StatusOK
		},
	}
}

// cacheVersion returns the response to a PUT of a cache. It says if the cache does not own its prefix, because in a large Redis the
// short scan of a plan cannot prove the prefix unused, and only the command line goes on to scan all keys.
func (s *Server) cacheVersion(put fsm.MappingResult) api.MappingVersion {
	var m fsm.Mapping
	s.view(func(v view) { m, _ = v.Mapping(put.Name) })
	spec := mapping.SpecOf(m.Spec)

	version := api.MappingVersion{Name: put.Name, Revision: put.Revision}
	isWritten := spec.Mode == mapping.WriteThrough || spec.Mode == mapping.WriteIfPresent
	if m.Revision != put.Revision || !isWritten || spec.OwnsPrefix {
		return version
	}

	version.PrefixUnowned = true
	version.Note = "the cache does not own the keys " + strings.Join(spec.KeyPatterns(), ", ") + ", so repairs leave keys without a row. " +
		"By default, only a write-through cache of JSON or hashes owns them, if a short scan shows that Redis has none, which a large Redis does not allow. " +
		"If no other program has such keys, repeat the request with owns_prefix set to true"
	return version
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
