package httpapi

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/apiview"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// metrics has its own registry, so that one process can have two servers. Labels are routes, methods, status classes,
// tables and breakers. Each has a limited number of values, whatever clients send.
type metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	latency  *prometheus.HistogramVec

	deadlocks prometheus.Counter

	mu    sync.RWMutex
	known map[answered]series // of requests and latency, because finding them by their labels takes longer than counting
}

// answered has a limited number of values: a route has few methods, and all unknown routes are one.
type answered struct {
	method, route string
	class         int
}

type series struct {
	requests prometheus.Counter
	latency  prometheus.Observer
}

func newMetrics(s *Server) (*metrics, error) {
	m := &metrics{
		known:    map[answered]series{},
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "quiesce_http_requests_total", Help: "Requests answered."},
			[]string{"method", "route", "class"}),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "quiesce_http_request_seconds", Help: "Time to answer, parked requests included.",
			Buckets: prometheus.ExponentialBuckets(0.00025, 4, 9)}, []string{"route"}),
	}
	m.deadlocks = prometheus.NewCounter(prometheus.CounterOpts{Name: "quiesce_lock_deadlocks_total", Help: "Deadlocks that a request at this node has closed."})
	all := append([]prometheus.Collector{m.requests, m.latency, m.deadlocks, stateCollector{s}, healthCollector{s}, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})}, s.cfg.Collectors...)
	for _, c := range all {
		if err := m.registry.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})
}

func (m *metrics) observe(method, route string, status int, took time.Duration) {
	if route == "" {
		route = "none" // an unknown path
		method = "any" // any method
	}
	of := m.seriesOf(answered{method, route, status / 100})
	of.requests.Inc()
	of.latency.Observe(took.Seconds())
}

func (m *metrics) seriesOf(a answered) series {
	m.mu.RLock()
	of, ok := m.known[a]
	m.mu.RUnlock()
	if ok {
		return of
	}
	of = series{m.requests.WithLabelValues(a.method, a.route, strconv.Itoa(a.class)+"xx"), m.latency.WithLabelValues(a.route)}
	m.mu.Lock()
	m.known[a] = of
	m.mu.Unlock()
	return of
}

