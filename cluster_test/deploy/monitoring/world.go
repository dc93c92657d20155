package monitoring

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const patience = 3 * time.Minute // an alert needs a scrape, its "for" and an evaluation

// world is a cluster with a cache and a service, and the programs that watch it.
type world struct {
	harness.Shell
	cluster      *harness.Cluster
	servers      *services.Instance
	db           *sql.DB
	prometheus   string
	alertmanager string
}

func newWorld(t harness.T) *world {
	w := &world{Shell: harness.Shell{Dir: t.TempDir()}, servers: services.Own(t), prometheus: harness.FreeAddr(t), alertmanager: harness.FreeAddr(t)}
	w.Must(t, `mkdir bin; ln -s "$1" bin/quiesce; ln -s "$2" bin/quiesce-node; cp "$3"/deploy/monitoring/* .`,
		harness.Build(t, "", "cmd/quiesce"), harness.Build(t, "", "cmd/quiesce-node"), harness.Root(t))
	w.startAlertmanager(t)
	w.startCluster(t)
	w.startPrometheus(t)
	return w
}

func (w *world) startAlertmanager(t harness.T) {
	w.Write(t, "alertmanager.yaml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
	// Without the empty address it would listen for other Alertmanagers on all interfaces.
	w.Start(t, `exec prometheus-alertmanager --config.file alertmanager.yaml --storage.path alertmanager --cluster.listen-address= --web.listen-address "$1"`, w.alertmanager)
	harness.Eventually(t, harness.ReadyWithin, "Alertmanager", func() error { _, err := w.alerts(t); return err })
}

func (w *world) startCluster(t harness.T) {
	w.cluster = harness.New(t, harness.Options{Binary: w.Dir + "/bin/quiesce-node", MySQL: w.servers.MySQLDSN, Outbox: w.servers.MySQLDSN, Redis: w.servers.RedisAddr,
		Settings: map[string]string{"webhooks": fmt.Sprintf(`[{url: "http://%s/api/v2/alerts", format: alertmanager, kinds: [lag], lag: 1s}]`, w.alertmanager)}})
	for _, n := range w.cluster.Nodes {
		n.Settings["backup"] = fmt.Sprintf("{dir: %q, every: 1h, keep: 2}", t.TempDir())
		n.Start()
	}
	w.cluster.AwaitReady()
	w.Shell = w.With(append(w.cluster.Env(), harness.Path(w.Dir+"/bin"))...)
	var err error
	if w.db, err = sql.Open("mysql", w.servers.MySQLDSN); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.db.Close() })
	w.exec(t, "CREATE TABLE items (id INT PRIMARY KEY, n INT)")
	w.exec(t, "INSERT INTO items VALUES (1, 0)")
	w.Must(t, `quiesce cache add items --mysql "$1"; quiesce service set web --replicas 1`, w.servers.MySQLDSN)
	w.Start(t, "exec quiesce run --service web --name w1 -- sleep 3600")
}

func (w *world) startPrometheus(t harness.T) {
	addrs := w.cluster.Addrs()
	local := strings.NewReplacer("10.0.0.1:7400", addrs[0], "10.0.0.2:7400", addrs[1], "10.0.0.3:7400", addrs[2],
		"10.0.0.", "127.0.0.", "127.0.0.1:9093", w.alertmanager, "/etc/quiesce/", "./")
	w.Write(t, "cluster.key", w.cluster.Key())
	w.Write(t, "prometheus.yaml", local.Replace(checks.Source(t, "deploy/monitoring/prometheus.yaml")))
	w.Must(t, local.Replace(checks.Printed(t, page, "quiesce.token")))
	w.Start(t, `exec prometheus --config.file prometheus.yaml --storage.tsdb.path prometheus --web.listen-address "$1"`, w.prometheus)
}

func (w *world) exec(t harness.T, statement string) {
	services.Exec(t, w.db, statement)
}

// query returns an error unless Prometheus has a number for an expression.
func (w *world) query(t harness.T, expression string) error {
	var answer struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	if err := get(t.Context(), w.prometheus, "/api/v1/query?query="+url.QueryEscape(expression), &answer); err != nil {
		return err
	}
	for _, series := range answer.Data.Result {
		if series.Value[1] != "NaN" {
			return nil
		}
	}
	return errors.New("no data for " + expression)
}

// alerts returns the labels of the alerts that are active in Alertmanager, by their names.
func (w *world) alerts(t harness.T) (map[string]map[string]string, error) {
	var alerts []struct{ Labels map[string]string }
	err := get(t.Context(), w.alertmanager, "/api/v2/alerts", &alerts)
	labels := map[string]map[string]string{}
	for _, a := range alerts {
		labels[a.Labels["alertname"]] = a.Labels
	}
	return labels, err
}

// awaitAlert waits until the alert is active in Alertmanager with a label's value. An empty value waits for its end.
func (w *world) awaitAlert(t harness.T, name, label, value string) {
	harness.Eventually(t, patience, fmt.Sprintf("%s with %s=%q", name, label, value), func() error {
		alerts, err := w.alerts(t)
		if err == nil && alerts[name][label] != value {
			err = fmt.Errorf("the alerts in Alertmanager are %v", alerts)
		}
		return err
	})
}

func get(ctx context.Context, addr, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, harness.ReadyWithin)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("%s: %s: %s", path, answer.Status, body))
	}
	return json.Unmarshal(body, into)
}
