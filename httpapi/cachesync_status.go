package httpapi

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Caches says whether caches are right. It is used only on the leader.
type Caches interface {
	// Status returns the cache of one mapping, or for "" those of all.
	Status(mapping string) []api.Cache
	// Wait reports whether a cache became current as of a moment, before ctx ended.
	Wait(ctx context.Context, mapping string, moment time.Time) bool
	// Barrier waits until some caches have the changes that were committed before the call, or until ctx ends. served is
	// false if the leader's tasks did not run all that time.
	Barrier(ctx context.Context, caches []string) (result api.BarrierResult, served bool)
	History(mapping string) []api.CacheSample
	PublishesWatermarks() bool
}

func (s *Server) caches(ctx context.Context, name string) ([]api.Cache, error) {
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	found, who := s.cfg.Caches.Status(name), exchangeOf(ctx).who()
	for i, cache := range found {
		found[i] = cacheShownTo(who, cache)
	}
	if name != "" && len(found) == 0 {
		return nil, absent(fsm.CodeMappingNotFound, name, 0)
	}
	return found, nil
}

// cacheShownTo removes the details of a status that are outside a caller's scope, and adds the others to its sentence.
func cacheShownTo(who caller, cache api.Cache) api.Cache {
	if !who.rights.Cover(access.Operate, cache.Name) { // a key may have the values of a row in it
		cache.Example = nil
		cache.UncachedRow = ""
		cache.Why = orphan.WithoutExamples(cache.Why)
		cache.Note = orphan.WithoutExamples(cache.Note)
	}

	switch {
	case cache.UncachedRow == "":
	case cache.Reason == api.CacheRowsNotComparable:
		cache.Why += ". One such row has " + cache.UncachedRow
	default:
		cache.Note += ". The row without a key has " + cache.UncachedRow
	}

	if cache.Incident != nil {
		cache.Incident = incidentShownTo(who, *cache.Incident)
		cache.Why += explain.IncidentEvidence(*cache.Incident)
	}

	switch p := cache.Pause; {
	case p == nil:
	case !who.rights.Cover(access.Read, scopeName(p.Mapping+p.Source+p.Target)):
		cache.Pause = nil
	case p.Reason != "":
		cache.Why += ": " + text.Inert(strconv.Quote(p.Reason))
	}
	return cache
}

// incidentShownTo removes the address and the error of a server that is outside a caller's scope.
func incidentShownTo(who caller, incident api.Incident) *api.Incident {
	if !who.rights.Cover(access.Read, incident.Server) {
		incident.Address, incident.Error = "", ""
	}
	return &incident
}

// addEvidence adds what the leader knows beyond its events: the state of each cache, and of each binary log.
func (s *Server) addEvidence(stats *api.OutboxStats) {
	stats.Captures = s.cfg.Relays.Captures()
	if !s.rep.Leader().Self {
		return
	}
	byName := map[string]*api.Cache{}
	for _, cache := range s.cfg.Caches.Status("") {
		cache = cacheShownTo(caller{}, cache) // every reader gets these
		byName[cache.Name] = &cache
	}
	for i, m := range stats.Mappings {
		stats.Mappings[i].Cache = byName[m.Mapping]
	}
}

func (s *Server) listCaches(ctx context.Context, _ *struct{}) (*answer[api.Caches], error) {
	all, err := s.caches(ctx, "")
	who := exchangeOf(ctx).who()
	all = slices.DeleteFunc(all, func(c api.Cache) bool { return !who.rights.Cover(access.Read, c.Name) })
	var former []api.FormerKeys
	var mayAdd bool
	s.view(func(v view) { former, mayAdd = health.FormerKeys(v.State, ""), v.mayAddCache(who.rights) })
	former = slices.DeleteFunc(former, func(f api.FormerKeys) bool { return !who.rights.Cover(access.Read, f.Cache) })
	body := api.Caches{Caches: all, FormerKeys: former, ReadOnly: !mayAdd}
	return &answer[api.Caches]{Index: s.revision(), Body: body}, err
}

// mayAddCache reports whether some rights may suffice for a new cache. They must cover a source, if the cluster has one.
func (v view) mayAddCache(rights access.Rights) bool {
	var sources []fsm.NodeServer
	v.Nodes(func(n fsm.Node) bool {
		sources = append(sources, n.Sources...)
		return true
	})

	isCovered := func(source fsm.NodeServer) bool { return rights.Cover(access.Operate, source.Name) }
	return rights.Any(access.Operate) && (len(sources) == 0 || slices.ContainsFunc(sources, isCovered))
}

func (s *Server) getCache(ctx context.Context, _ *struct{}) (*answer[api.Cache], error) {
	name, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	found, err := s.caches(ctx, name)
	if err != nil {
		return nil, err
	}
	return &answer[api.Cache]{Index: s.revision(), Body: found[0]}, nil
}

// waitCacheStep is how often a waiting request looks whether the node is stopping.
const waitCacheStep = 2 * time.Second

func (s *Server) waitCache(ctx context.Context, b *api.WaitCache) (*answer[api.CacheWaited], error) {
	began := time.Now()
	moment, end := began.Add(-time.Duration(b.BeforeMs)*time.Millisecond), began.Add(time.Duration(b.WaitMs)*time.Millisecond)
	cache, err := s.getCache(ctx, nil)
	for err == nil {
		step, cancel := context.WithTimeout(ctx, min(waitCacheStep, time.Until(end)))
		current := s.cfg.Caches.Wait(step, cache.Body.Name, moment)
		over := current || step.Err() == nil || !time.Now().Before(end) || ctx.Err() != nil || s.isDraining()
		cancel()
		// The read proves that this node led all the time: another leader may have taken changes that it did not see.
		if cache, err = s.getCache(ctx, nil); err == nil && over {
			return &answer[api.CacheWaited]{Index: cache.Index, Body: api.CacheWaited{Current: current, Cache: cache.Body}}, nil
		}
	}
	return nil, err
}

func (s *Server) cacheHistory(ctx context.Context, _ *struct{}) (*answer[api.CacheHistory], error) {
	name, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if _, err := s.caches(ctx, name); err != nil {
		return nil, err
	}
	history := api.CacheHistory{Samples: append([]api.CacheSample{}, s.cfg.Caches.History(name)...)}
	return &answer[api.CacheHistory]{Index: s.revision(), Body: history}, nil
}