// Metrics that are read from the state at each scrape.
var (
	descTerm     = prometheus.NewDesc("quiesce_raft_term", "Term of the last leader whose start this node has applied.", nil, nil)
	descIndex    = prometheus.NewDesc("quiesce_state_index", "Revision of the state.", nil, nil)
	descToken    = prometheus.NewDesc("quiesce_state_token", "Last fencing token given.", nil, nil)
	descRows     = prometheus.NewDesc("quiesce_state_rows", "Rows of a table of the state.", []string{"table"}, nil)
	descLag      = prometheus.NewDesc("quiesce_outbox_lag_seconds", "Age of the oldest pending event.", nil, nil)
	descWindow   = prometheus.NewDesc("quiesce_idempotency_window_seconds", "Age of the oldest stored result of an idempotency key.", nil, nil)
	descLeader   = prometheus.NewDesc("quiesce_leader", "1 on the leader, else 0.", nil, nil)
	descInFlight = prometheus.NewDesc("quiesce_http_in_flight", "Requests being answered.", nil, nil)
	descConns    = prometheus.NewDesc("quiesce_http_connections", "Connections from clients.", []string{"state"}, nil)
	descConnsMax = prometheus.NewDesc("quiesce_http_connections_max", "Limit on connections from clients. Beyond it, the one that has been idle longest is closed.", nil, nil)
	descSize     = prometheus.NewDesc("quiesce_state_bytes", "Size of the state, about that of a snapshot.", nil, nil)
	descGrants   = prometheus.NewDesc("quiesce_drain_grants_total", "Drains granted, since the service was declared.", []string{"service"}, nil)
	descOver     = prometheus.NewDesc("quiesce_drains_over_budget_total", "Drains and pauses beyond the budget.", []string{"service"}, nil)
	descForced   = prometheus.NewDesc("quiesce_instances_forced_total", "Instances whose drain passed its deadline.", []string{"service"}, nil)
	descCrashed  = prometheus.NewDesc("quiesce_instances_crashed_total", "Instances that ended although nobody had asked them to stop.", []string{"service"}, nil)
	descLost     = prometheus.NewDesc("quiesce_instances_lost_total", "Instances whose lease expired before they had left.", []string{"service"}, nil)
	descOutage   = prometheus.NewDesc("quiesce_service_outage", "1 while a service has answered most requests with a server error, or not at all, for a minute.", []string{"service"}, nil)
	descStale    = prometheus.NewDesc("quiesce_service_stale_values", "Stale values that the sampling of a typed cache has found in ten minutes; absent below three.", []string{"service", "template"}, nil)
	descLoop     = prometheus.NewDesc("quiesce_service_crash_loop", "1 while the instances of a service die again and again.", []string{"service"}, nil)
	descPlaces   = prometheus.NewDesc("quiesce_service_instances", "Instances as the budget counts them.", []string{"service", "as"}, nil)
	descMissing  = prometheus.NewDesc("quiesce_service_instances_missing", "Expected instances that are not available. With min_available and without replicas, only those below that number.", []string{"service"}, nil)
	descEvents   = prometheus.NewDesc("quiesce_outbox_events", "Events by mapping and state.", []string{"mapping", "state"}, nil)
	descEventLag = prometheus.NewDesc("quiesce_outbox_mapping_lag_seconds", "Age of a mapping's oldest pending event.", []string{"mapping"}, nil)
	descNeed     = prometheus.NewDesc("quiesce_mapping_needs_reconciliation", "1 while the cache may have lost acknowledged writes.", []string{"mapping"}, nil)
	descOutcomes = prometheus.NewDesc("quiesce_outbox_deliveries_total", "Deliveries of this process, by outcome.", []string{"mapping", "outcome"}, nil)
	descBreaker  = prometheus.NewDesc("quiesce_breaker_open", "0 closed, 0.5 half open, 1 open.", []string{"name"}, nil)
)

// countedTables are the tables whose sizes are exported.
var countedTables = [...]string{"nodes", "sessions", "locks", "tickets", "stored", "services", "instances", "mappings", "events", "prepared", "dead", "reconciliations", "schedules", "rollouts", "cleanups"}

type stateCollector struct{ s *Server }

func (c stateCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range append([]*prometheus.Desc{descTerm, descIndex, descToken, descRows, descLag, descWindow, descLeader, descInFlight, descConns, descConnsMax, descSize, descBreaker, descEvents, descEventLag, descNeed, descOutcomes, descGrants, descOver, descForced, descCrashed, descLost, descLoop, descStale, descOutage, descPlaces, descMissing}, reconciliationDescs...) {
		out <- d
	}
}

func (c stateCollector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	var term, index, token, windowMs uint64
	var outbox api.OutboxStats
	rows, size := [len(countedTables)]int{}, 0
	c.s.view(func(v view) {
		term, index, token = v.Term(), v.Revision(), v.Token()
		size = v.Size()
		outbox, windowMs = c.s.statsOf(v), v.KeyWindow().OldestMs
		for i, table := range countedTables {
			rows[i] = v.Rows(table)
		}
	})
	gauge(descTerm, float64(term))
	gauge(descIndex, float64(index))
	gauge(descToken, float64(token))
	gauge(descLag, float64(outbox.LagMs)/1_000)
	gauge(descWindow, float64(windowMs)/1_000)
	for i, table := range countedTables {
		gauge(descRows, float64(rows[i]), table)
	}
	c.collectServices(out)
	collectMappings(out, outbox.Mappings)
	c.collectReconciliations(gauge)
	c.collectAgreement(out)
	leads := 0.0
	if c.s.rep.Leader().Self {
		leads = 1
	}
	gauge(descLeader, leads)
	gauge(descInFlight, float64(c.s.inFlight.Load()))
	open, idle := c.s.conns.count()
	gauge(descConns, float64(open-idle), "active")
	gauge(descConns, float64(idle), "idle")
	gauge(descConnsMax, float64(c.s.conns.limit))
	gauge(descSize, float64(size))
	for _, b := range c.s.cfg.Outbox.Breakers() {
		gauge(descBreaker, openness(b.State), b.Name)
	}
}

