package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/explain"
)

const (
	whyPath    = "/v1/why"
	whyCluster = "cluster"
	whyForms   = "instance/ID, service/NAME, rollout/ID, lock/NAME, cache/NAME, reconciliation/ID or cluster"
)

// whyAbout explains what q names.
func (s *Server) whyAbout(ctx context.Context, q *whyQuery) (*answer[api.Why], error) {
	var why api.Why
	var err error
	switch kind, subject, _ := strings.Cut(q.About, "/"); {
	case q.About == whyCluster:
		var cluster *answer[api.Cluster]
		if cluster, err = s.cluster(ctx, &q.Consistent); err == nil {
			why = explain.Cluster(cluster.Body)
			nodes, caches := cluster.Body.Nodes, s.cachesIfLeading(ctx)
			why.Children = slices.Concat(why.Children, explain.Limits(s.stateLimits()), explain.BrokenCaches(caches),
				s.whyReach(ctx, cluster.Body.Leader, caches), explain.BackupFaults(nodes), explain.NoBackups(nodes), explain.LastBackups(nodes))
		}
	case kind == "lock":
		why, err = s.whyLock(ctx, q.Consistency, subject)
	case kind == "cache":
		why, err = s.whyCache(ctx, subject)
	case kind == "reconciliation":
		why, err = s.whyReconciliation(ctx, q.Consistency, subject)
	default:
		return s.why(ctx, q)
	}
	return &answer[api.Why]{Status: http.StatusOK, Index: s.revision(), Body: why}, err
}

// cachesIfLeading returns the caches that the caller may read, or none unless this node leads.
func (s *Server) cachesIfLeading(ctx context.Context) []api.Cache {
	if !s.rep.Leader().Self {
		return nil
	}
	all, err := s.listCaches(ctx, nil)
	if err != nil {
		return nil
	}
	return all.Body.Caches
}

func (s *Server) whyLock(ctx context.Context, consistency, name string) (why api.Why, err error) {
	if err := named("query.about", name); err != nil {
		return why, err
	}
	if err := permit(ctx, access.Read, name); err != nil {
		return why, err
	}
	if err := s.fresh(ctx, consistency); err != nil {
		return why, err
	}

	who := exchangeOf(ctx).who()
	hidden := func(name string) bool { return !who.rights.Cover(access.Read, name) }
	s.view(func(v view) {
		lock := s.lockOf(v, name)
		var cycle []fsm.WaitFor
		for _, w := range lock.Queue[:min(len(lock.Queue), explain.HoldersMax)] {
			if found := v.Cycle(w.Ticket); len(found) > 0 && !slices.ContainsFunc(found, func(w fsm.WaitFor) bool { return hidden(w.Name) }) {
				cycle = found
				break
			}
		}
		why = explain.Lock(lock, v.waitsFor(cycle), func(h api.Holder) []api.Why { return v.keeps(h, hidden) })
	})
	return why, nil
}

// keeps returns what a holder is busy with: its waits for locks, and the state of its instance unless that just serves.
func (v view) keeps(h api.Holder, hidden func(name string) bool) (causes []api.Why) {
	process, atAgent := api.AgentProcess(h.Owner)
	v.Waits(h.Session, func(t fsm.Ticket) bool {
		if atAgent && !isOf(process, t) {
			return true
		}
		var names []string
		for _, w := range t.Acquire.Wants {
			if !hidden(w.Name) {
				names = append(names, w.Name)
			}
		}
		causes = append(causes, explain.Waits(names, v.until(t.Until)))
		return len(causes) < explain.HoldersMax
	})
	session, _ := v.Session(h.Session)
	if x, ok := v.Instance(session.Instance); ok && !hidden(x.Service) && (x.State != fsm.InstanceReady || x.Failing != "") {
		causes = append(causes, v.whyOf(v.WhyInstance(x)))
	}
	return causes
}

// isOf reports whether a wait at an agent is known to be that of a process.
func isOf(process string, t fsm.Ticket) bool {
	waiter, _ := api.AgentProcess(t.Acquire.Owner)
	return process != "" && waiter == process
}

func (s *Server) whyCache(ctx context.Context, name string) (api.Why, error) {
	if err := named("query.about", name); err != nil {
		return api.Why{}, err
	}
	if err := permit(ctx, access.Read, name); err != nil {
		return api.Why{}, err
	}
	found, err := s.caches(ctx, name)
	if err != nil {
		return api.Why{}, err
	}
	var open []api.Reconciliation
	under := s.reconciliationsUnder()
	s.view(func(v view) {
		if x, ok := v.Unfinished(name); ok && !x.Recheck {
			open = append(open, reconciliationOf(v.seenBy(exchangeOf(ctx).who()), x, under))
		}
	})
	return explain.Cache(found[0], open), nil
}

func (s *Server) whyReconciliation(ctx context.Context, consistency, id string) (api.Why, error) {
	if err := s.fresh(ctx, consistency); err != nil {
		return api.Why{}, err
	}
	var found api.Reconciliation
	var code fsm.Code
	s.view(func(v view) { found, _, code = s.findReconciliation(v.seenBy(exchangeOf(ctx).who()), id) })
	if code != "" {
		return api.Why{}, absent(code, id, 0)
	}
	if err := permit(ctx, access.Read, found.Mapping); err != nil {
		return api.Why{}, err
	}
	return explain.Reconciliation(found), nil
}
