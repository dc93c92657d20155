package client

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Metrics returns a handler with the instance's metrics in the text format of Prometheus. Under the path /metrics it is
// served until the end of a drain:
//
//	mux.Handle("GET /metrics", app.Metrics())
//
// Figures of [App.Counter], of classes and of databases are quiesce_app_counter, by name.
func (a *App) Metrics() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		leaveUncounted(r.Context())
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(a.metrics()) // the client may have left; there is nobody to inform
	})
}

func (a *App) metrics() []byte {
	m := &metrics{}
	counters := a.readCounters()
	take := func(name string) uint64 {
		defer delete(counters, name)
		return counters[name]
	}
	m.family("info", "gauge", "The instance, as a label of its own: the others need not repeat it.")
	m.sample(1, "service", a.member.service, "name", a.options.name) // Prometheus sets the label instance itself
	m.single("registered", "gauge", "1 while the cluster knows the instance and renews its lease.", asNumber(a.member.renewed()))
	m.single("serving", "gauge", "1 while new traffic is welcome, as the readiness probe says.", asNumber(a.serving()))
	m.single("paused", "gauge", "1 while the instance is out of service for a while.", asNumber(a.Paused()))
	m.single("read_only", "gauge", "1 while requests that write are refused.", asNumber(a.ReadOnly()))
	m.family("phase", "gauge", "1 for the phase of the drain under way.")
	now := a.member.phase()
	m.sample(asNumber(now == PhaseAnnounce), "phase", string(PhaseAnnounce))
	for _, p := range api.PhaseDefaults {
		m.sample(asNumber(now == Phase(p.Phase)), "phase", p.Phase)
	}
	m.single("drains_total", "counter", "Drains that have begun, those that were undone included.", a.gate.drains.Load())
	m.single("requests_in_flight", "gauge", "Requests and calls under way.", take("in_flight"))
	answered := a.gate.answers.totals()
	m.single("requests_answered_total", "counter", "Requests and calls that were answered, without refusals and those whose caller had gone.", answered.Requests)
	m.single("requests_failed_total", "counter", "Answered requests and calls that got a server error.", answered.Errors)
	m.family("requests_refused_total", "counter", "Requests and calls that were refused, by reason.")
	m.sample(a.gate.late.Load(), "reason", string(api.CodeDraining))
	m.sample(a.gate.writes.Load(), "reason", string(refusedReadOnly.code))
	m.single("requests_cancelled_total", "counter", "Requests and calls that a drain has cut.", take("cancelled"))
	m.single("background_running", "gauge", "Pieces of background work.", take("background"))
	m.single("locks_held", "gauge", "Locks that the instance holds.", take("locks_held"))
	m.family("barriers_total", "counter", "Answers that were to wait for Redis, by result: current, behind, or skipped without a cache or a cluster.")
	m.sample(a.barriers.current.Load(), "result", "current")
	m.sample(a.barriers.behind.Load(), "result", "behind")
	m.sample(a.barriers.skipped.Load(), "result", "skipped")
	m.family("barrier_wait_seconds_total", "counter", "Time that those answers have waited.")
	fmt.Fprintf(&m.text, "%s %g\n", m.name, time.Duration(a.barriers.waited.Load()).Seconds())
	a.gate.classes.addMetrics(m)
	a.addTotals(m)
	if len(counters) > 0 {
		m.family("counter", "gauge", "Figures that are reported to the cluster, by name.")
	}
	for _, name := range slices.Sorted(maps.Keys(counters)) {
		m.sample(counters[name], "name", name)
	}
	return m.text.Bytes()
}

// total is a metric that another package has added.
type total struct {
	name, help string
	labels     []string
	reads      []func() uint64 // of a counter
	gauges     []func() float64
}

// Total adds the counter quiesce_app_NAME_total to [App.Metrics]. Unlike a [App.Counter], it is not reported to the
// cluster. labels are pairs of a name and a value. Totals with the same name and labels are added up. read must not block.
func (a *App) Total(name, help string, read func() uint64, labels ...string) {
	a.extendMetric(name, "_total", help, labels, func(t *total) { t.reads = append(t.reads, read) })
}

// Gauge is like [App.Total] for the gauge quiesce_app_NAME. Of gauges with the same name and labels, the highest one is shown.
func (a *App) Gauge(name, help string, read func() float64, labels ...string) {
	a.extendMetric(name, "", help, labels, func(t *total) { t.gauges = append(t.gauges, read) })
}