// collectMappings exports at most fsm.MappingsMax mappings.
func collectMappings(out chan<- prometheus.Metric, mappings []api.MappingOutbox) {
	for _, m := range mappings {
		add := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, kind, v, append([]string{m.Mapping}, labels...)...)
		}
		need := 0.0
		if m.NeedsReconciliation != nil {
			need = 1
		}
		add(descEvents, prometheus.GaugeValue, float64(m.Pending), "pending")
		add(descEvents, prometheus.GaugeValue, float64(m.Dead), "dead")
		add(descEventLag, prometheus.GaugeValue, float64(m.LagMs)/1_000)
		add(descNeed, prometheus.GaugeValue, need)
		add(descOutcomes, prometheus.CounterValue, float64(m.Delivered), "delivered")
		add(descOutcomes, prometheus.CounterValue, float64(m.Superseded), "superseded")
		add(descOutcomes, prometheus.CounterValue, float64(m.Failed), "failed")
	}
}

// collectServices exports at most fsm.ServicesMax services.
func (c stateCollector) collectServices(out chan<- prometheus.Metric) {
	var all []prometheus.Metric
	add := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		all = append(all, prometheus.MustNewConstMetric(d, kind, v, labels...))
	}
	c.s.view(func(v view) {
		v.Services("", func(x fsm.Service) bool {
			r, _ := v.Record(x.Name)
			o := v.Occupancy(x.Name)
			add(descGrants, prometheus.CounterValue, float64(r.Grants), x.Name)
			add(descOver, prometheus.CounterValue, float64(r.OverBudget), x.Name)
			add(descForced, prometheus.CounterValue, float64(r.Forced), x.Name)
			add(descCrashed, prometheus.CounterValue, float64(r.Crashes), x.Name)
			add(descLost, prometheus.CounterValue, float64(r.Lost), x.Name)
			looping := 0.0
			if _, isDying := v.CrashLoop(x.Name, v.now); isDying {
				looping = 1
			}
			add(descLoop, prometheus.GaugeValue, looping, x.Name)
			failing := 0.0
			if v.errors.Outage(x.Name, v.now) != nil {
				failing = 1
			}
			add(descOutage, prometheus.GaugeValue, failing, x.Name)
			for _, found := range v.stale.troubling(x.Name, time.Now()) {
				add(descStale, prometheus.GaugeValue, float64(found.Count), x.Name, found.Template)
			}
			add(descMissing, prometheus.GaugeValue, float64(missing(x, o)), x.Name)
			for as, n := range map[string]int{"expected": o.Expected, "available": o.Available, "unavailable": o.Unavailable, "queued": o.Queued} {
				add(descPlaces, prometheus.GaugeValue, float64(n), x.Name, as)
			}
			return true
		})
	})
	for _, m := range all {
		out <- m
	}
}

// missing does not count instances that an autoscaler has removed, although they stay expected.
func missing(s fsm.Service, o fsm.Occupancy) int {
	if s.MinAvailable > 0 && s.Replicas == 0 {
		return max(0, int(s.MinAvailable)-o.Available)
	}
	return o.Unavailable
}

func openness(state string) float64 {
	switch state {
	case "open":
		return 1
	case "half_open":
		return 0.5
	}
	return 0
}

