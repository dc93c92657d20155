package platforms

import (
	"context"
	_ "embed"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	replicas      = 3
	commandWithin = 5 * time.Minute
)

//go:embed orders.py
var application string

// supervisordMain is what a distribution has around the section of a program.
const supervisordMain = `[supervisord]
nodaemon=true
logfile=%(here)s/supervisord.own
pidfile=%(here)s/supervisord.pid
childlogdir=%(here)s
[unix_http_server]
file=%(here)s/socket
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[supervisorctl]
serverurl=unix://%(here)s/socket
`

// haproxyMain hides no failure by a retry.
const haproxyMain = `global
    maxconn 100
defaults
    mode http
    retries 0
    timeout connect 10s
    timeout client 60s
    timeout server 60s
frontend front
    bind %s
    default_backend orders
`

// world is a cluster, and the service of the recipes behind its balancer.
type world struct {
	t        harness.T
	recipes  recipes
	dir      string
	env      []string // of an operator
	cluster  *harness.Cluster
	cuts     []func() // of the relays through which clients reach the nodes
	front    string
	backends []string
}

func newWorld(t harness.T) *world {
	w := &world{t: t, dir: t.TempDir(), front: harness.FreeAddr(t)}
	t.Cleanup(w.showLogs)
	if err := os.Symlink(harness.Build(t, "", "cmd/quiesce"), filepath.Join(w.dir, "quiesce")); err != nil {
		t.Fatal(err)
	}
	w.startCluster()
	local := []string{"/srv/orders", w.dir, "/run/orders", filepath.Join(w.dir, "run")}
	for i, port := range freePorts(t) {
		local = append(local, fmt.Sprint(8081+i), fmt.Sprint(port))
		w.backends = append(w.backends, fmt.Sprint("127.0.0.1:", port))
	}
	w.recipes = readRecipes(t, strings.NewReplacer(append(local, "10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400", strings.Join(w.cluster.Addrs(), ","))...))
	for name, text := range map[string]string{"start": w.recipes.start, "wsgi.py": w.recipes.wsgi, "orders.py": application, "release": "1",
		"supervisord.conf": supervisordMain + w.recipes.supervisord, "haproxy.cfg": fmt.Sprintf(haproxyMain, w.front) + w.recipes.haproxy} {
		w.write(name, text)
	}
	w.sh("umask 077; quiesce token new orders use:orders >token\n" + w.recipes.declare)
	supervisord := w.start("supervisord", "unset "+token.Env+"; exec supervisord -c supervisord.conf")
	t.Cleanup(func() {
		_ = supervisord.Signal(syscall.SIGTERM) // it ends the instances
		supervisord.Wait(t, commandWithin)
	})
	w.awaitAvailable(0)
	w.sh("quiesce backup save first.backup")
	w.start("haproxy", "exec haproxy -db -f haproxy.cfg")
	w.cluster.Await("the balancer", func() error { _, err := order(w.front, 0); return err })
	return w
}

// startCluster starts nodes that publish the address of a relay: clients would go round any other.
func (w *world) startCluster() {
	w.cluster = harness.New(w.t, harness.Options{})
	w.env = append(w.cluster.Env(), "PATH="+w.dir+":"+os.Getenv("PATH"))
	for _, n := range w.cluster.Nodes {
		n.Settings["http_listen"] = harness.FreeAddr(w.t)
	}
	w.connect()
	w.startNodes()
}

func (w *world) startNodes() {
	for _, n := range w.cluster.Nodes {
		n.Start()
	}
	w.cluster.AwaitReady()
}

func (w *world) connect() {
	w.cuts = nil
	for _, n := range w.cluster.Nodes {
		w.cuts = append(w.cuts, relay(w.t, n.HTTPAddr, n.Settings["http_listen"]))
	}
}

// freePorts returns consecutive ports, because supervisord counts them up.
func freePorts(t harness.T) (ports []uint16) {
	harness.Eventually(t, harness.ReadyWithin, "free ports", func() error {
		ports = []uint16{netip.MustParseAddrPort(harness.FreeAddr(t)).Port()}
		for port := ports[0] + 1; len(ports) < replicas; port++ {
			l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
			if err != nil {
				return err
			}
			_ = l.Close()
			ports = append(ports, port)
		}
		return nil
	})
	return ports
}

func (w *world) write(name, text string) {
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o700); err != nil {
		w.t.Fatal(err)
	}
}

// start starts a shell script in the service's folder, where supervisorctl finds its configuration.
func (w *world) start(log, script string) *harness.Process {
	return harness.Exec(w.t, "sh", filepath.Join(w.dir, log+".log"), w.env, "-ec", `cd "$0"; `+script, w.dir)
}

// sh runs a script that must succeed, and returns its output.
func (w *world) sh(script string) string {
	return w.start("operator", script).Result(w.t, commandWithin).Want(w.t, 0)
}

func (w *world) instances() []api.Instance {
	var page api.Instances
	w.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/instances?service=orders"}, &page)
	return page.Instances
}

// newest returns the highest incarnation so far.
func (w *world) newest() (incarnation uint64) {
	for _, v := range w.instances() {
		incarnation = max(incarnation, v.Incarnation)
	}
	return incarnation
}

// awaitAvailable waits until all instances are available, with incarnations after the given one.
func (w *world) awaitAvailable(after uint64) {
	w.await("all instances to be available", replicas, func(v api.Instance) bool { return v.Available && v.Incarnation > after })
}

// await waits until a condition holds for a number of instances.
func (w *world) await(what string, want int, holds func(api.Instance) bool) {
	w.cluster.Await(what, func() error {
		n := 0
		for _, v := range w.instances() {
			if holds(v) {
				n++
			}
		}
		if n != want {
			return fmt.Errorf("true of %d, not of %d", n, want)
		}
		return nil
	})
}

// awaitRelease waits until a number of instances serve a release.
func (w *world) awaitRelease(release string, want int) {
	w.cluster.Await("release "+release, func() error {
		n := 0
		for _, addr := range w.backends {
			if got, err := order(addr, 0); err == nil && got == release {
				n++
			}
		}
		if n != want {
			return fmt.Errorf("%d instances serve it, not %d", n, want)
		}
		return nil
	})
}

// last lets the present condition go on for a time.
func (w *world) last(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.t.Context().Done():
		w.t.Fatalf("interrupted during a wait of %s: %v", d, context.Cause(w.t.Context()))
	}
}

// showLogs prints the end of each log after a failure.
func (w *world) showLogs() {
	const bytesShown = 4000
	paths, _ := filepath.Glob(filepath.Join(w.dir, "*.log")) // the pattern is valid
	for _, path := range paths {
		if text, err := os.ReadFile(path); err == nil && len(text) > 0 && w.t.Failed() {
			w.t.Logf("== %s\n%s", filepath.Base(path), text[max(0, len(text)-bytesShown):])
		}
	}
}
