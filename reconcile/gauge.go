package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// usualLatencyFor is how long the lowest latency of a target counts as its usual one. A longer route becomes usual after this time.
const usualLatencyFor = 10 * time.Minute

// gauge measures the load of the servers for all reconciliations and spot checks. Any goroutine may use it.
type gauge struct {
	config Config
	log    leader.Log
	checks coalesce.Group[string] // by the names of the servers

	isSaturated func(ctx context.Context, target string) bool

	mu        sync.Mutex
	latencies map[string][]latencyReading // by target; the oldest is the lowest

	saturatedSince sync.Map // by target, the time.Time of the first reading that was not taken for distance
}

type latencyReading struct {
	latency time.Duration
	at      time.Time
	server  string // the identity of the target then
}

// overload returns the first value of a mapping's servers that is above its limit, with the figures. A server that does not respond
// does not count as load, because reading from it will fail and be retried.
func (g *gauge) overload(ctx context.Context, m fsm.Mapping, source Source, target Target) string {
	if backlog := backlogOf(g.log, m.Name); backlog > g.config.BacklogMax {
		return fmt.Sprintf("backlog %d > %d", backlog, g.config.BacklogMax)
	}

	servers := m.Target + " " + strings.Join(m.AllSources(), " ")
	reason, _ := g.checks.Do(ctx, servers, func(ctx context.Context) (string, error) { // it only fails when ctx has ended
		return g.askServers(ctx, source, target, m.Target), nil
	})
	return reason
}

func (g *gauge) askServers(ctx context.Context, source Source, target Target, targetName string) string {
	if threads, err := source.ThreadsRunning(ctx); err == nil && threads > g.config.ThreadsRunningMax {
		return fmt.Sprintf("threads_running %d > %d", threads, g.config.ThreadsRunningMax)
	}

	latency, err := target.Latency(ctx)
	if err != nil {
		return ""
	}
	limit := g.config.TargetLatencyMax
	if g.config.AboveUsualLatency {
		limit += g.usualLatency(ctx, targetName, latency).Round(time.Millisecond)
	}
	if latency > limit {
		return fmt.Sprintf("target_latency %v > %v", latency.Round(100*time.Microsecond), limit)
	}
	return ""
}

// usualLatency takes a reading, and returns the lowest recent one, which is the part of the latency that is due to distance.
func (g *gauge) usualLatency(ctx context.Context, target string, latency time.Duration) time.Duration {
	now := latencyReading{latency: latency, at: time.Now()}
	g.log.View(func(s *fsm.State) {
		record, _ := s.Server(fsm.ServerTarget, target)
		now.server = record.Identity
	})

	// With nothing to compare it to, a slow reading may mean distance or load, and a new leader often begins under load.
	isAmbiguous := latency > g.config.TargetLatencyMax && !g.hasRecentReading(target, now)
	if isAmbiguous && g.isSaturated(ctx, target) {
		since, _ := g.saturatedSince.LoadOrStore(target, now.at)
		if now.at.Sub(since.(time.Time)) <= usualLatencyFor { // a load that lasts becomes usual, as under any other leader
			return 0
		}
	}
	g.saturatedSince.Delete(target)

	g.mu.Lock()
	defer g.mu.Unlock()
	lower := slices.DeleteFunc(g.latencies[target], func(former latencyReading) bool { return former.latency >= latency || now.outdates(former) })
	g.latencies[target] = append(lower, now)
	return g.latencies[target][0].latency
}

func (g *gauge) hasRecentReading(target string, now latencyReading) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.latencies[target], func(former latencyReading) bool { return !now.outdates(former) })
}

// outdates reports whether a former reading no longer counts. After a failover the server may be in another zone, and its repair must
// not wait until the former readings have expired.
func (r latencyReading) outdates(former latencyReading) bool {
	return former.server != r.server || r.at.Sub(former.at) > usualLatencyFor
}
