package evidence

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
)

var (
	descState    = prometheus.NewDesc("quiesce_cache_state", "1 for the state that a cache is in, 0 for the others. Only on the leader.", []string{"mapping", "state"}, nil)
	descCurrent  = prometheus.NewDesc("quiesce_cache_current_age_seconds", "Older changes have reached Redis; absent if there is no such time. Only on the leader.", []string{"mapping"}, nil)
	descCompared = prometheus.NewDesc("quiesce_cache_compared_age_seconds", "Time since the last reconciliation of the whole table. Only on the leader.", []string{"mapping"}, nil)
)

// Describe implements prometheus.Collector.
func (t *Task) Describe(out chan<- *prometheus.Desc) {
	out <- descState
	out <- descCurrent
	out <- descCompared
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
		if c.Compared != nil {
			out <- prometheus.MustNewConstMetric(descCompared, prometheus.GaugeValue, float64(c.Compared.AgeMs)/1000, c.Name)
		}
	}
}
