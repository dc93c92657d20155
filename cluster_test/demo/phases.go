package main

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/traffic"
)

// The limits of the checks. On an idle machine, a planned stop takes some 50 ms and a failover about a second (two
// election timeouts). The rest is for a busy machine, on which nodes get too little processor time and hold more
// elections.
const (
	gapMax    = 5 * time.Second // between two writes
	okMin     = 1_000           // requests; fewer prove nothing
	callsMin  = 100
	writesMin = 50 // by a probe

	warmUp     = 400 // requests
	outage     = 3 * time.Second
	backlogMin = 50
)

type phase struct {
	title string
	run   func(*demo)
	long  bool // not in the short form, which tests the servers: other tests restart instances and nodes
}

// phases run in this order. Each one leaves a healthy system.
var phases = []phase{
	{"three instances of orders start, and the load begins", (*demo).begin, false},
	{"SIGTERM to every instance, one after another", (*demo).rollApps, true},
	{"a rollout restarts every instance", (*demo).rollByRollout, true},
	{"SIGTERM to the leading node", (*demo).stopNode, true},
	{"SIGKILL to the leading node", (*demo).killLeader, true},
	{"Redis stops and comes back empty", (*demo).stopRedis, false},
	{"MySQL stops and comes back", (*demo).stopMySQL, false},
	{"drift is planted in Redis by hand", (*demo).repairDrift, false},
	{"the load ends", (*demo).settle, false},
	{"table and cache, ledger and clients are compared", (*demo).compare, false},
	{"a rollout stops the service, and the nodes are compared", (*demo).end, false},
}

func (d *demo) begin() {
	d.declare()
	d.captureProducts()
	for n := range ordersCount {
		d.startApp(appName(n))
	}
	d.await("all instances to be ready", d.allReady)
	d.await("orders to declare its mapping", func() string {
		answer, err := d.cluster.Caller().Do(d.Context(), harness.Request{Method: http.MethodGet, Path: "/v1/mappings/" + mappingName})
		return text(errors.Join(err, answer.Into(nil)))
	})
	d.load.start(d.Context())
	d.direct.start(d.Context())
	d.awaitServed(warmUp)
}

// awaitServed waits until this number of further requests has succeeded.
func (d *demo) awaitServed(more uint64) {
	enough := d.load.tally.Counts().OK + more
	d.await("requests to be served", func() string {
		if c := d.load.tally.Counts(); c.OK < enough {
			return fmt.Sprintf("%d requests served of %d; %v", c.OK, enough, c)
		}
		return ""
	})
}

// rollApps restarts the instances as a platform does: it sends SIGTERM, waits for the exit, and starts the instance
// again under the same name.
func (d *demo) rollApps() {
	before := d.load.tally.Counts()
	d.balancer.Watch()
	codes := []int{}
	for n := range ordersCount {
		codes = append(codes, d.stopApp(appName(n)))
		d.startApp(appName(n))
		d.await("all instances to be ready", d.allReady)
	}
	least := d.balancer.LeastReady()
	d.report.check("instances restart in order", allZero(codes) && least >= ordersCount-1, "exit codes %v, at least %d of %d ready", codes, least, ordersCount)
	d.noneLost("rolling restart", before)
}

func allZero(codes []int) bool {
	for _, code := range codes {
		if code != 0 {
			return false
		}
	}
	return true
}

// noneLost checks the requests since before: none failed, and no attempt timed out or met a refused or broken
// connection.
func (d *demo) noneLost(during string, before traffic.Counts) {
	c := d.load.tally.Counts().Minus(before)
	d.report.check("no request lost: "+during, c.OK > 0 && c.Failed+c.Cut+c.Refused+c.Timed == 0, "%v", c)
}

// stopNode stops the leader with SIGTERM, and starts it again.
func (d *demo) stopNode() {
	before, calls, failed := d.load.tally.Counts(), d.direct.calls.Load(), d.direct.failed.Load()
	gap := d.loseLeader("planned stop", func(n *harness.Node) {
		n.Term()
		if code := n.Wait(); code != 0 {
			d.Fatalf("%s exited with %d", n.ID, code)
		}
	})
	d.report.figure("write_gap_planned_ms", gap.Milliseconds())
	d.report.check("write gap of a planned stop", gap <= gapMax, "%d ms", gap.Milliseconds())
	made, bad := d.direct.calls.Load()-calls, d.direct.failed.Load()-failed
	d.report.check("no call to the nodes failed: planned stop", made > 0 && bad == 0, "%d calls, %d failed", made, bad)
	d.noneLost("planned stop", before)
}

