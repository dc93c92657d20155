package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// readyURL returns a URL that answers 200, or 500 while it is broken.
func readyURL(t *testing.T) (url string, broken *atomic.Bool) {
	broken = &atomic.Bool{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL + "/healthz?key=secret", broken
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func TestGate_URLIsAskedAgainUnlessOnce(t *testing.T) {
	pool.Parallel(t)
	for _, once := range []bool{false, true} {
		url, broken := readyURL(t)
		check := gate{url: url, once: once}.check()
		for i, wantPass := range []bool{false, true, once} {
			broken.Store(i != 1)
			if err := check(t.Context()); (err == nil) != wantPass || err != nil && !strings.HasSuffix(err.Error(), "/healthz answered 500") {
				t.Errorf("once %t, check %d: %v", once, i, err)
			}
		}
	}
}

func TestRun_MistakeNamesItsFlag(t *testing.T) {
	pool.Parallel(t)
	for line, want := range map[string]string{
		"run --service myApp":                                "--service",
		"run --service a --ready-url localhost:8080/healthz": "--ready-url",
		"run --service a --ready-url http:///healthz":        "--ready-url",
		"run --service a --ready-once":                       "--ready-url",
		"--key no-such.key run --service a":                  "no-such.key",
	} {
		if text, code := (*server)(nil).quiesce(strings.Fields(line + " -- true")...); code != exitUsage || !strings.Contains(text, want) {
			t.Errorf("%s: got exit code %d and %q, want %d and %q", line, code, text, exitUsage, want)
		}
	}
}

func TestRun_CommandOutlivesFailingChecksAndItsLease(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	url, broken := readyURL(t)
	r := startRun(t, cluster, addr, serveScript, "--ready-url", url)
	r.awaitState(api.StateReady)
	pid := r.pid("self")
	broken.Store(true)
	harness.Until(t, "why names the answer", func() bool { return strings.Contains(r.operate(0, "why", "orders"), "answered 500") })
	broken.Store(false)
	harness.Until(t, "available", func() bool { return cluster.Status(r.instance().ID).Available })
	cluster.ExpireAll()
	harness.Until(t, "a new incarnation", func() bool {
		all := cluster.Instances()
		return len(all) == 2 && all[1].State == api.StateReady
	})
	if !alive(pid) {
		t.Error("the command has ended")
	}
	r.operate(0, "instance", "drain", "orders/web-1", "--wait")
	r.wantCode(7)
}

func TestRun_LeavesNothingThatMisleadsTheNext(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	draining, ready := filepath.Join(t.TempDir(), "new", "draining"), filepath.Join(t.TempDir(), "ready")
	killed := startRun(t, cluster, addr, serveScript, "--draining-file", draining)
	killed.awaitState(api.StateReady)
	killed.operate(0, "instance", "pause", "orders/web-1", "--force")
	harness.Until(t, "the draining file in a new folder", func() bool { return fileExists(draining) })
	_ = killed.Process.Kill()
	<-killed.done
	next := startRun(t, cluster, addr, "touch '"+ready+"'; "+serveScript, "--draining-file", draining, "--ready-file", ready)
	if next.pid("self"); fileExists(draining) {
		t.Error("the next run starts with the draining file")
	}
	_ = next.Process.Signal(syscall.SIGTERM)
	if next.wantCode(7); fileExists(draining) || fileExists(ready) {
		t.Errorf("left behind: draining file %t, ready file %t", fileExists(draining), fileExists(ready))
	}
}

func TestRun_DrainSignalBeginsADrain(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, `trap 'exit 8' QUIT; `+serveScript, "--drain-signal", "QUIT")
	r.awaitState(api.StateReady)
	r.pid("self")
	_ = r.Process.Signal(syscall.SIGQUIT)
	if r.wantCode(8); !slices.Contains(r.instance().Phases, "lameduck") {
		t.Errorf("got %+v, want lameduck among the phases", r.instance())
	}
}

func TestRun_WarnsOfADaemonAndOfAnImpossibleDrainingFile(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, `sleep 60 & exit 0`, "--draining-file", "/dev/null/draining")
	r.wantCode(0)
	for _, want := range []string{"must stay in the foreground", "cannot use --draining-file"} {
		if !strings.Contains(r.out.String(), want) {
			t.Errorf("it does not say %q", want)
		}
	}
}

func TestRollout_WarnsOfAServiceWithoutInstances(t *testing.T) {
	pool.Parallel(t)
	_, addr := impatient(t)
	for _, flag := range []string{"--start", "--watch"} {
		if out := operate(t, addr, 0, "rollout", "new", "--service", "orders", flag); !strings.Contains(out, "no instance of orders") {
			t.Errorf(`%s: got %q, want it to contain "no instance of orders"`, flag, out)
		}
	}
}
