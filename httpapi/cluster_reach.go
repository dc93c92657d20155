package httpapi

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/reach"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/explain"
)

// whyWithin lets an explanation of the cluster arrive before the command line gives up its first attempt.
const whyWithin = 1500 * time.Millisecond

func nodeSources(n fsm.Node) []fsm.NodeServer { return n.Sources }
func nodeTargets(n fsm.Node) []fsm.NodeServer { return n.Targets }

func serversAsked(kind string, servers []api.Server) (asked []reach.Server) {
	for _, server := range servers {
		asked = append(asked, reach.Server{Kind: kind, Name: server.Name})
	}
	return asked
}

// examine adds to each server how this node sees it, and which nodes reach it.
func (s *Server) examine(ctx context.Context, kind string, servers []api.Server, look func(context.Context, string) (api.Server, bool)) {
	asked, answer := serversAsked(kind, servers), make(chan reach.Survey, 1)
	go func() { answer <- s.rep.Survey(ctx, reach.Question{Servers: asked, Within: reach.ServerWithin}) }()
	seen(ctx, servers, look)
	survey := <-answer
	for i := range servers {
		servers[i].ReachedBy, servers[i].NotReachedBy = survey.Server(asked[i])
		for _, lacking := range survey.LackingAccounts() {
			if kind == reach.Source && lacking.Source == servers[i].Name {
				servers[i].LackingAccount = slices.Compact(slices.Sorted(slices.Values(append(servers[i].LackingAccount, lacking.Nodes...))))
			}
		}
	}
}

// addIncidents adds the leader's failures to a list of servers, because a server can respond to a probe and still refuse the real work.
func (s *Server) addIncidents(ctx context.Context, kind string, servers []api.Server) {
	caches := s.cachesIfLeading(ctx)
	for i, server := range servers {
		if x := explain.IncidentOf(caches, kind, server.Name); x != nil {
			servers[i].Incident = x
			servers[i].Detail = x.Cause + explain.IncidentEvidence(*x)
		}
	}
}

// serverWarnings names the members that lack a server which others have, or mean another server by its name.
func (s *Server) serverWarnings(ctx context.Context, nodes []api.Node) (warnings []string) {
	var members []string
	s.view(func(v view) {
		for _, n := range nodes {
			if _, hasPublished := v.Node(n.ID); hasPublished && n.Suffrage != "" {
				members = append(members, n.ID)
			}
		}
	})

	_, sources := s.servers(ctx, nodeSources)
	_, targets := s.servers(ctx, nodeTargets)
	warn := func(kind string, servers []api.Server) {
		for _, server := range servers {
			lacking := slices.DeleteFunc(slices.Clone(members), func(id string) bool { return slices.Contains(server.Nodes, id) })
			if len(lacking) == len(members) { // only a node that has left still has it
				continue
			}
			others := s.cfg.Servers.OtherServer(kind, server.Name)
			warnings = append(warnings, explain.ServerWarnings(kind+" "+server.Name, lacking, others)...)
		}
	}

	warn(reach.Source, sources)
	warn(reach.Target, targets)
	return warnings
}

// missesPortOf reports whether this node has just failed to reach the leader's HTTP port.
func (s *Server) missesPortOf(ctx context.Context, leader replica.Leader) bool {
	survey := s.rep.Survey(ctx, reach.Question{Ports: map[string]string{leader.ID: leader.HTTPAddr}, Within: s.rep.PortWithin()})
	_, missed := survey.Port(leader.ID)
	return slices.Contains(missed, s.cfg.Node)
}

// whyReach says which nodes reach each other's HTTP ports, and the servers that the caller may read.
func (s *Server) whyReach(ctx context.Context, leader string, caches []api.Cache) []api.Why {
	_, sources := s.servers(ctx, nodeSources)
	_, targets := s.servers(ctx, nodeTargets)
	q := reach.Question{
		Ports:   s.rep.Ports(),
		Servers: append(serversAsked(reach.Source, sources), serversAsked(reach.Target, targets)...),
		Within:  max(whyWithin, s.rep.PortWithin()),
	}
	survey := s.rep.Survey(ctx, q)

	var all []explain.Reached
	for _, node := range slices.Sorted(maps.Keys(survey)) { // the status already names a node that does not answer at all
		by, not := survey.Port(node)
		all = append(all, explain.Reached{What: "the HTTP port of " + node + " at " + q.Ports[node], Node: node, By: by, Not: not})
	}

	configured := slices.Concat(sources, targets)
	for i, server := range q.Servers {
		by, not := survey.Server(server)
		not = slices.DeleteFunc(not, func(id string) bool { return !slices.Contains(configured[i].Nodes, id) }) // a warning names those
		warnedOf := len(by)+len(not) < len(survey) || len(s.cfg.Servers.OtherServer(server.Kind, server.Name)) > 0
		failing := explain.IncidentOf(caches, server.Kind, server.Name) != nil
		if (warnedOf || failing) && len(not) == 0 {
			continue
		}

		what, command := "the "+server.Kind+" "+server.Name, "quiesce "+server.Kind+" ls"
		reached := explain.Reached{What: what, By: by, Not: not, ListedBy: command}
		if len(not) > 0 {
			reached.ConfigFile = survey[not[0]].ConfigFile
		}
		all = append(all, reached)
	}
	return explain.Reach(leader, all)
}
