package health

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/spot"
)

var (
	descState    = prometheus.NewDesc("quiesce_cache_state", "1 for the state that a cache is in, 0 for the others. Only on the leader.", []string{"mapping", "state"}, nil)
	descCurrent  = prometheus.NewDesc("quiesce_cache_current_age_seconds", "Older changes have reached Redis; absent if there is no such time. Only on the leader.", []string{"mapping"}, nil)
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

// Describe implements prometheus.Collector.
func (t *Task) Describe(out chan<- *prometheus.Desc) {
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
func (t *Task) Collect(out chan<- prometheus.Metric) {
	var leads bool
	if t.locked(func(view) { leads = t.caches != nil }); !leads {
		return
	}
	for _, c := range t.Status("") {
		in := map[string]float64{c.State: 1}
		for _, state := range []string{api.CacheInStep, api.CacheBehind, api.CacheRepairing, api.CacheDifferent, api.CacheUnknown} {
			out <- prometheus.MustNewConstMetric(descState, prometheus.GaugeValue, in[state], c.Name, state)
		}
		if c.CurrentAgeMs != nil {
			out <- prometheus.MustNewConstMetric(descCurrent, prometheus.GaugeValue, float64(*c.CurrentAgeMs)/1000, c.Name)
		}
		if c.SettledAgeMs != nil {
			out <- prometheus.MustNewConstMetric(descSettled, prometheus.GaugeValue, float64(*c.SettledAgeMs)/1000, c.Name)
		}
		if c.RowsFrom != "" {
			var rows Rows
			t.locked(func(v view) { m, _ := v.Mapping(c.Name); rows = t.Rows(m) })
			out <- prometheus.MustNewConstMetric(descRows, prometheus.CounterValue, float64(rows.FromBinlog), c.Name, api.RowsFromBinlog)
			out <- prometheus.MustNewConstMetric(descRows, prometheus.CounterValue, float64(rows.FromSelect), c.Name, api.RowsFromSelect)
		}
		if c.SpotChecks != nil {
			var counts spot.Counts
			t.locked(func(v view) { m, _ := v.Mapping(c.Name); counts = t.Spots.SpotChecks(m).Term })
			out <- prometheus.MustNewConstMetric(descSpotRows, prometheus.CounterValue, float64(counts.Rows), c.Name)
			out <- prometheus.MustNewConstMetric(descSpotDifferent, prometheus.CounterValue, float64(counts.Different), c.Name)
			out <- prometheus.MustNewConstMetric(descSpotPass, prometheus.GaugeValue, float64(c.SpotChecks.AllRowsEveryMs)/1000, c.Name)
		}
		if c.Compared != nil {
			out <- prometheus.MustNewConstMetric(descCompared, prometheus.GaugeValue, float64(c.Compared.AgeMs)/1000, c.Name)
		}
	}
}
