package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// putMapping passes the specification on unchanged: Mappings checks it.
func (s *Server) putMapping() operation[json.RawMessage, api.MappingVersion] {
	return operation[json.RawMessage, api.MappingVersion]{s: s, name: api.OpPutMapping,
		command: func(ctx context.Context, c call[json.RawMessage]) (fsm.Command, error) {
			spec := []byte(*c.body)
			if len(spec) == 0 {
				return nil, malformed("is required: the specification of the mapping")
			}
			if len(spec) > api.SpecBytesMax {
				return nil, overLimit(api.CodeMappingInvalid, fmt.Sprintf("the specification has %d bytes", len(spec)), api.SpecBytesMax)
			}
			if err := s.permitPlaces(ctx, spec); err != nil {
				return nil, err
			}
			checked, err := s.cfg.Mappings.Check(ctx, c.subject, spec)
			if err != nil {
				return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
			}
			if err := s.spareOthersKeys(ctx, c.subject, checked.Spec); err != nil {
				return nil, err
			}
			if next := checked.Succession; next != nil && next.Residue != nil {
				next.Residue.Types = nil // only the plan of a cache looks whose keys it would replace
			}
			return fsm.PutMapping{Name: c.subject, Source: checked.Source, Sources: checked.Sources, Target: checked.Target, Table: checked.Table, Spec: checked.Spec,
				Columns: checked.Columns, IfRevision: c.ifMatch, Succession: checked.Succession}, nil
		},
		answer: func(r fsm.Result) (api.MappingVersion, int) {
			return api.MappingVersion{Name: r.Mapping.Name, Revision: r.Mapping.Revision}, http.StatusOK
		},
	}
}

// spareOthersKeys refuses a mapping that gets keys which another program seems to use, as the plan of a cache does.
func (s *Server) spareOthersKeys(ctx context.Context, name string, raw []byte) error {
	var present fsm.Mapping
	s.view(func(v view) { present, _ = v.Mapping(name) })
	old, spec := mapping.SpecOf(present.Spec), mapping.SpecOf(raw)
	if old.Target == spec.Target && old.Mode == spec.Mode && slices.Equal(old.KeyPatterns(), spec.KeyPatterns()) {
		return nil
	}

	found, err := s.cfg.Mappings.Inspect(ctx, name, raw)
	if err != nil {
		return s.unmapped(ctx, err, api.CodeMappingInvalid)
	}
	if found.Setup == nil {
		return nil
	}
	if found.Setup.Unexamined && spec.Mode != mapping.Invalidate {
		return problem(api.CodeTargetUnreachable, "another program may use these keys, which cannot be checked now: "+strings.Join(found.Setup.Obstacles, "; "))
	}
	if why := explain.KeysInUse(spec, found.Setup.Existing); why != "" {
		return problem(api.CodeCacheRefused, why+". Choose another key, or if nothing else needs those keys, save the mapping in a file, and run "+
			text.Command("quiesce cache add "+name+" -f FILE --overwrite")+" once")
	}
	return nil
}

// permitPlaces refuses a specification if the caller may not operate its source or target, before the cluster's
// accounts are used to check it. If the specification names none, the only existing one counts.
func (s *Server) permitPlaces(ctx context.Context, spec []byte) error {
	var given struct {
		Source, Target string
		Sources        []string
	}
	_ = json.Unmarshal(spec, &given) // an error is reported later
	sources, targets := []string{given.Source}, []string{given.Target}
	s.view(func(v view) {
		v.Nodes(func(n fsm.Node) bool {
			if given.Source == "" {
				sources = serverNames(n.Sources)
			}
			if given.Target == "" {
				targets = serverNames(n.Targets)
			}
			return false
		})
	})
	for _, name := range slices.Concat(sources, given.Sources, targets) {
		if err := permit(ctx, access.Operate, name); name != "" && err != nil {
			return err
		}
	}
	return nil
}

func serverNames(servers []fsm.NodeServer) []string {
	names := make([]string, len(servers))
	for i, p := range servers {
		names[i] = p.Name
	}
	return names
}

func (s *Server) deleteMapping() operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: api.OpDeleteMapping,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.DeleteMapping{Name: c.subject, IfRevision: c.ifMatch, LeavesKeys: s.leavesKeys(c.subject)}, nil
		},
	}
}

func (s *Server) discardMapping() operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: api.OpDiscardMapping,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.DeleteMapping{Name: c.subject, IfRevision: c.ifMatch, Force: true, LeavesKeys: s.leavesKeys(c.subject)}, nil
		},
	}
}

// leavesKeys reports whether Quiesce writes the keys of a mapping, unless they were cleaned up after its deliveries had been paused.
func (s *Server) leavesKeys(name string) (leaves bool) {
	s.view(func(v view) {
		m, _ := v.Mapping(name)
		spec := mapping.SpecOf(m.Spec)
		leaves = spec.Mode == mapping.WriteThrough
		var pause fsm.Pause
		v.Pauses(func(p fsm.Pause) bool {
			if p.Scope == fsm.PauseMapping && p.Name == name {
				pause = p
			}
			return pause.Name == ""
		})
		v.Cleanups(m.Revision, func(c fsm.Cleanup) bool {
			ofAllKeys := c.Mapping == name && c.Templates == nil && c.Target == m.Target && slices.Equal(c.Patterns, spec.KeyPatterns())
			afterPause := pause.Name != "" && c.CreatedAt >= pause.At
			if ofAllKeys && afterPause && c.State == fsm.CleanupDone && !c.DryRun {
				leaves = false
			}
			return leaves
		})
	})
	return leaves
}

