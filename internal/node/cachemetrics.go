package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/cache/health"
)

var (
	descState    = prometheus.NewDesc("quiesce_cache_state", "1 for the state that a cache is in, 0 for the others. Only on the leader.", []string{"mapping", "state"}, nil)
	descCurrent  = prometheus.NewDesc("quiesce_cache_current_age_seconds", "Time since the cache was last current; it keeps growing during any failure. Only on the leader.", []string{"mapping"}, nil)
	descCompared = prometheus.NewDesc("quiesce_cache_compared_age_seconds", "Time since the last reconciliation of the whole table. Only on the leader.", []string{"mapping"}, nil)

	descSettled = prometheus.NewDesc("quiesce_cache_settled_age_seconds",
		"No reader can still store a row from before older changes; only for caches that applications fill. Only on the leader.",
		[]string{"mapping"}, nil)
	descRows = prometheus.NewDesc("quiesce_cache_rows_total",
		"Delivered rows, by where their values came from: binlog or select. Only on the leader.", []string{"mapping", "from"}, nil)
	descSpotRows = prometheus.NewDesc("quiesce_cache_spot_checked_rows_total",
		"Rows that spot checks have compared. Only on the leader.", []string{"mapping"}, nil)
	descSpotDifferent = prometheus.NewDesc("quiesce_cache_spot_check_differences_total",
		"Differences that spot checks have confirmed. Only on the leader.", []string{"mapping"}, nil)
	descSpotPass = prometheus.NewDesc("quiesce_cache_spot_check_pass_seconds",
		"Time within which spot checks find a single wrong key. Only on the leader.", []string{"mapping"}, nil)
)

// cacheCollector exports the state of each cache, on the leader only.
type cacheCollector struct{ task *health.Task }

// Describe implements prometheus.Collector.
func (x cacheCollector) Describe(out chan<- *prometheus.Desc) {
	out <- descState
	out <- descCurrent
	out <- descCompared
	out <- descSettled
	out <- descRows
	out <- descSpotRows
	out <- descSpotDifferent
	out <- descSpotPass
}

// Collect implements prometheus.Collector.
func (x cacheCollector) Collect(out chan<- prometheus.Metric) {
	for _, c := range x.task.Totals() {
		in := map[string]float64{c.State: 1}
		for _, state := range []string{api.CacheInStep, api.CacheBehind, api.CacheRepairing, api.CacheDifferent, api.CacheUnknown} {
			out <- prometheus.MustNewConstMetric(descState, prometheus.GaugeValue, in[state], c.Name, state)
		}

		if c.AgeMs != nil {
			out <- prometheus.MustNewConstMetric(descCurrent, prometheus.GaugeValue, float64(*c.AgeMs)/1000, c.Name)
		}
		if c.SettledAgeMs != nil {
			out <- prometheus.MustNewConstMetric(descSettled, prometheus.GaugeValue, float64(*c.SettledAgeMs)/1000, c.Name)
		}

		if c.RowsFrom != "" {
			out <- prometheus.MustNewConstMetric(descRows, prometheus.CounterValue, float64(c.Rows.FromBinlog), c.Name, api.RowsFromBinlog)
			out <- prometheus.MustNewConstMetric(descRows, prometheus.CounterValue, float64(c.Rows.FromSelect), c.Name, api.RowsFromSelect)
		}

		if c.SpotChecks != nil {
			out <- prometheus.MustNewConstMetric(descSpotRows, prometheus.CounterValue, float64(c.Spots.Rows), c.Name)
			out <- prometheus.MustNewConstMetric(descSpotDifferent, prometheus.CounterValue, float64(c.Spots.Different), c.Name)
			out <- prometheus.MustNewConstMetric(descSpotPass, prometheus.GaugeValue, float64(c.SpotChecks.AllRowsEveryMs)/1000, c.Name)
		}
		if c.Compared != nil {
			out <- prometheus.MustNewConstMetric(descCompared, prometheus.GaugeValue, float64(c.Compared.AgeMs)/1000, c.Name)
		}
	}
}

var descTargetFindings = prometheus.NewDesc("quiesce_target_findings",
	"1 while the leader finds that the settings of a Redis target do not suit its caches: see the log.", []string{"target", "finding"}, nil)

// targetCollector exports what the leader finds wrong with the settings of the targets.
type targetCollector struct{ task *catalog.TargetChecks }

// Describe implements prometheus.Collector.
func (x targetCollector) Describe(out chan<- *prometheus.Desc) { out <- descTargetFindings }

// Collect implements prometheus.Collector.
func (x targetCollector) Collect(out chan<- prometheus.Metric) {
	for target, findings := range x.task.Findings() {
		for _, finding := range findings {
			out <- prometheus.MustNewConstMetric(descTargetFindings, prometheus.GaugeValue, 1, target, finding)
		}
	}
}