var (
	descReconciliations = prometheus.NewDesc("quiesce_reconciliations", "Reconciliations that are not over, by state.", []string{"state"}, nil)
	descThrottled       = prometheus.NewDesc("quiesce_reconciliation_throttled", "1 while the reconciliation of a mapping waits because MySQL or Redis is busy. Only on the leader.", []string{"mapping"}, nil)
	descFound           = prometheus.NewDesc("quiesce_reconciliation_differences", "Confirmed differences of a mapping's last finished reconciliation.", []string{"mapping", "class"}, nil)
	descCleanAge        = prometheus.NewDesc("quiesce_reconciliation_clean_age_seconds", "Time since the end of a mapping's last reconciliation over all rows that found no difference; absent while there was none.", []string{"mapping"}, nil)
	descSyncLooked      = prometheus.NewDesc("quiesce_sync_agreement_looked_total", "Keys that were compared with their rows this long after their events. Only on the leader.", []string{"mapping", "within"}, nil)
	descSyncAgreed      = prometheus.NewDesc("quiesce_sync_agreement_agreed_total", "Compared keys whose value matched the row.", []string{"mapping", "within"}, nil)
	reconciliationDescs = []*prometheus.Desc{descReconciliations, descThrottled, descFound, descCleanAge, descSyncLooked, descSyncAgreed}
	unfinishedState     = []fsm.ReconciliationState{fsm.ReconciliationRunning, fsm.ReconciliationPaused, fsm.ReconciliationAwaitingApproval}
)

// reconciliationFigures has the numbers from the recorded reconciliations of one mapping.
type reconciliationFigures struct {
	last  fsm.Reconciliation // the last completed one
	clean fsm.Reconciliation // the last one that compared all rows and found no difference
}

// collectReconciliations exports at most fsm.ReconciliationsMax reconciliations and fsm.MappingsMax mappings.
func (c stateCollector) collectReconciliations(gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	states, figures := map[fsm.ReconciliationState]int{}, map[string]*reconciliationFigures{}
	var now uint64
	c.s.view(func(v view) {
		now = v.now
		v.Reconciliations(0, func(p fsm.Reconciliation) bool {
			states[p.State]++
			if p.State != fsm.ReconciliationDone {
				return true
			}
			f := figures[p.Mapping]
			if f == nil {
				f = &reconciliationFigures{}
				figures[p.Mapping] = f
			}
			f.last = p
			if cleanReconciliation(p) {
				f.clean = p
			}
			return true
		})
		for mapping := range figures {
			if _, known := v.Mapping(mapping); !known {
				delete(figures, mapping) // the mapping no longer exists
			}
		}
	})
	for _, state := range unfinishedState {
		gauge(descReconciliations, float64(states[state]), string(state))
	}
	for mapping, f := range figures {
		for class, n := range foundBy(f.last) {
			gauge(descFound, float64(n), mapping, class)
		}
		if f.clean.ID != 0 {
			gauge(descCleanAge, float64(minus(now, f.clean.FinishedAt))/1_000, mapping)
		}
	}
}

// cleanReconciliation reports whether a reconciliation compared all rows and found no difference. One that repaired
// differences does not count.
func cleanReconciliation(p fsm.Reconciliation) bool {
	return p.From == "" && p.To == "" && !apiview.IsSample(p.ReconciliationOptions) && p.Counts.Differences() == 0 && p.AllOrphans() == 0
}

// foundBy returns the differences of a reconciliation by class. It includes classes without any, so that graphs return
// to zero.
func foundBy(p fsm.Reconciliation) map[string]uint64 {
	c := p.Counts
	return map[string]uint64{api.VerdictStale: c.Stale, api.VerdictMissing: c.Missing, api.VerdictWrongType: c.WrongType, api.VerdictNoTTL: c.NoTTL, api.ClassOrphan: p.AllOrphans()}
}

// collectAgreement exports the counts in the leader's memory. Other nodes have none.
func (c stateCollector) collectAgreement(out chan<- prometheus.Metric) {
	for _, p := range c.s.cfg.Reconciliations.Progress() {
		throttled := 0.0
		if p.Throttled != "" {
			throttled = 1
		}
		out <- prometheus.MustNewConstMetric(descThrottled, prometheus.GaugeValue, throttled, p.Mapping)
	}
	for _, a := range c.s.cfg.Reconciliations.Agreement() {
		within := text.Duration(a.Within)
		out <- prometheus.MustNewConstMetric(descSyncLooked, prometheus.CounterValue, float64(a.Looked), a.Mapping, within)
		out <- prometheus.MustNewConstMetric(descSyncAgreed, prometheus.CounterValue, float64(a.Agreed), a.Mapping, within)
	}
}
