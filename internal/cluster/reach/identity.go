package reach

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A name in the configuration is no identity, and neither is an address: two addresses may lead to one server, and localhost leads
// each node to its own. So the leader has all nodes ask their servers who they are. It does that when its term begins, when a
// node or the set of servers changes, and every ten minutes.

const (
	identitiesCheckedEvery = 500 * time.Millisecond // whether a survey is due

	identifyEvery      = 10 * time.Minute
	identifyUnanswered = 30 * time.Second // while some node has not reached some server
	identifyDiffering  = 2 * time.Second
)

type nodeServer struct {
	node   string
	server Server
}

func (p *Prober) identity(ctx context.Context, server Server) string {
	if p.Identify == nil {
		return ""
	}
	identity, err := p.Identify(ctx, server)
	if err != nil {
		return ""
	}
	return identity
}

// OtherServer returns the nodes that mean another server by a name than the rest do. It returns none unless this node leads.
func (p *Prober) OtherServer(server Server) []string {
	if others := p.others.Load(); others != nil {
		return (*others)[server]
	}
	return nil
}

// Others returns the nodes that have found another server than most have. If there is no majority, the leader is right.
func (s Survey) Others(server Server, leader string) (others []string) {
	nodes := slices.Sorted(maps.Keys(s))
	identityOf := func(node string) string { return s[node].Identities[server.String()] }
	votes := map[string]int{}
	for _, node := range nodes {
		if identity := identityOf(node); identity != "" {
			votes[identity]++
		}
	}
	usual := identityOf(leader)
	for _, node := range nodes {
		if votes[identityOf(node)] > votes[usual] {
			usual = identityOf(node)
		}
	}
	return slices.DeleteFunc(nodes, func(node string) bool { return identityOf(node) == "" || identityOf(node) == usual })
}

// watchIdentities finds the nodes that mean other servers, and hands over if this is one of them. A difference counts only if two
// surveys in a row show it, because during a failover some nodes follow a moment after the others.
func (t *Task) watchIdentities(ctx context.Context) {
	t.alike.Clear()
	defer t.Prober.others.Store(nil)
	var (
		surveyed string // the nodes and servers of the last survey
		next     time.Time
		previous map[Server][]string
	)

	for ; ctx.Err() == nil; _ = pause.For(ctx, identitiesCheckedEvery) {
		q := Question{Ports: t.Cluster.Ports(), Identify: t.usedServers(), Within: max(ServerWithin, t.PortWithin)}
		subject := fmt.Sprint(q.Identify, t.published())
		if subject == surveyed && time.Now().Before(next) {
			continue
		}
		if len(q.Ports) < 2 || len(q.Identify) == 0 {
			t.Prober.others.Store(nil)
			continue
		}

		survey := t.Cluster.Survey(ctx, q)
		others, wait := t.compareIdentities(survey, q)
		confirmed := maps.EqualFunc(others, previous, slices.Equal)
		surveyed = subject
		previous = others
		if len(others) > 0 && !confirmed {
			next = time.Now()
			continue
		}

		next = time.Now().Add(wait)
		t.Prober.others.Store(&others)
		if better := survey.withUsualServers(others, t.Prober.node); better != "" {
			t.handOver(ctx, better, "this node means another source or target by the same name than most nodes do")
		}
	}
}

// compareIdentities notes which nodes agree with this one. It returns those that differ from the rest, and the time until the
// next survey.
func (t *Task) compareIdentities(survey Survey, q Question) (others map[Server][]string, wait time.Duration) {
	others = map[Server][]string{}
	wait = identifyEvery
	for _, server := range q.Identify {
		own := survey[t.Prober.node].Identities[server.String()]
		for node := range q.Ports {
			theirs := survey[node].Identities[server.String()]
			if own == "" || theirs == "" {
				wait = min(wait, identifyUnanswered)
				continue
			}
			t.alike.Store(nodeServer{node, server}, own == theirs)
		}
		if nodes := survey.Others(server, t.Prober.node); len(nodes) > 0 {
			others[server] = nodes
			wait = identifyDiffering
		}
	}
	return others, wait
}

// withUsualServers returns the node that should take over from a leader that is among the others, or "".
func (s Survey) withUsualServers(others map[Server][]string, leader string) string {
	differing := slices.Concat(slices.Collect(maps.Values(others))...)
	if !slices.Contains(differing, leader) {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(s)) {
		reachedBy, _ := s.Port(node)
		reachesAsMany := len(s[node].Identities) >= len(s[leader].Identities)
		if !slices.Contains(differing, node) && !s[node].Resting && len(reachedBy) > 0 && reachesAsMany {
			return node
		}
	}
	return ""
}

// surveyOwnServers makes a survey in which no node can be chosen that reaches another server than the leader means.
func (t *Task) surveyOwnServers(ctx context.Context, q Question) Survey {
	q.Identify = q.Servers
	survey := t.Cluster.Survey(ctx, q)
	published := t.published()
	for node, report := range survey {
		isOwn := func(server Server) bool { return t.meansSame(survey, published, node, server) }
		if node != t.Prober.node && slices.ContainsFunc(report.Servers, func(server Server) bool { return !isOwn(server) }) {
			report.Servers = nil
			report.Resting = true
			survey[node] = report
		}
	}
	return survey
}

// meansSame reports whether a node means the same server as this one. If they were never compared, that needs the same address, or
// a third node that has found the same server.
func (t *Task) meansSame(survey Survey, published map[nodeServer]string, node string, server Server) bool {
	theirs := survey[node].Identities[server.String()]
	if theirs == "" { // it has not said which server it means
		return true
	}
	if alike, compared := t.alike.Load(nodeServer{node, server}); compared {
		return alike.(bool)
	}
	for other, report := range survey {
		if other != node && report.Identities[server.String()] == theirs {
			return true
		}
	}
	return published[nodeServer{node, server}] == published[nodeServer{t.Prober.node, server}]
}

// published returns a digest of the address that each node has for each server.
func (t *Task) published() map[nodeServer]string {
	addresses := map[nodeServer]string{}
	t.Cluster.View(func(s *fsm.State) {
		s.Nodes(func(n fsm.Node) bool {
			for _, source := range n.Sources {
				addresses[nodeServer{n.ID, Server{Source, source.Name}}] = source.Identity
			}
			for _, target := range n.Targets {
				addresses[nodeServer{n.ID, Server{Target, target.Name}}] = target.Identity
			}
			return true
		})
	})
	return addresses
}
