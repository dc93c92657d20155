package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cache/removal"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/mapping"
)

type removalQuery struct {
	Keys         bool `query:"keys" doc:"Delete its keys and its former keys from Redis first"`
	OwnsPrefix   bool `query:"owns_prefix" doc:"With keys: no other program has keys that match its templates. Required if the cache does not own its prefix"`
	KeepTriggers bool `query:"keep_triggers" doc:"Required for the capture method trigger, because nodes cannot drop triggers. Drop them first"`
}

func (s *Server) removeCache(ctx context.Context, query *removalQuery) (*answer[api.CacheRemoval], error) {
	x := exchangeOf(ctx)
	name, p := x.subject()
	if p != nil {
		return nil, p
	}
	ifMatch, p := x.condition()
	if p != nil {
		return nil, p
	}
	key, p := x.key()
	if p != nil {
		return nil, p
	}
	if body := strings.TrimSpace(string(rawBody(x.gin))); body != "" && body != "{}" && body != "null" {
		return nil, invalid("body", "must be empty, because the options are query parameters, as in ?keys=true")
	}
	if key != nil { // a request with another query is another request
		key.Fingerprint ^= fingerprint(nil, fmt.Sprint(*query))
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}

	var m fsm.Mapping
	out := &answer[api.CacheRemoval]{}
	s.view(func(v view) {
		m, _ = v.Mapping(name)
		out.Body.Events = v.Pending(name) + v.Dead(name)
	})

	// Without a mapping, the state refuses this command, or returns the result of an earlier attempt with the same idempotency key.
	var command fsm.Command = fsm.DeleteMapping{Name: name, IfRevision: fsm.IfAbsent}
	var err error
	if m.Name != "" {
		command, err = s.removalCommand(ctx, m, ifMatch, *query)
		if err != nil {
			return nil, err
		}
	}
	result, err := s.propose(ctx, fsm.Op{Command: command, Key: key})
	if result.Code == fsm.CodeMappingNotFound {
		return nil, absent(result.Code, name, result.Index)
	}
	if err != nil {
		return nil, err
	}

	out.Index = result.Index
	if result.Cleanup == nil {
		out.Body.Removed = true
		return out, nil
	}
	out.Status = http.StatusAccepted
	out.Body.Cleanup = result.Cleanup.ID
	s.view(func(v view) {
		if now, _ := v.Mapping(name); now.IsBeingRemoved() {
			out.Body.FormerCleanups = now.Removal.Former
		}
	})
	return out, nil
}

// removalCommand checks a removal, and returns its command. The command applies only to the revision that was checked.
func (s *Server) removalCommand(ctx context.Context, m fsm.Mapping, ifMatch uint64, query removalQuery) (fsm.Command, error) {
	if err := permit(ctx, access.Operate, m.Name); err != nil {
		return nil, err
	}

	spec := mapping.SpecOf(m.Spec)
	switch {
	case !slices.Contains([]uint64{fsm.IfAny, fsm.IfPresent, m.Revision}, ifMatch):
		return nil, problem(api.CodeVersionMismatch, "the cache has another revision")
	case !query.KeepTriggers && s.hasTriggers(m.Name, spec):
		return nil, invalid("query.keep_triggers", "is required, because nodes cannot drop the triggers of this cache; "+
			"first run `quiesce source triggers "+m.Name+" --drop`")
	case !query.Keys:
		return fsm.DeleteMapping{Name: m.Name, IfRevision: m.Revision, Force: true, LeavesKeys: s.leavesKeys(m.Name)}, nil
	case !spec.OwnsPrefix && !query.OwnsPrefix && spec.Mode == mapping.Invalidate:
		return nil, invalid("query.keys", "the keys are your application's own, so leave keys out; "+
			"owns_prefix=true would delete every key that fits a template, also a counter or a lock")
	case !spec.OwnsPrefix && !query.OwnsPrefix:
		patterns := strings.Join(spec.KeyPatterns(), ", ")
		return nil, invalid("query.keys", "other programs may have keys "+patterns+", too; if they have none, add owns_prefix=true")
	}

	keys, err := s.cleanupCommand(ctx, removal.CleanupOf(m.Name, spec))
	if err != nil {
		return nil, err
	}
	former := s.formerCleanups(ctx, m.Name, query.OwnsPrefix)
	return fsm.BeginRemoval{Name: m.Name, IfRevision: m.Revision, Keys: keys, Former: former}, nil
}

// hasTriggers also asks for the status, because the specifications of early releases do not name their way.
func (s *Server) hasTriggers(name string, spec mapping.Spec) bool {
	if spec.Way == mapping.WayTrigger {
		return true
	}
	isByTrigger := func(c api.Cache) bool { return c.Way == api.WayTrigger }
	return slices.ContainsFunc(s.cfg.Caches.Status(name), isByTrigger)
}

// formerCleanups returns the cleanups of a cache's former keys. It leaves out keys that may be another program's, and targets that
// are unreachable or that the caller may not operate. The list of caches goes on naming those keys.
func (s *Server) formerCleanups(ctx context.Context, name string, allOwned bool) (cleanups []fsm.NewCleanup) {
	var all []api.FormerKeys
	s.view(func(v view) { all = health.FormerKeys(v.State, name) })
	if len(all) == 0 {
		return nil
	}
	targets, err := s.targets(ctx, &Consistent{Consistency: api.Stale})
	if err != nil {
		return nil
	}

	for _, former := range removal.JudgeFormerKeys(all, targets.Body, allOwned) {
		isSame := func(c fsm.NewCleanup) bool {
			return c.Target == former.Target && slices.Equal(c.Templates, former.Templates)
		}
		isPermitted := exchangeOf(ctx).who().rights.Cover(access.Operate, former.Target)
		if former.WhyStay != "" || !isPermitted || slices.ContainsFunc(cleanups, isSame) {
			continue
		}
		cleanup, err := s.cleanupCommand(ctx, former.Cleanup())
		endsUpgrade := cleanup.IsRecorded && s.rep.Level() < fsm.Level // nobody expects that of a removal
		if err == nil && !endsUpgrade && len(cleanups) < fsm.FormerCleanupsMax {
			cleanups = append(cleanups, cleanup)
		}
	}
	return cleanups
}

// refuseIfRemoving returns a refusal if a cache is being removed, so that no plan calls it unchanged.
func (s *Server) refuseIfRemoving(name string) (err error) {
	s.view(func(v view) {
		if m, _ := v.Mapping(name); m.IsBeingRemoved() {
			const format = "the cache %s is being removed; wait until it is gone, or keep it with `quiesce cleanup cancel %d`"
			err = problem(api.CodeMappingInUse, fmt.Sprintf(format, name, m.Removal.Cleanup))
		}
	})
	return err
}