// killLeader ends the leader with SIGKILL, and starts it again.
func (d *demo) killLeader() {
	d.direct.faults.Add(1)
	gap := d.loseLeader("failover", (*harness.Node).Kill)
	d.direct.faults.Add(1)
	d.report.figure("write_gap_failover_ms", gap.Milliseconds())
	d.report.check("write gap of a failover", gap <= gapMax, "%d ms", gap.Milliseconds())
}

// loseLeader ends the leader and starts it again, while a probe writes through the other nodes. It returns the longest
// time between two acknowledged writes, and checks that none of them is lost.
func (d *demo) loseLeader(during string, end func(*harness.Node)) time.Duration {
	leader := d.cluster.Leader()
	probe := d.startProbe(d.cluster.Others(leader))
	defer probe.close()
	d.awaitWritten(probe)
	end(leader)
	d.awaitWritten(probe)
	leader.Start()
	d.cluster.AwaitWhole()
	gap, err := probe.finish(stepLimit)
	d.must(err)
	lost := probe.lost(d)
	d.report.check("nothing acknowledged is lost: "+during, lost == 0, "%d of %d acknowledged locks missing", lost, probe.count())
	return gap
}

func (d *demo) awaitWritten(p *gapProbe) {
	enough := p.count() + writesMin
	d.await("the probe to write", func() string {
		if n := p.count(); n < enough {
			return fmt.Sprintf("%d writes acknowledged of %d, last failure: %v", n, enough, p.lastFailure())
		}
		return ""
	})
}

// stopRedis stops Redis until many events are pending. This Redis stores nothing on disk, so afterwards the cache lacks
// every row that was not written since. The cluster detects that, and starts a reconciliation that restores these rows.
func (d *demo) stopRedis() {
	d.outage("redis", "Redis", d.servers.StopRedis, d.servers.StartRedis)
	var id uint64
	d.await("the cluster to begin a reconciliation", func() string {
		var all api.Reconciliations
		d.get("/v1/reconciliations?mapping="+mappingName, &all)
		for _, p := range all.Reconciliations {
			if p.Cause != "" {
				id = p.ID
				return ""
			}
		}
		return fmt.Sprintf("there are %d others", len(all.Reconciliations))
	})
	c := d.passed(id).Counts
	d.report.figure("rebuilt", c.Repaired)
	d.report.check("a reconciliation rebuilds the empty cache", c.Missing > 0 && c.Repaired >= c.Differences && c.Repaired <= c.Differences+c.InFlight,
		"%d rows: %d missing, %d in flight, %d repaired", c.Rows, c.Missing, c.InFlight, c.Repaired)
	d.awaitDrained(time.Now())
}

// outage stops a server under load. It starts the server again when enough time has passed and enough events are
// pending.
func (d *demo) outage(server, title string, stop, start func()) {
	d.direct.faults.Add(1)
	stop()
	stopped, backlog := time.Now(), 0
	d.await("events to wait", func() string {
		backlog = max(backlog, d.outbox().Pending)
		if backlog < backlogMin || time.Since(stopped) < outage {
			return fmt.Sprintf("%d events pending without %s", backlog, title)
		}
		return ""
	})
	start()
	returned := time.Now()
	d.awaitDrained(returned)
	d.direct.faults.Add(1)
	dead, took := d.outbox().Dead, time.Since(returned).Milliseconds()
	d.report.figure(server+"_backlog_max", backlog)
	d.report.figure(server+"_drained_ms", took)
	d.report.check("nothing lost without "+title, dead == 0, "%d events waited, all delivered %d ms after it was back, %d dead letters", backlog, took, dead)
}

func (d *demo) stopMySQL() {
	d.outage("mysql", "MySQL", d.servers.StopMySQL, d.servers.StartMySQL)
	d.awaitServed(warmUp / 4)
}
