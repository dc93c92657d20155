package monitoring

import (
	"os"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestMain(m *testing.M) { os.Exit(checks.Main(m)) }

func TestLong_ShippedAlertsAndQueriesWork(t *testing.T) {
	r := checks.Begin(t)
	w := newWorld(r)
	r.Figures["alerts"], r.Figures["queries"] = strings.Count(checks.Source(r, rules), "- alert:"), len(dashboardQueries(r))
	r.Check("promtool accepts the job, and the rules pass their tests", func(t harness.T) {
		w.Must(t, "promtool check config prometheus.yaml; promtool test rules alerts_test.yaml")
	})
	r.Check("the nodes' metrics pass promtool, and are in the reference", w.metricsAreListed)
	r.Check("Prometheus scrapes all nodes with key and token", func(t harness.T) {
		harness.Eventually(t, patience, "three targets", func() error { return w.query(t, `sum(up{job="quiesce"}) == 3`) })
	})
	r.Check("each query of the dashboard and each metric of the alerts has data", w.queriesHaveData)
	r.Check("all rules are evaluated, and silent on a healthy cluster", w.rulesAreSilent)
	r.Check("a node's webhook begins an alert in Alertmanager at its true start, and ends it", w.webhookArrives)
	r.Check("the alert for a dead node arrives in Alertmanager", w.deadNodeIsReported)
}
