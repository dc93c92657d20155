package node

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/outbox"
	"github.com/quiescehq/quiesce/outbox/capture"
)

// openBinlogs opens the binlog accounts of the sources that have one. They connect when they are used.
func openBinlogs(servers *servers) (map[string]*binlog.Server, error) {
	all := map[string]*binlog.Server{}
	for name, c := range servers.joined {
		if c.Binlog.DSN == "" {
			continue
		}

		var server *binlog.Server
		account, err := c.MySQL(name, func(c config.SourceConfig) string { return c.Binlog.DSN })
		if err == nil {
			server, err = binlog.Open(account, servers.sources[name])
		}
		if err != nil {
			return nil, errors.Join(config.UsageError{Err: err}, closeBinlogs(all))
		}
		all[name] = server
	}
	return all, nil
}

func closeBinlogs(all map[string]*binlog.Server) (err error) {
	for _, server := range all {
		err = errors.Join(err, server.Close())
	}
	return err
}

// captures returns the state of each binary log that this node follows.
func (r *readers) captures() (all []api.Capture) {
	for _, s := range r.capture.Status() {
		if s.State == "" || s.State == capture.StateIdle {
			continue
		}
		all = append(all, api.Capture{Source: s.Source, State: s.State, Keys: s.Keys, Fault: s.Fault, Next: s.Mend,
			LagMs: uint64(s.Behind.Milliseconds()), LagBytes: s.BehindBytes})
	}
	return all
}

// rowsOf returns where the changed rows of a cache come from. It may be called within Log.View.
func (w *work) rowsOf(m fsm.Mapping, delivered outbox.MappingStats) health.Rows {
	rows := health.Rows{FromBinlog: delivered.FromBinlog, FromSelect: delivered.FromSelect}
	why, known := w.readers.capture.WhyRead(m)
	if target := w.servers.targets[m.Target]; target != nil && why == "" {
		why = target.WhyWithoutEpochs()
	}

	switch {
	case why != "":
		rows.From, rows.WhyRead = api.RowsFromSelect, why
	case known:
		rows.From = api.RowsFromBinlog
	}
	return rows
}

// unreadMs returns the age of the oldest change that may be unread in a binary log. A reader that keeps up is up to one
// look behind, which does not count.
func unreadMs(captures []api.Capture) (oldest uint64) {
	usual := 2 * uint64(capture.Default().HeadEvery.Milliseconds())
	for _, c := range captures {
		if c.LagMs > usual {
			oldest = max(oldest, c.LagMs)
		}
	}
	return oldest
}

var (
	descCaptureKeys = prometheus.NewDesc("quiesce_capture_keys_total",
		"Keys from the binary log that this node has delivered or made events of.", []string{"source"}, nil)
	descCaptureNeeds     = prometheus.NewDesc("quiesce_capture_needs_total", "Times that the binary log did not name the changed rows of a mapping, which then needed reconciliation.", []string{"source"}, nil)
	descCaptureRuns      = prometheus.NewDesc("quiesce_capture_running", "1 while the leader reads the binary log of a source with captured mappings.", []string{"source"}, nil)
	descCaptureLag       = prometheus.NewDesc("quiesce_capture_lag_seconds", "Age of the oldest change in the binary log that the leader may not have read.", []string{"source"}, nil)
	descCaptureLagBytes  = prometheus.NewDesc("quiesce_capture_lag_bytes", "Bytes of the binary log that the leader had not read at its last look.", []string{"source"}, nil)
	descCaptureRetention = prometheus.NewDesc("quiesce_capture_retention_seconds", "Age at which the source purges its binary log; 0 if it never does; absent if that is unknown.", []string{"source"}, nil)
)

// captureCollector exports the metrics of capture. Only the leader has gauges, and only while a mapping is captured.
type captureCollector struct{ task *capture.Task }

// Describe implements prometheus.Collector.
func (c captureCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descCaptureKeys, descCaptureNeeds, descCaptureRuns, descCaptureLag, descCaptureLagBytes, descCaptureRetention} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c captureCollector) Collect(out chan<- prometheus.Metric) {
	for _, s := range c.task.Status() {
		out <- prometheus.MustNewConstMetric(descCaptureKeys, prometheus.CounterValue, float64(s.Keys), s.Source)
		out <- prometheus.MustNewConstMetric(descCaptureNeeds, prometheus.CounterValue, float64(s.Needs), s.Source)
		if s.State == "" || s.State == capture.StateIdle {
			continue
		}

		runs := 0.0
		if s.State == capture.StateRunning {
			runs = 1
		}

		out <- prometheus.MustNewConstMetric(descCaptureRuns, prometheus.GaugeValue, runs, s.Source)
		out <- prometheus.MustNewConstMetric(descCaptureLag, prometheus.GaugeValue, s.Behind.Seconds(), s.Source)
		out <- prometheus.MustNewConstMetric(descCaptureLagBytes, prometheus.GaugeValue, float64(s.BehindBytes), s.Source)
		if s.Retention >= 0 {
			out <- prometheus.MustNewConstMetric(descCaptureRetention, prometheus.GaugeValue, s.Retention.Seconds(), s.Source)
		}
	}
}