func findMapping(v view, name string) (api.Mapping, uint64, fsm.Code) {
	m, ok := v.Mapping(name)
	if !ok {
		return api.Mapping{}, 0, fsm.CodeMappingNotFound
	}
	return mappingOf(v, m), m.Revision, ""
}

func listMappings(v view, q *Named, p *page) api.Mappings {
	out := api.Mappings{Mappings: []api.Mapping{}}
	v.Mappings(max(p.after, q.Prefix), func(m fsm.Mapping) bool {
		take, further := p.named(m.Name, q.Prefix)
		if take {
			// People pass a single mapping back as a file, where these do not belong.
			listed, spec := mappingOf(v, m), mapping.SpecOf(m.Spec)
			listed.KeyTypes = spec.KeyTypes(m.Columns)
			listed.IgnoredInParents, listed.IgnoredIfNested = spec.IgnoredInParents(m.Columns)
			out.Mappings = append(out.Mappings, sized(p, listed))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func mappingOf(v view, m fsm.Mapping) api.Mapping {
	out := api.Mapping{Name: m.Name, Revision: m.Revision, Spec: m.Spec, Pending: v.Pending(m.Name), Dead: v.Dead(m.Name), Index: m.Index, Changed: explain.Cause(m.Changed),
		File: m.File, Excluded: m.ExcludedColumns()}
	var columns []struct{ Name, Table string }
	if m.Changed != "" && json.Unmarshal(m.Columns, &columns) == nil {
		for _, c := range columns {
			if c.Table == "" { // the others are embedded
				out.FormerColumns = append(out.FormerColumns, c.Name)
			}
		}
	}
	return out
}

// checkKey returns the row and its keys in Redis. It checks for pending events afterwards, so that an event that is no
// longer pending was delivered before.
func (s *Server) checkKey(ctx context.Context, b *api.CheckKey) (*answer[api.KeyCheck], error) {
	exchangeOf(ctx).concerns(b.Mapping+" "+string(raw(b.PK)), "")
	if err := permit(ctx, access.Operate, b.Mapping); err != nil {
		return nil, err
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	names := rowNames{s: s, known: map[string]fsm.Mapping{}}
	ref, err := names.wholeRef(ctx, "body", b.Mapping, b.PK)
	if err != nil {
		return nil, err
	}
	out := &answer[api.KeyCheck]{Status: http.StatusOK}
	if out.Body, err = s.cfg.Mappings.Look(ctx, names.known[b.Mapping], ref.PK); err != nil {
		return nil, s.badKey(ctx, "body", err)
	}
	s.view(func(v view) {
		if e, ok := v.Event(ref); ok {
			shown := s.eventOf(v, e, s.held(v)(ref.Mapping))
			out.Body.Pending = &shown
		}
		if d, ok := v.DeadLetter(ref); ok {
			shown := deadOf(v, d)
			out.Body.Dead = &shown
		}
	})
	out.Index = s.revision()
	lacksApproval := out.Body.NeedsApproval && !b.Approve
	if !b.Fix || lacksApproval || !differs(out.Body.Keys) {
		return out, nil
	}
	r, err := s.propose(ctx, fsm.Op{Command: fsm.EventsOf([]fsm.RowRef{ref})})
	if err != nil {
		return nil, err
	}
	out.Body.Fixed, out.Index = &tokensOf(r.Outbox.Tokens)[0], r.Index
	return out, nil
}

func differs(keys []api.CachedKey) bool {
	for _, k := range keys {
		if k.Differs() {
			return true
		}
	}
	return false
}

type timelineQuery struct {
	Mapping string `query:"mapping" required:"true" maxLength:"63"`
	PK      string `query:"pk" required:"true" maxLength:"8192" doc:"A JSON array, in the order of the cache's key columns"`
}

func (s *Server) keyTimeline(ctx context.Context, in *timelineQuery) (*answer[api.KeyTimeline], error) {
	exchangeOf(ctx).concerns(in.Mapping+" "+in.PK, "")
	if err := permit(ctx, access.Operate, in.Mapping); err != nil {
		return nil, err
	}
	var key []json.RawMessage
	if err := json.Unmarshal([]byte(in.PK), &key); err != nil || len(key) == 0 {
		return nil, invalid("query.pk", "must be a JSON array such as [42]")
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	ref, err := rowNames{s: s, known: map[string]fsm.Mapping{}}.wholeRef(ctx, "query", in.Mapping, key)
	if err != nil {
		return nil, err
	}
	out := &answer[api.KeyTimeline]{Status: http.StatusOK, Index: s.revision(), Body: s.cfg.Outbox.Timeline(ref)}
	if found := s.cfg.Caches.Status(in.Mapping); len(found) == 1 {
		out.Body.Cache = new(cacheShownTo(exchangeOf(ctx).who(), found[0]))
	}
	return out, nil
}

func (s *Server) checkMapping(ctx context.Context, spec *json.RawMessage) (*answer[api.MappingCheck], error) {
	name, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	if len(*spec) > api.SpecBytesMax {
		return nil, overLimit(api.CodeMappingInvalid, fmt.Sprintf("the specification has %d bytes", len(*spec)), api.SpecBytesMax)
	}
	if len(*spec) == 0 {
		m, err := rowNames{s: s, known: map[string]fsm.Mapping{}}.mapping(ctx, name)
		if err != nil {
			return nil, err
		}
		*spec = m.Spec
	}
	if err := s.permitPlaces(ctx, *spec); err != nil {
		return nil, err
	}
	found, err := s.cfg.Mappings.Inspect(ctx, name, *spec)
	if err != nil {
		return nil, s.unmapped(ctx, err, api.CodeMappingInvalid)
	}
	return &answer[api.MappingCheck]{Status: http.StatusOK, Index: s.revision(), Body: found}, nil
}
