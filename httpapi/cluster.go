package httpapi

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/explain"
)

const clusterPath = "/v1/cluster"

// cluster answers from this node alone if there is no leader, so that operators can examine an outage. A node that
// belongs to no cluster yet answers 503, and clients try the next one.
func (s *Server) cluster(ctx context.Context, in *Consistent) (*answer[api.Cluster], error) {
	err := s.fresh(ctx, in.Consistency) // after an error the answer has no leader
	out := &answer[api.Cluster]{Status: http.StatusOK, Body: s.cfg.Status(ctx)}
	if err != nil && out.Body.ID == "" {
		return nil, err
	}
	out.Body.Warnings = slices.Concat(out.Body.Warnings, s.serverWarnings(ctx, out.Body.Nodes))
	out.Body.Notices = slices.Concat(out.Body.Notices, s.fenceNotices(ctx))
	watched := s.cfg.Transactions.Transactions(ctx)
	for _, source := range watched.Sources {
		if source.Blind && exchangeOf(ctx).who().rights.Cover(access.Read, source.Source) {
			out.Body.Unwatched = append(out.Body.Unwatched, explain.Unwatched(source))
		}
	}
	blockers := explain.Blockers(watched)
	for _, source := range slices.Sorted(maps.Keys(blockers)) {
		if exchangeOf(ctx).who().rights.Cover(access.Read, source) {
			out.Body.Blockers = append(out.Body.Blockers, blockers[source]...)
		}
	}
	out.Body.OutdatedTokens = s.outdated.shownTo(exchangeOf(ctx).who())
	out.Body.FeatureLevel = api.FeatureLevel
	out.Body.Caller = s.allowance(exchangeOf(ctx).who())
	out.Index = out.Body.Index
	return out, nil
}

// admitNode, removeNode and transfer change the membership, for which there are no idempotency keys. Admitting a member
// changes nothing, removing a missing node is refused as not found, and repeating a transfer transfers the leadership
// again.
func (s *Server) admitNode(ctx context.Context, _ *nothing) (*answer[nothing], error) {
	id, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if err := s.rep.AdmitNode(ctx, id); err != nil {
		return nil, outcomeOf(err)
	}
	return &answer[nothing]{Index: s.revision()}, nil
}

func (s *Server) removeNode(ctx context.Context, _ *nothing) (*answer[nothing], error) {
	id, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if id == s.cfg.Node {
		s.recordNow(ctx, "cluster.remove")
	}
	if err := s.rep.RemoveNode(ctx, id); err != nil {
		return nil, outcomeOf(err)
	}
	return &answer[nothing]{Index: s.revision()}, nil
}

func (s *Server) transfer(ctx context.Context, _ *nothing) (*answer[nothing], error) {
	s.recordNow(ctx, "cluster.transfer")
	if err := s.rep.Transfer(ctx); err != nil {
		return nil, outcomeOf(err)
	}
	return &answer[nothing]{Index: s.revision()}, nil
}

func (s *Server) lead(ctx context.Context, _ *nothing) (*answer[nothing], error) {
	id, p := exchangeOf(ctx).subject()
	if p != nil {
		return nil, p
	}
	if id != s.cfg.Node { // requests are forwarded, so this node leads
		s.recordNow(ctx, "cluster.lead")
		if err := s.rep.TransferTo(ctx, id); err != nil {
			return nil, outcomeOf(err)
		}
	}
	return &answer[nothing]{Index: s.revision()}, nil
}

func (s *Server) finishUpgrade(ctx context.Context, _ *nothing) (*answer[nothing], error) {
	if err := s.rep.FinishUpgrade(ctx); err != nil {
		return nil, outcomeOf(err)
	}
	return &answer[nothing]{Index: s.revision()}, nil
}

func (s *Server) sources(ctx context.Context, in *Consistent) (*answer[api.Sources], error) {
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	index, servers := s.servers(ctx, nodeSources)
	s.examine(ctx, reach.Source, servers, s.cfg.Servers.Source)
	s.addIncidents(ctx, reach.Source, servers)
	if permit(ctx, access.Admin, "") != nil {
		for i := range servers {
			servers[i].Accounts = nil
			servers[i].Databases = nil
		}
	}
	return &answer[api.Sources]{Status: http.StatusOK, Index: index, Body: api.Sources{Index: index, Sources: servers}}, nil
}

func (s *Server) targets(ctx context.Context, in *Consistent) (*answer[api.Targets], error) {
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	index, servers := s.servers(ctx, nodeTargets)
	s.examine(ctx, reach.Target, servers, s.cfg.Servers.Target)
	s.addIncidents(ctx, reach.Target, servers)
	s.view(func(v view) {
		for i := range servers {
			markers, _ := v.Server(fsm.ServerTarget, servers[i].Name+"/markers") // as package failover stores them
			servers[i].Marked = markers.Identity != ""
		}
	})
	return &answer[api.Targets]{Status: http.StatusOK, Index: index, Body: api.Targets{Index: index, Targets: servers}}, nil
}

