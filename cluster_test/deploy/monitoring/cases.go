package monitoring

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

var family = regexp.MustCompile(`(?m)^# HELP (quiesce_\w+) (.*)\n# TYPE \w+ (\w+)$`)

func (w *world) metricsAreListed(t harness.T) {
	listed := listedTypes(t)
	for _, n := range w.cluster.Nodes {
		answer, err := w.cluster.Send(t.Context(), n, harness.Request{Method: http.MethodGet, Path: "/metrics"})
		families := family.FindAllStringSubmatch(string(answer.Body), -1)
		if err != nil || len(families) == 0 {
			t.Fatalf("%s: want metrics, got %v: %s", n.ID, err, answer.Body)
		}
		w.Write(t, "metrics.txt", string(answer.Body))
		w.Must(t, "promtool check metrics <metrics.txt")
		for _, f := range families {
			if listed[f[1]] != f[3] {
				t.Errorf("%s is a %s, and %s says %q", f[1], f[3], reference, listed[f[1]])
			}
		}
	}
}

func (w *world) queriesHaveData(t harness.T) {
	grafana := strings.NewReplacer("$cluster", "production", "$__rate_interval", "1m")
	for _, query := range append(dashboardQueries(t), metricName.FindAllString(checks.Source(t, rules), -1)...) {
		if strings.HasPrefix(query, "quiesce_app_") || query == "quiesce_service_stale_values" { // no application runs here
			continue
		}
		harness.Eventually(t, patience, "data", func() error {
			w.exec(t, "UPDATE items SET n = n + 1") // quantiles need commits
			w.Must(t, "quiesce lock run job -- true")
			return w.query(t, grafana.Replace(query))
		})
	}
}

func (w *world) rulesAreSilent(t harness.T) {
	began := time.Now()
	harness.Eventually(t, patience, "silence", func() error {
		var answer struct {
			Data struct {
				Groups []struct {
					Rules []struct {
						Name, Health, State string
						LastEvaluation      time.Time
					}
				}
			}
		}
		if err := get(t.Context(), w.prometheus, "/api/v1/rules", &answer); err != nil || len(answer.Data.Groups) != 1 {
			return fmt.Errorf("%+v: %v", answer, err)
		}
		for _, r := range answer.Data.Groups[0].Rules {
			if r.Health != "ok" || r.State != "inactive" || r.LastEvaluation.Before(began) {
				return fmt.Errorf("%+v", r)
			}
		}
		return nil
	})
}

func (w *world) webhookArrives(t harness.T) {
	w.Must(t, "quiesce outbox pause --mapping items --reason test")
	paused := time.Now()
	w.exec(t, "UPDATE items SET n = n + 1")
	w.awaitAlert(t, "QuiesceLag", "mapping", "items")

	// A change of an earlier check may have been caught by the pause, so the start can lie a little before it.
	var alerts []struct{ StartsAt time.Time }
	err := get(t.Context(), w.alertmanager, "/api/v2/alerts?filter="+url.QueryEscape(`alertname="QuiesceLag"`), &alerts)
	if err != nil || len(alerts) != 1 || alerts[0].StartsAt.Before(paused.Add(-time.Minute)) || time.Since(alerts[0].StartsAt) < time.Second {
		t.Errorf("got %v, %v; want one alert that began with the change at %v, at least the hook's lag ago", alerts, err, paused)
	}

	w.Must(t, "quiesce outbox resume --mapping items")
	w.awaitAlert(t, "QuiesceLag", "mapping", "")
}

func (w *world) deadNodeIsReported(t harness.T) {
	dead := w.cluster.Leader()
	dead.Kill()
	w.awaitAlert(t, "QuiesceNodeDown", "instance", dead.HTTPAddr)
	if err := w.query(t, `ALERTS{alertname="QuiesceNextFailureIsAnOutage"}`); err != nil {
		t.Errorf("two nodes of three are left: %v", err)
	}
	if alerts, err := w.alerts(t); err != nil || len(alerts) != 1 {
		t.Errorf("one node has died, and Alertmanager has %v: %v", alerts, err)
	}
}
