package httpapi

import (
	"context"
	"maps"
	"runtime"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/overload"
	"github.com/quiescehq/quiesce/internal/explain"
)

var (
	descBuild     = prometheus.NewDesc("quiesce_build_info", "1, with the versions of the node and of Go.", []string{"version", "goversion"}, nil)
	descHasLeader = prometheus.NewDesc("quiesce_has_leader", "1 while this node knows a leader.", nil, nil)
	descReady     = prometheus.NewDesc("quiesce_ready", "1 while /readyz answers 200.", nil, nil)
	descTolerance = prometheus.NewDesc("quiesce_failure_tolerance", "Voters that can still fail without stopping the cluster. Only on the leader.", nil, nil)
	descOverload  = prometheus.NewDesc("quiesce_overloaded", "1 while handshakes or requests wait for more than a second for processor time, and for 10 s afterwards.", nil, nil)
	descShed      = prometheus.NewDesc("quiesce_shed_total", "Handshakes and requests that were dropped because they had waited too long, or their client had gone.", []string{"work"}, nil)
	descUsed      = prometheus.NewDesc("quiesce_limit_used_ratio", "Used part of a limit of the state. One access token may use half.", []string{"limit"}, nil)
)

// rowLimits has the tables that refuse new rows when they are full.
var rowLimits = map[string]int{
	"sessions": fsm.SessionsMax, "locks": fsm.LocksMax, "tickets": fsm.TicketsMax, "services": fsm.ServicesMax, "instances": fsm.InstancesMax,
	"mappings": fsm.MappingsMax, "events": fsm.PendingMax, "prepared": fsm.PreparedMax, "dead": fsm.DeadMax,
}

// healthCollector exports whether the node and its cluster can work.
type healthCollector struct{ s *Server }

func (c healthCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descBuild, descHasLeader, descReady, descTolerance, descUsed, descOverload, descShed} {
		out <- d
	}
}

func (c healthCollector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	asNumber := map[bool]float64{true: 1}

	leader := c.s.rep.Leader()
	gauge(descBuild, 1, c.s.cfg.Version, runtime.Version())
	gauge(descHasLeader, asNumber[leader.ID != ""])
	gauge(descReady, asNumber[c.s.notReady.Load() == nil])

	monitor := c.s.cfg.Overload
	gauge(descOverload, asNumber[monitor.Overloaded()])
	for label, work := range map[string]overload.Work{"handshake": overload.Handshake, "request": overload.Request} {
		out <- prometheus.MustNewConstMetric(descShed, prometheus.CounterValue, float64(monitor.Count(work)), label)
	}

	if leader.Self { // Status asks the other nodes, and limits its own time
		gauge(descTolerance, float64(c.s.cfg.Status(context.Background()).FailureTolerance))
	}
	for limit, part := range c.used() {
		gauge(descUsed, part, limit)
	}
}

func (c healthCollector) used() map[string]float64 {
	parts := map[string]float64{}
	for _, l := range c.s.stateLimits() {
		parts[l.Name] = float64(l.Used) / float64(l.Max)
	}
	return parts
}

// stateLimits returns the use of each limit of the state, as this node has it.
func (s *Server) stateLimits() (all []explain.Limit) {
	s.view(func(v view) {
		all = append(all, explain.Limit{Name: explain.LimitBytes, Used: v.Size(), Max: fsm.StateBytesMax})
		for _, table := range slices.Sorted(maps.Keys(rowLimits)) {
			used := v.Rows(table)
			if table == "events" {
				used = v.Slots() // an event with a long key counts as several
			}
			all = append(all, explain.Limit{Name: table, Used: used, Max: rowLimits[table]})
		}
	})
	return all
}
