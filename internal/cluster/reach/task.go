package reach

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	portEvery    = 400 * time.Millisecond
	serversEvery = 2 * time.Second

	// ServerWithin is how long a server may take to answer, including a new connection.
	ServerWithin = 2 * time.Second

	// serverSurveys is how many surveys in a row must show the same better node. A server that has just started again
	// answers one node a moment before the next.
	serverSurveys = 3

	// A leader that accepts this many connections between two checks is busy and not cut off, although the probes of its
	// port may time out among the handshakes. This happens when thousands of clients turn to a new leader.
	crowdConnections = 100
	crowdLasts       = 5 * time.Second
)

// Cluster is the part of the replica that the task uses.
type Cluster interface {
	View(f func(*fsm.State))
	// Ports returns the HTTP addresses of the voters.
	Ports() map[string]string
	// Survey asks all voters, including this node.
	Survey(ctx context.Context, q Question) Survey
	// Pace returns how long an append to this node's log takes, and whether that is too long.
	Pace() (perAppend time.Duration, slow bool)
	// TransferTo returns when the node leads, or with an error.
	TransferTo(ctx context.Context, node string) error
}

// Task is the leader's task that hands over to a node which does better.
type Task struct {
	Cluster    Cluster
	Prober     *Prober
	PortWithin time.Duration // how long an HTTP port may take to answer
	Accepted   func() uint64 // returns how many connections this node's HTTP port has accepted so far
	Logger     *slog.Logger

	transferring sync.Mutex
	alike        sync.Map // nodeServer -> whether that node means the same server as the leader; absent if that is unknown
}

// Name returns the task's name for the log.
func (t *Task) Name() string { return "reach" }

// Run watches until ctx ends. The port has its own goroutine, so that a slow server does not delay its checks.
func (t *Task) Run(ctx context.Context) error {
	var watches sync.WaitGroup
	watches.Go(func() { t.watchPort(ctx) })
	watches.Go(func() { t.watchServers(ctx) })
	if t.Prober.Identify != nil {
		watches.Go(func() { t.watchIdentities(ctx) })
	}
	watches.Wait()
	return nil
}

func (t *Task) watchPort(ctx context.Context) {
	self, accepted := t.Prober.node, t.Accepted()
	var crowdedAt time.Time
	crowded := func() bool {
		before := accepted
		if accepted = t.Accepted(); accepted-before >= crowdConnections {
			crowdedAt = time.Now()
		}
		return time.Since(crowdedAt) < crowdLasts
	}

	defer t.Prober.lacking.Store(nil)
	for pause.For(ctx, portEvery) == nil {
		ports := t.Cluster.Ports()
		if len(ports) < 2 {
			t.Prober.lacking.Store(nil)
			continue
		}

		survey := t.Cluster.Survey(ctx, Question{Ports: map[string]string{self: ports[self]}, Within: t.PortWithin})
		t.Prober.lacking.Store(new(survey.LackingAccounts()))
		if crowded() || !survey.CutOff(self) {
			continue
		}

		survey = t.surveyOwnServers(ctx, Question{Ports: ports, Servers: t.usedServers(), Within: t.PortWithin})
		if crowded() || !survey.CutOff(self) {
			continue
		}

		if better := survey.Better(self); better != "" {
			t.handOver(ctx, better, "no other node reaches this node's HTTP port")
		} else {
			_ = pause.For(ctx, serversEvery) // so that the servers are not asked more often than otherwise
		}
	}
}

func (t *Task) watchServers(ctx context.Context) {
	var favourite string
	var agreeing int
	for pause.For(ctx, serversEvery) == nil {
		t.leaveSlowDisk(ctx)
		better := t.betterForServers(ctx)
		if better != favourite {
			favourite, agreeing = better, 0
		}
		agreeing++
		if better != "" && agreeing >= serverSurveys {
			t.handOver(ctx, better, "this node cannot reach a source or target that the other one reaches")
			agreeing = 0
		}
	}
}

// betterForServers asks the other nodes only if this one misses a server.
func (t *Task) betterForServers(ctx context.Context) string {
	ports, q := t.Cluster.Ports(), Question{Servers: t.usedServers(), Within: ServerWithin}
	if len(ports) < 2 || len(t.Prober.Probe(ctx, q).Servers) == len(q.Servers) {
		return ""
	}
	q.Ports, q.Within = ports, max(ServerWithin, t.PortWithin)
	survey := t.surveyOwnServers(ctx, q)
	if survey.CutOff(t.Prober.node) { // that is for watchPort to judge
		return ""
	}
	better := survey.Better(t.Prober.node)
	if better == "" {
		return ""
	}
	// A server that is slow for all nodes answers some of them just in time, so the other node must have time to spare.
	prompt := t.surveyOwnServers(ctx, Question{Servers: q.Servers, Within: ServerWithin / 2})
	if !exceeds(prompt[better].Servers, survey[t.Prober.node].Servers) {
		return ""
	}
	return better
}

// usedServers returns the servers of the caches. One that is only configured is no reason to move.
func (t *Task) usedServers() (used []Server) {
	t.Cluster.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			for _, server := range ServersOf(m) {
				if !slices.Contains(used, server) {
					used = append(used, server)
				}
			}
			return true
		})
	})
	return used
}

func (t *Task) handOver(ctx context.Context, to, reason string) {
	t.transferring.Lock()
	defer t.transferring.Unlock()
	if ctx.Err() != nil {
		return
	}
	t.Logger.Warn("handing over the leadership", "to", to, "reason", reason)
	rest := t.Prober.beginRest() // the leadership may move even if the transfer reports an error
	if err := t.Cluster.TransferTo(ctx, to); err != nil {
		t.Logger.Warn("the leadership could not be handed over", "to", to, "error", err, "next_attempt_in", rest)
	}
	_ = pause.For(ctx, rest) // after a success, ctx ends as soon as raft has stepped down
}

// ServersOf returns the sources and the target of a mapping.
func ServersOf(m fsm.Mapping) (all []Server) {
	for _, source := range m.AllSources() {
		all = append(all, Server{Source, source})
	}
	return append(all, Server{Target, m.Target})
}