// extendMetric calls extend with a metric, which it adds if necessary.
func (a *App) extendMetric(name, suffix, help string, labels []string, extend func(*total)) {
	if !metricName.MatchString(name) || !areValidLabels(labels) {
		a.log.Error("a metric is left out: its name or that of a label is not valid, or a label is repeated or has no value",
			"metric", name, "labels", labels)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.totals {
		if t.name == name+suffix && slices.Equal(t.labels, labels) {
			extend(t)
			return
		}
	}
	added := &total{name: name + suffix, help: help, labels: labels}
	extend(added)
	a.totals = append(a.totals, added)
	slices.SortStableFunc(a.totals, func(t, u *total) int { return strings.Compare(t.name, u.name) })
}

// read returns the type and the value of the metric, as Prometheus spells them.
func (t *total) read() (kind, value string) {
	if len(t.gauges) > 0 {
		highest := math.Inf(-1)
		for _, read := range t.gauges {
			highest = max(highest, read())
		}
		return "gauge", fmt.Sprint(highest)
	}
	var sum uint64
	for _, read := range t.reads {
		sum += read()
	}
	return "counter", fmt.Sprint(sum)
}

var (
	metricName = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)
	labelName  = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]*$`)
)

// areValidLabels reports whether Prometheus accepts some pairs of a name and a value. One bad label makes it refuse the whole page.
func areValidLabels(labels []string) bool {
	seen := map[string]bool{}
	for pair := range slices.Chunk(labels, 2) {
		name := pair[0]
		if len(pair) < 2 || seen[name] || !labelName.MatchString(name) || strings.HasPrefix(name, "__") {
			return false
		}
		seen[name] = true
	}
	return true
}

func (a *App) addTotals(m *metrics) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, t := range a.totals {
		kind, value := t.read()
		if i == 0 || a.totals[i-1].name != t.name {
			m.family(t.name, kind, t.help)
		}
		m.sampleText(value, t.labels)
	}
}

// addMetrics adds the state of each circuit breaker that has a method State, as those of package breaker do.
func (s *classes) addMetrics(m *metrics) {
	s.mu.Lock()
	defer s.mu.Unlock()
	begin := sync.OnceFunc(func() { m.family("circuit_open", "gauge", "1 while the circuit breaker of a class refuses all work.") })
	for _, name := range slices.Sorted(maps.Keys(s.byName)) {
		if b, ok := s.byName[name].breaker.(interface{ State() string }); ok {
			begin()
			m.sample(asNumber(b.State() == "open"), "class", name)
		}
	}
}

func asNumber(is bool) uint64 {
	if is {
		return 1
	}
	return 0
}

// phase returns the phase of the running drain, or "".
func (m *member) phase() Phase {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.drain == nil {
		return ""
	}
	p, _ := m.drain.phase.Load().(Phase)
	return p
}

// metrics builds a text in Prometheus' format, version 0.0.4.
type metrics struct {
	text bytes.Buffer
	name string
}

// family begins a metric. The samples that follow belong to it.
func (m *metrics) family(name, kind, help string) {
	m.name = "quiesce_app_" + name
	fmt.Fprintf(&m.text, "# HELP %s %s\n# TYPE %s %s\n", m.name, helpEscapes.Replace(strings.ToValidUTF8(help, "?")), m.name, kind)
}

var (
	helpEscapes  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	labelEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

// sample writes a value with its labels, which are pairs of name and value.
func (m *metrics) sample(value uint64, labels ...string) { m.sampleText(fmt.Sprint(value), labels) }

func (m *metrics) sampleText(value string, labels []string) {
	pairs := make([]string, 0, len(labels)/2)
	for pair := range slices.Chunk(labels, 2) {
		pairs = append(pairs, fmt.Sprintf(`%s="%s"`, pair[0], labelEscapes.Replace(strings.ToValidUTF8(pair[1], "?"))))
	}
	if len(pairs) == 0 {
		fmt.Fprintf(&m.text, "%s %s\n", m.name, value)
		return
	}
	fmt.Fprintf(&m.text, "%s{%s} %s\n", m.name, strings.Join(pairs, ","), value)
}

func (m *metrics) single(name, kind, help string, value uint64) {
	m.family(name, kind, help)
	m.sample(value)
}
