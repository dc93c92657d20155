package sdk_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func scrape(t *testing.T, app *client.App) string {
	t.Helper()
	w := httptest.NewRecorder()
	app.Metrics().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	text := w.Body.String()
	problems, err := promlint.New(strings.NewReader(text)).Lint()
	if err != nil || len(problems) > 0 {
		t.Errorf("Prometheus would not read it, or does not like it: %v, %v\n%s", err, problems, text)
	}
	return text
}

func TestMetrics_SayWhatTheInstanceDoes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster, client.Name(`one "\ü`), client.Grace(client.GraceDefault))
		app.Counter(`dirty"\keys`, func() uint64 { return 7 })
		code := run(app)
		harness.Until(t, "ready", func() bool { return probe(app.Readiness()) == http.StatusOK })
		lock, err := app.Lock(t.Context(), "held")
		must(t, err)
		_, leave, err := app.AdmitCall(t.Context(), "call", false)
		must(t, err)
		must(t, cluster.ReadOnly("orders", true))
		harness.Until(t, "read-only", app.ReadOnly)
		if _, _, err := app.AdmitCall(t.Context(), "call", false); err == nil {
			t.Error("a write while the service is read-only")
		}
		says := func(lines ...string) {
			t.Helper()
			text := scrape(t, app)
			for _, line := range lines {
				if !strings.Contains(text, "\n"+line+"\n") {
					t.Errorf("no line %s in\n%s", line, text)
				}
			}
		}
		says(`quiesce_app_info{service="orders",name="one \"\\ü"} 1`, `quiesce_app_serving 1`, `quiesce_app_registered 1`, `quiesce_app_paused 0`, `quiesce_app_read_only 1`,
			`quiesce_app_requests_in_flight 1`, `quiesce_app_requests_refused_total{reason="read_only"} 1`, `quiesce_app_locks_held 1`,
			`quiesce_app_counter{name="dirty\"\\keys"} 7`, `quiesce_app_phase{phase="reject"} 0`, `quiesce_app_drains_total 0`)
		must(t, lock.Unlock(t.Context()))

		must(t, app.Drain(t.Context(), ""))
		harness.Until(t, "phase reject", func() bool { return figure(t, app, `phase{phase="reject"}`) == 1 })
		if _, _, err := app.AdmitCall(t.Context(), "late", true); err == nil {
			t.Error("a call in phase reject")
		}
		says(`quiesce_app_serving 0`, `quiesce_app_phase{phase="reject"} 1`, `quiesce_app_drains_total 1`, `quiesce_app_requests_refused_total{reason="draining"} 1`)
		leave()
		exitCode(t, code)
	})
}

func TestMetrics_OneBadMetricSpoilsNoOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app := join(t, start(t))
		one := func() uint64 { return 1 }
		app.Total("files", "Files below C:\\data.\nOne for each order.", one)
		app.Total("kinds", "Orders.", one, "order-kind", "a")
		app.Total("twice", "Orders.", one, "kind", "a", "kind", "b")
		app.Total("reserved", "Orders.", one, "__name__", "a")
		app.Total("orders", "Orders.", one, "order_kind", "a")

		text := scrape(t, app)
		for name, want := range map[string]bool{"files": true, "orders": true, "kinds": false, "twice": false, "reserved": false} {
			if got := strings.Contains(text, "\nquiesce_app_"+name+"_total"); got != want {
				t.Errorf("the page has the metric %s: %t, want %t", name, got, want)
			}
		}
	})
}

func TestMetrics_InstanceIsNotRegisteredWhileTheClusterIsAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		harness.Until(t, "registered", func() bool { return figure(t, app, "registered") == 1 })
		cluster.LoseLeader()
		harness.Until(t, "not registered", func() bool { return figure(t, app, "registered") == 0 })
		cluster.ElectLeader()
		harness.Until(t, "registered again", func() bool { return figure(t, app, "registered") == 1 })
	})
}
