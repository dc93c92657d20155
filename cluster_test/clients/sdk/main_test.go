package sdk_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

// patient is the time limit for what takes milliseconds on an idle machine, and may take much longer on a busy one.
const patient = time.Minute

// TestMain runs the tests, or the application that a test started as a child process.
func TestMain(m *testing.M) {
	if role := os.Getenv(envRole); role != "" {
		os.Exit(playChild(role))
	}
	harness.LetChildrenReceiveSignals()
	pool.Use()
	goleak.VerifyTestMain(m)
}

// newClient returns a client of a cluster that listens on loopback.
func newClient(t *testing.T, addrs ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addrs: addrs, Logger: harness.Logger(t), RequestTimeout: 2 * time.Second, RetryFor: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// within returns a context that ends after d, for calls that must not hang.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// figure returns one of the instance's metrics, such as requests_in_flight.
func figure(t *testing.T, app *client.App, name string) uint64 {
	t.Helper()
	w := httptest.NewRecorder()
	app.Metrics().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(w.Body.String()) {
		if value, found := strings.CutPrefix(line, "quiesce_app_"+name+" "); found {
			n, err := strconv.ParseUint(strings.TrimSpace(value), 10, 64)
			must(t, err)
			return n
		}
	}
	t.Fatalf("no metric %s in\n%s", name, w.Body)
	return 0
}

// counter returns the value of a counter that was added with [client.App.Counter].
func counter(t *testing.T, app *client.App, name string) uint64 {
	t.Helper()
	return figure(t, app, fmt.Sprintf("counter{name=%q}", name))
}

func serving(app *client.App) bool {
	is, _ := app.Serving()
	return is
}

// rejects reports whether new requests are refused.
func rejects(app *client.App) bool {
	return probe(app.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))) == http.StatusServiceUnavailable
}

// beside starts a second instance of the service, and returns it once both are ready.
func beside(t *testing.T, cluster *quiescetest.Cluster) *client.App {
	t.Helper()
	app := join(t, cluster, client.Name("other"))
	run(app)
	harness.Until(t, "both ready", func() bool {
		all := cluster.Instances()
		return len(all) == 2 && all[0].State == api.StateReady && all[1].State == api.StateReady
	})
	return app
}
