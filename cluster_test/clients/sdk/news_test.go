package sdk_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

// keepalives returns the keepalives that an instance has sent.
func keepalives(t *testing.T, cluster *quiescetest.Cluster, id string) []api.KeepaliveInstance {
	t.Helper()
	var all []api.KeepaliveInstance
	for _, r := range cluster.Requests("/v1/instances/" + id + "/keepalive") {
		var body api.KeepaliveInstance
		must(t, json.Unmarshal(r.Body, &body))
		all = append(all, body)
	}
	return all
}

// parked waits until a keepalive waits for news at the cluster, and has the index of the last change.
func parked(t *testing.T, cluster *quiescetest.Cluster, id string) {
	t.Helper()
	harness.Until(t, "a keepalive is parked", func() bool {
		all := keepalives(t, cluster, id)
		if len(all) == 0 {
			return false
		}
		last := all[len(all)-1]
		var service api.Service
		must(t, cluster.Call(http.MethodGet, "/v1/services/orders", nil, &service))
		return last.WaitMs > 0 && last.After == max(cluster.Status(id).Index, service.Index)
	})
}

func TestNews_ReachesTheInstanceWithoutWaitingForAKeepalive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.LeaseTTL(time.Minute)) // keepalives are at least 12 s apart
		for _, step := range []struct {
			what  string
			do    func() error
			heard func() bool
		}{
			{"read-only", func() error { return cluster.ReadOnly("orders", true) }, app.ReadOnly},
			{"pause", func() error { return cluster.Pause(id) }, func() bool { return app.Paused() && probe(app.Readiness()) == 503 }},
			{"resume", func() error { return cluster.Unpause(id) }, func() bool { return !app.Paused() && probe(app.Readiness()) == 200 }},
			{"writes again", func() error { return cluster.ReadOnly("orders", false) }, func() bool { return !app.ReadOnly() }},
			{"grant", func() error { return cluster.Drain(id) }, func() bool { return probe(app.Readiness()) == 503 }},
		} {
			parked(t, cluster, id)
			began := time.Now()
			must(t, step.do())
			harness.Until(t, step.what, step.heard)
			if took := time.Since(began); took > time.Second { // much earlier than the next keepalive
				t.Errorf("%s took %v", step.what, took)
			}
		}
	})
}

func TestNews_PausedInstanceServesWhatComesAndWritesAreRefusedWhileReadOnly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, _, _ := readyApp(t)
		handler := app.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
		must(t, app.Pause(t.Context(), "maintenance"))
		if !app.Paused() || probe(app.Readiness()) != http.StatusServiceUnavailable || probe(handler) != http.StatusTeapot {
			t.Error("a paused instance is not ready and serves")
		}
		must(t, app.Resume(t.Context(), "done"))
		if app.Paused() || probe(app.Readiness()) != http.StatusOK {
			t.Error("not ready after Resume")
		}
		must(t, cluster.ReadOnly("orders", true))
		harness.Until(t, "read-only", app.ReadOnly)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", nil))
		if w.Code != http.StatusServiceUnavailable || probe(handler) != http.StatusTeapot {
			t.Errorf("a write is answered with %d, a read with %d", w.Code, probe(handler))
		}
	})
}

func TestPause_IsRefusedWhenTheBudgetHasNoRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, _, _ := readyApp(t)
		other := beside(t, cluster)
		must(t, other.Pause(t.Context(), "first"))
		var refused *client.Error
		if err := app.Pause(t.Context(), "second"); !errors.As(err, &refused) || refused.Code != api.CodeBudgetExhausted {
			t.Errorf("the second pause: %v", err)
		}
		if app.Paused() || probe(app.Readiness()) != http.StatusOK {
			t.Error("out of service although it was refused")
		}
		cluster.Hang()
		if err := join(t, nil).Pause(t.Context(), "alone"); !errors.Is(err, client.ErrNotRegistered) {
			t.Errorf("without a cluster: %v", err)
		}
		cluster.Resume()
	})
}

func TestKeepalive_SaysWhatTheInstanceHasAndWaitsForNews(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t)
		app.Counter("dirty keys", func() uint64 { return 1 }) // refused, because this name would make every keepalive invalid
		app.Counter("dirty_keys", func() uint64 { return 7 })
		var last api.KeepaliveInstance
		harness.Until(t, "reported", func() bool {
			all := keepalives(t, cluster, id)
			last = all[len(all)-1]
			return last.Counters["dirty_keys"] == 7
		})
		if len(last.Counters) != 3 || last.WaitMs == 0 {
			t.Errorf("said %+v", last)
		}
	})
}

// impatient makes the cluster answer keepalives at once, even without news, like a cluster that cannot wait.
type impatient struct{ http.RoundTripper }

func (i impatient) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/keepalive") {
		var said api.KeepaliveInstance
		if err := json.NewDecoder(r.Body).Decode(&said); err != nil {
			return nil, err
		}
		said.WaitMs = 0
		body, err := json.Marshal(said)
		if err != nil {
			return nil, err
		}
		r = r.Clone(r.Context())
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	return i.RoundTripper.RoundTrip(r)
}

func TestKeepalive_AClusterThatDoesNotWaitIsNotHammered(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		transport := impatient{cluster.HTTPClient().Transport}
		_, id, _ := serve(t, cluster, client.LeaseTTL(2*time.Second), over(transport))
		harness.Until(t, "settled down", func() bool {
			all := keepalives(t, cluster, id)
			return len(all) > 0 && all[len(all)-1].After == cluster.Status(id).Index
		})
		before := len(keepalives(t, cluster, id))
		<-time.After(2 * time.Second)
		if n := len(keepalives(t, cluster, id)) - before; n < 2 || n > 6 {
			t.Errorf("%d keepalives in a TTL", n)
		}
	})
}

// A node hangs while a keepalive waits there. The rest of the lease must be long enough to ask this node or another one
// again.
func TestKeepalive_ANodeThatHangsWhileItWaitsDoesNotCostTheLocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.LeaseTTL(2*time.Second))
		lock, err := app.Lock(within(t, 10*time.Second), "kept")
		must(t, err)
		parked(t, cluster, id)
		path := "/v1/instances/" + id + "/keepalive"
		for range 3 {
			sent := len(cluster.Requests(path))
			cluster.DelayNext(1, time.Minute, path)
			harness.Until(t, "given up", func() bool { return len(cluster.Requests(path)) >= sent+2 })
			harness.Until(t, "heard again", func() bool { return len(cluster.Requests(path)) >= sent+3 })
		}
		if err := lock.Err(); err != nil {
			t.Errorf("the lock: %v", err)
		}
	})
}