// servers returns the sources or targets that the nodes have published, by name.
func (s *Server) servers(ctx context.Context, of func(fsm.Node) []fsm.NodeServer) (index uint64, out []api.Server) {
	who := exchangeOf(ctx).who()
	byName := map[string]*api.Server{}
	s.view(func(v view) {
		index = v.Revision()
		v.Nodes(func(n fsm.Node) bool {
			for _, p := range of(n) {
				if !who.rights.Cover(access.Read, p.Name) {
					continue
				}
				have := byName[p.Name]
				if have == nil {
					have = &api.Server{Name: p.Name, Identity: p.Identity}
					byName[p.Name] = have
				}
				have.Nodes = append(have.Nodes, n.ID)
				have.Differs = have.Differs || have.Identity != p.Identity
			}
			return true
		})
	})
	out = make([]api.Server, 0, len(byName))
	for _, p := range byName {
		out = append(out, *p)
	}
	slices.SortFunc(out, func(a, b api.Server) int { return strings.Compare(a.Name, b.Name) })
	return index, out
}

// seen adds how this node itself sees each server.
func seen(ctx context.Context, servers []api.Server, look func(context.Context, string) (api.Server, bool)) {
	for i, p := range servers {
		here, ok := look(ctx, p.Name)
		if !ok {
			continue
		}
		here.Name, here.Identity, here.Nodes, here.Differs = p.Name, p.Identity, p.Nodes, p.Differs
		servers[i] = here
	}
}

// wallMs returns the wall clock, which is only shown in the audit log.
func wallMs() uint64 { return uint64(time.Now().UnixMilli()) }

type auditListing struct {
	Listing
	Prefix string `query:"prefix" maxLength:"256" doc:"Only subjects that begin so, and pauses of mappings whose names do"`
}

func listAudit(v view, q *auditListing, p *page) api.Audit {
	out := api.Audit{Entries: []api.AuditEntry{}}
	v.AuditEntries(p.before(), func(a fsm.AuditEntry) bool {
		cache := strings.TrimPrefix(a.Subject, "mapping ") // as the subject of a pause has it
		take, further := p.row(strconv.FormatUint(a.ID, 10), strings.HasPrefix(a.Subject, q.Prefix) || strings.HasPrefix(cache, q.Prefix))
		if take {
			out.Entries = append(out.Entries, sized(p, v.auditEntryShown(actOf(v, a))))
		}
		return further
	})
	out.Page = p.head()
	return out
}

// AuditSince returns the audit entries after the one with the given id, the oldest first.
func (s *Server) AuditSince(id uint64) []api.AuditEntry {
	var out []api.AuditEntry
	s.view(func(v view) {
		v.AuditEntries(0, func(a fsm.AuditEntry) bool {
			if a.ID > id {
				out = append(out, actOf(v, a))
			}
			return a.ID > id
		})
	})
	slices.Reverse(out)
	return out
}

func actOf(v view, a fsm.AuditEntry) api.AuditEntry {
	at := time.UnixMilli(int64(a.WallMs)).UTC()
	if a.WallMs == 0 { // the cause was a deadline and not a request
		at = time.Now().Add(-time.Duration(v.since(a.At)) * time.Millisecond).UTC().Truncate(time.Millisecond)
	}
	return api.AuditEntry{ID: a.ID, At: at, Token: callerName(a), Action: a.Action, Subject: a.Subject, By: a.By, Reason: a.Reason, Details: a.Details, Index: a.Index}
}

// callerName returns the name of the caller for people.
func callerName(a fsm.AuditEntry) string {
	switch a.Token {
	case 0:
		return ""
	case fsm.CallerKey:
		return "cluster key"
	case fsm.CallerAnonymous:
		return everybody.name
	}
	return a.Name
}

func (s *Server) about(ctx context.Context, _ *struct{}) (*answer[api.About], error) {
	links := map[string]string{"api": "/openapi.json", "cluster": "/v1/cluster", "ready": "/readyz", "metrics": "/metrics"}
	if s.cfg.Page != nil {
		links["page"] = pagePath + "/"
	}
	about := api.About{Name: "quiesce", Version: s.cfg.Version, Node: s.cfg.Node, Links: links}
	for _, right := range exchangeOf(ctx).who().rights {
		about.Rights = append(about.Rights, right.String())
	}
	return &answer[api.About]{Body: about}, nil
}

// nearest returns the existing path that has the longest common beginning with an unknown one.
func (s *Server) nearest(path string) string {
	path = strings.TrimSuffix(path, "/")
	best, most := "/", 0
	for known := range s.huma.OpenAPI().Paths {
		same := 0
		for same < min(len(known), len(path)) && known[same] == path[same] {
			same++
		}
		if same > most || same == most && (len(known) < len(best) || len(known) == len(best) && known < best) {
			best, most = known, same
		}
	}
	return best
}

// healthz answers 200 as long as the process runs, also while it drains, because a restart would not help.
func (s *Server) healthz(context.Context, *struct{}) (*answer[api.Health], error) {
	return &answer[api.Health]{Body: api.Health{Status: "ok"}}, nil
}

// readyz reports whether requests should come here.
func (s *Server) readyz(context.Context, *struct{}) (*answer[api.Health], error) {
	if s.isDraining() {
		return nil, problem(api.CodeDraining, "this node is stopping: send requests to another node")
	}
	if reason := s.notReady.Load(); reason != nil {
		return nil, problem(api.CodeNotReady, *reason)
	}
	return &answer[api.Health]{Body: api.Health{Status: "ok"}}, nil
}
