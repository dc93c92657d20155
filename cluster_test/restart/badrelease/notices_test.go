package badrelease

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// webhook receives the notices of one node.
type webhook struct {
	t       *testing.T
	notices chan string
	node    harness.Options
}

func newWebhook(t *testing.T) *webhook {
	h := &webhook{t: t, notices: make(chan string, 100)}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		h.notices <- string(body)
	}))
	t.Cleanup(server.Close)
	h.node = harness.Options{Nodes: 1, Settings: map[string]string{"webhooks": `[{url: "` + server.URL + `"}]`}}
	return h
}

// want checks the next notice.
func (h *webhook) want(kind, state string, parts ...string) {
	h.t.Helper()
	select {
	case got := <-h.notices:
		for _, part := range append(parts, `"kind":"`+kind+`","state":"`+state, `"service":"web"`) {
			if !strings.Contains(got, part) {
				h.t.Fatalf("the webhook has got %s, want %s in it", got, part)
			}
		}
	case <-time.After(3 * time.Minute):
		h.t.Fatal("the webhook has got nothing")
	}
}

func TestOutage_ReachesWhyTheWebhookAndTheMetricUntilItEnds(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	hook := newWebhook(t)
	w := newWorld(t, hook.node, 2, good)
	w.serve(4)
	w.breakDependency()
	began := time.Now()
	hook.want("service_outage", "firing")
	if took := time.Since(began); took < time.Minute {
		t.Errorf("the notice has come after %s, want a minute", took)
	}

	w.shell.Run(t, "quiesce why --check").Want(t, 65, "web has answered most requests with a server error")
	metrics, err := w.cluster.Send(t.Context(), w.cluster.Nodes[0], harness.Request{Method: http.MethodGet, Path: "/metrics"})
	if err != nil || !strings.Contains(string(metrics.Body), `quiesce_service_outage{service="web"} 1`) {
		t.Errorf("the metrics lack the outage: %v", err)
	}

	w.repairDependency()
	hook.want("service_outage", "resolved")
	w.shell.Run(t, "quiesce why web").Want(t, 0)
	if s := w.service(); s.Outage != nil {
		t.Errorf("the service still has the outage %+v", s.Outage)
	}
}

func TestOutage_IsRaisedByAHangButNotByImpatientCallers(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	calm := newWorld(t, oneNode, 1, good)
	calm.crowd("/", 1, time.Minute)
	calm.crowd("/poll", 10, 2*time.Second)
	calm.crowd("/slow", 10, 2*time.Second)

	// The first request locks the mutex, and is answered.
	hook := newWebhook(t)
	newWorld(t, hook.node, 1, "FAULT=deadlock").crowd("/", 5, 2*time.Second)
	hook.want("service_outage", "firing")
	if got := calm.service().Outage; got != nil {
		t.Errorf("impatient callers have raised the outage %+v", got)
	}
}

func TestFailure_IsShownAsADoubtFirstAndNamesItsWaysOut(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	hook := newWebhook(t)
	w := newWorld(t, hook.node, 3, "QUIESCE_RELEASE=v1")
	w.serve(10)
	w.crowd("/checkout", 2, time.Minute)
	const bad, doubt = "QUIESCE_RELEASE=v2 FAULT=500 ON=/checkout", "No further instance stops while a new one looks worse: web/w0 failed"

	r := w.roll(bad, "--release", "v2")
	r.process.AwaitOutput(t, doubt)
	w.shell.Run(t, "quiesce why web").Want(t, 0, doubt)
	rollback := "quiesce rollout new --service web --release v1 --watch"
	r.want(exitFailed, 1, "on GET /checkout.*(?s:.*)--ignore-errors.*"+rollback)
	hook.want("rollout_failed", "firing", "GET /checkout", "--ignore-errors", rollback)
	w.shell.Run(t, "quiesce why web").Want(t, 0, "has failed", rollback)

	for range 2 {
		w.roll(bad, "--release", "v2").want(exitFailed, 1, "on GET /checkout")
		hook.want("rollout_failed", "resolved")
		hook.want("rollout_failed", "firing")
	}
	if got := w.service().Releases; got["v1"] != 2 {
		t.Errorf("after two retries, the releases are %v, want two instances with v1", got)
	}

	w.install("QUIESCE_RELEASE=v1")
	w.shell.Start(t, rollback).Result(t, rolloutWithin).Want(t, 0)
	hook.want("rollout_failed", "resolved")
}
