package badrelease

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	program = "cluster_test/restart/badrelease/web"

	rolloutWithin = 5 * time.Minute
	exitFailed    = 77
)

var older = flag.String("programs", "", "play with the nodes and the SDK of this commit, to compare it with the present ones")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// world has a cluster, and a service with its callers.
type world struct {
	*testing.T
	cluster *harness.Cluster
	shell   harness.Shell
	dir     string
	addrs   []string
	callers sync.WaitGroup
}

// newWorld starts instances of the first release, whose variables are a line for a shell.
func newWorld(t *testing.T, nodes harness.Options, instances int, release string) *world {
	if *older != "" {
		nodes.Binary = harness.Build(t, harness.Checkout(t, *older), "cmd/node")
	}
	return newWorldOn(t, harness.Start(t, nodes), instances, release)
}

func newWorldOn(t *testing.T, cluster *harness.Cluster, instances int, release string) *world {
	binary := harness.Build(t, "", program)
	if *older != "" {
		binary = harness.BuildAgainst(t, harness.Checkout(t, *older), program)
	}

	w := &world{T: t, cluster: cluster, dir: t.TempDir()}
	w.shell = w.cluster.Shell()
	w.shell.Must(t, fmt.Sprint("quiesce service set web --replicas ", instances))
	w.install(release)
	w.repairDependency()

	for i := range instances {
		w.addrs = append(w.addrs, harness.FreeAddr(t))
		supervisor := w.shell.With("ADDR="+w.addrs[i], fmt.Sprint("QUIESCE_INSTANCE=w", i), "NEEDS="+w.dependency(), "PROGRAM="+binary).
			Start(t, `while true; do (set -a; . "$1"; exec "$PROGRAM") || true; done`, filepath.Join(w.dir, "release"))
		t.Cleanup(func() { _ = syscall.Kill(-supervisor.PID(), syscall.SIGKILL) }) // the instance would outlive its loop

		// A rollout stops the instances in the order of their registration.
		harness.Until(t, "the instance to be ready", func() bool { return w.service().Live[api.StateReady] > i })
	}
	t.Cleanup(w.callers.Wait)
	return w
}

func (w *world) install(release string) {
	if err := os.WriteFile(filepath.Join(w.dir, "release"), []byte(release+"\n"), 0o600); err != nil {
		w.Fatal(err)
	}
}

// dependency returns the file without which every instance fails its requests, as it would without its database.
func (w *world) dependency() string { return filepath.Join(w.dir, "database") }

func (w *world) repairDependency() {
	if err := os.WriteFile(w.dependency(), nil, 0o600); err != nil {
		w.Fatal(err)
	}
}

func (w *world) breakDependency() {
	if err := os.Remove(w.dependency()); err != nil {
		w.Fatal(err)
	}
}

// serve sends requests to each instance, over two connections.
func (w *world) serve(perSecond float64) {
	for _, addr := range w.addrs {
		w.call(addr, "/", perSecond/2, time.Minute)
		w.call(addr, "/", perSecond/2, time.Minute)
	}
}

// call sends requests over one connection until the test ends, while the instance is ready.
func (w *world) call(addr, path string, perSecond float64, patience time.Duration) {
	c := &http.Client{Transport: &http.Transport{}, Timeout: patience}
	w.whileReady(addr, perSecond, func() { send(w.Context(), c, addr, path) })
}

// crowd sends requests to each instance, as proxy does.
func (w *world) crowd(path string, perSecond float64, patience time.Duration) {
	for _, addr := range w.addrs {
		w.proxy(w.Context(), addr, path, perSecond, patience)
	}
}

// proxy sends requests to one instance until ctx ends. Each has a connection of its own, and none waits for the answers to earlier ones.
func (w *world) proxy(ctx context.Context, addr, path string, perSecond float64, patience time.Duration) {
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
	w.whileReady(addr, perSecond, func() { w.callers.Go(func() { send(ctx, c, addr, path) }) })
}

func (w *world) whileReady(addr string, perSecond float64, request func()) {
	var isReady atomic.Bool
	probes := &http.Client{Transport: &http.Transport{}}
	w.every(250*time.Millisecond, func() { isReady.Store(send(w.Context(), probes, addr, "/readyz") == http.StatusOK) })
	w.every(time.Duration(float64(time.Second)/perSecond), func() {
		if isReady.Load() {
			request()
		}
	})
}

func (w *world) every(interval time.Duration, work func()) {
	w.callers.Go(func() {
		for ticks := time.Tick(interval); ; {
			select {
			case <-ticks:
				work()
			case <-w.Context().Done():
				return
			}
		}
	})
}

// send sends a GET, or a request with a body if the path begins with "POST ".
func send(ctx context.Context, c *http.Client, addr, path string) (status int) {
	method, body := http.MethodGet, ""
	if rest, isPost := strings.CutPrefix(path, "POST "); isPost {
		method, body, path = http.MethodPost, "{}", rest
	}
	request, _ := http.NewRequestWithContext(ctx, method, "http://"+addr+path, strings.NewReader(body))
	response, err := c.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

func (w *world) service() (s api.Service) {
	w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/web"}, &s)
	return s
}

// rollout is one run of the command.
type rollout struct {
	w            *world
	process      *harness.Process
	grantsBefore uint64
	began        time.Time
}

// roll waits until all instances are available, installs a release, and starts its rollout.
func (w *world) roll(release string, flags ...string) rollout {
	harness.Until(w, "all instances to be available", func() bool { return w.service().Available == len(w.addrs) })
	w.install(release)
	grants := w.service().Drains.Grants
	return rollout{w, w.shell.Start(w, `exec quiesce rollout new --service web --watch "$@"`, flags...), grants, time.Now()}
}

// afterFirstStop waits until the first instance has stopped.
func (r rollout) afterFirstStop() rollout {
	r.process.AwaitOutput(r.w, "web/w0 is waiting")
	return r
}

// want checks the exit code, the number of stopped instances, and the output of the command and of rollout show.
func (r rollout) want(code, stopped int, shown string) {
	w := r.w
	w.Helper()
	gotCode := r.process.Wait(w, rolloutWithin)
	gotStopped := int(w.service().Drains.Grants - r.grantsBefore)
	w.Logf("%s: exit code %d after %s, with %d instances stopped", filepath.Base(w.Name()), gotCode, time.Since(r.began).Round(time.Second), gotStopped)

	watched := r.process.Output()
	id := regexp.MustCompile(`rollout (\d+)`).FindStringSubmatch(watched)[1]
	output := watched + w.shell.Must(w, "quiesce rollout show "+id)
	if gotCode != code || gotStopped != stopped || !regexp.MustCompile(shown).MatchString(output) {
		w.Errorf("want exit code %d, %d stopped instances, and the output %s; the output is\n%s", code, stopped, shown, output)
	}
}
