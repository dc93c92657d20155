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

const (
	good, failsAll, failsAThird = "", "PANIC_EVERY=1", "PANIC_EVERY=3"

	condemned = `web/w\d failed [1-9][\d,]* of [\d,]+ requests, and the former release 0 of [1-9]`
	judged    = `The new instances failed [\d,]+ of [1-9][\d,]* requests, and the former release [\d,]+ of [1-9]`
	notJudged = "Errors were not judged"
)

var oneNode = harness.Options{Nodes: 1}

func TestRollout_FailsForErrorsOnlyIfTheReleaseIsToBlame(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, play := range map[string]func(*testing.T){
		"all requests fail, also at the retry, until the rollback": func(t *testing.T) {
			w := newWorld(t, oneNode, 3, good)
			w.serve(10)
			w.roll(failsAll).want(exitFailed, 1, condemned)
			w.shell.Run(t, "quiesce why").Want(t, 0, "web/w0 failed", "install the former release")
			w.roll(failsAll).want(exitFailed, 1, condemned)
			w.roll(good).want(0, 3, judged)
		},
		"a third fails": func(t *testing.T) {
			w := newWorld(t, oneNode, 3, good)
			w.serve(10)
			w.roll(failsAThird).want(exitFailed, 1, condemned)
		},
		"all requests fail that a proxy sends over one connection, and pings succeed": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			for _, addr := range w.addrs {
				w.call(addr, "/", 10, time.Minute)
				w.call(addr, "/ping", 3, time.Minute)
			}
			w.roll(failsAll).want(exitFailed, 1, condemned)
		},
		"a tenth of heavy traffic fails": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(100)
			w.roll("PANIC_EVERY=10").want(exitFailed, 1, condemned)
		},
		"the only instance is worse than its predecessor": func(t *testing.T) {
			w := newWorld(t, oneNode, 1, good)
			w.serve(10)
			w.roll(good).want(0, 1, judged)
			w.roll(failsAThird).want(exitFailed, 1, condemned)
		},
		"errors are ignored on request": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(10)
			w.roll(failsAll, "--ignore-errors").want(0, 2, notJudged+", because the rollout was created with --ignore-errors")
		},
		"the database goes down": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(10)
			r := w.roll(good)
			r.process.AwaitOutput(t, "web/w0 is waiting")
			w.breakDependency()
			r.want(0, 2, judged)
		},
		"the database goes down when no outdated instance is left": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(10)
			r := w.roll(good)
			r.process.AwaitOutput(t, "web/w1 is waiting")
			w.breakDependency()
			r.want(0, 2, judged)
		},
		"3 % always fail, and pools begin cold": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, "PANIC_EVERY=33")
			w.serve(20)
			w.roll("PANIC_EVERY=33 COLD_FOR=1500ms").want(0, 2, judged)
		},
		"a hotfix fails fewer requests": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, failsAll)
			w.serve(10)
			w.roll(failsAThird).want(0, 2, judged)
		},
		"a scanner calls the new instance": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(10)
			r := w.roll(good)
			r.process.AwaitOutput(t, "web/w0 is waiting")
			w.call(w.addrs[0], "/wp-login.php", 30, time.Minute)
			r.want(0, 2, judged)
		},
		"callers go away, and a class refuses": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(10)
			r := w.roll(good)
			r.process.AwaitOutput(t, "web/w0 is waiting")
			for range 3 {
				w.call(w.addrs[0], "/slow", 5, 100*time.Millisecond)
				w.call(w.addrs[0], "/limited", 5, time.Second)
			}
			r.want(0, 2, judged)
		},
		"there is hardly any traffic": func(t *testing.T) {
			w := newWorld(t, oneNode, 2, good)
			w.serve(0.2)
			w.roll(failsAll).want(0, 2, notJudged)
		},
		"the former release has the SDK of the last release": func(t *testing.T) {
			former := "PROGRAM=" + harness.BuildAgainst(t, harness.Checkout(t, harness.LastRelease), program)
			w := newWorld(t, oneNode, 2, former)
			w.serve(10)
			w.roll(failsAThird).want(exitFailed, 1, condemned)
			w.roll(former).want(0, 2, judged)
		},
		"the nodes have the last release": func(t *testing.T) {
			w := newWorld(t, harness.Options{Nodes: 1, Binary: harness.Build(t, harness.Checkout(t, harness.LastRelease), "cmd/node")}, 2, good)
			w.serve(10)
			w.roll(good).want(0, 2, judged)
			if lost := w.service().Drains.Lost; lost > 0 {
				t.Errorf("%d instances were lost", lost)
			}
		},
		"the leader changes while the database is down, and the next release is bad": func(t *testing.T) {
			w := newWorld(t, harness.Options{}, 2, good)
			w.serve(10)
			r := w.roll(good)
			r.process.AwaitOutput(t, "web/w0 is waiting")
			w.breakDependency()
			w.cluster.Leader().Kill()
			r.want(0, 2, "")

			w.repairDependency()
			w.roll(failsAll, "--canary", "1", "--observe", "2m").want(exitFailed, 1, `web/w\d failed`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t)
		})
	}
}

func TestOutage_ReachesWhyTheWebhookAndTheMetricUntilItEnds(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	notices := make(chan string, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		notices <- string(body)
	}))
	t.Cleanup(hook.Close)
	wantNotice := func(state string) {
		t.Helper()
		select {
		case got := <-notices:
			if !strings.Contains(got, `"kind":"service_outage","state":"`+state) || !strings.Contains(got, `"service":"web"`) {
				t.Fatalf("the webhook has got %s, want an outage of web that is %s", got, state)
			}
		case <-time.After(3 * time.Minute):
			t.Fatal("the webhook has got nothing")
		}
	}

	w := newWorld(t, harness.Options{Nodes: 1, Settings: map[string]string{"webhooks": `[{url: "` + hook.URL + `"}]`}}, 2, good)
	w.serve(4)
	w.breakDependency()
	began := time.Now()
	wantNotice("firing")
	if took := time.Since(began); took < time.Minute {
		t.Errorf("the notice has come after %s, want a minute", took)
	}

	w.shell.Run(t, "quiesce why --check").Want(t, 65, "web has answered most requests with a server error")
	metrics, err := w.cluster.Send(t.Context(), w.cluster.Nodes[0], harness.Request{Method: http.MethodGet, Path: "/metrics"})
	if err != nil || !strings.Contains(string(metrics.Body), `quiesce_service_outage{service="web"} 1`) {
		t.Errorf("the metrics lack the outage: %v", err)
	}

	w.repairDependency()
	wantNotice("resolved")
	w.shell.Run(t, "quiesce why web").Want(t, 0)
	if s := w.service(); s.Outage != nil {
		t.Errorf("the service still has the outage %+v", s.Outage)
	}
}
