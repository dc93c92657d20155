package instances

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/kit/traffic"
)

// stopping is how a platform stops a program, according to a recipe in deploy/.
type stopping struct {
	variables []string       // environment of the program
	signal    syscall.Signal // sent first
	kill      time.Duration  // time from the signal to SIGKILL
	notify    bool           // the program must report that it is ready
}

// Defaults of the platforms, if a recipe does not change them.
const (
	dockerKills     = 10 * time.Second // docker stop, and Compose
	kubernetesKills = 30 * time.Second // terminationGracePeriodSeconds
)

var recipes = map[string]func(*testing.T) stopping{
	"docker": func(t *testing.T) stopping {
		s := stopping{signal: syscall.SIGTERM, kill: dockerKills}
		for _, line := range found(t, "docker/Dockerfile", `(?m)^ENV (.*)$`) {
			s.variables = append(s.variables, strings.Fields(line)...)
		}
		return s
	},
	"compose": func(t *testing.T) stopping {
		var file struct {
			Services map[string]struct {
				Environment map[string]string
				Stop        string `yaml:"stop_grace_period"`
			}
		}
		if err := yaml.Unmarshal(recipe(t, "docker/compose.yaml"), &file); err != nil {
			t.Fatal(err)
		}
		s := stopping{signal: syscall.SIGTERM, kill: dockerKills}
		for name, value := range file.Services["shop"].Environment {
			s.variables = append(s.variables, name+"="+value)
		}
		if text := file.Services["shop"].Stop; text != "" {
			s.kill = duration(t, text)
		}
		return s
	},
	"nomad": func(t *testing.T) stopping {
		const job = "nomad/shop.nomad.hcl"
		s := stopping{signal: syscall.SIGTERM, kill: duration(t, found(t, job, `(?m)^ *kill_timeout *= *"(.*?)"`)[0])}
		if found(t, job, `(?m)^ *kill_signal *= *"(.*?)"`)[0] != "SIGTERM" {
			t.Error("not SIGTERM")
		}
		for _, name := range found(t, job, `(?m)^ *(QUIESCE_\w+) *=`) {
			s.variables = append(s.variables, name+"="+found(t, job, name+` *= *"(.*?)"`)[0])
		}
		return s
	},
	"kubernetes": func(t *testing.T) stopping {
		s := stopping{signal: syscall.SIGTERM, kill: kubernetesKills, variables: []string{"KUBERNETES_SERVICE_HOST=10.0.0.1"}}
		for decoder := yaml.NewDecoder(strings.NewReader(string(recipe(t, "kubernetes/shop.yaml")))); ; {
			var object struct {
				Kind string
				Spec struct {
					Template struct {
						Spec struct {
							Grace      int `yaml:"terminationGracePeriodSeconds"`
							Containers []struct {
								Env []struct{ Name, Value string }
							}
						}
					}
				}
			}
			if err := decoder.Decode(&object); errors.Is(err, io.EOF) {
				return s
			} else if err != nil {
				t.Fatal(err)
			}
			if object.Kind != "Deployment" {
				continue
			}
			pod := object.Spec.Template.Spec
			if pod.Grace > 0 {
				s.kill = time.Duration(pod.Grace) * time.Second
			}
			for _, v := range pod.Containers[0].Env {
				s.variables = append(s.variables, v.Name+"="+v.Value)
			}
		}
	},
	"systemd": func(t *testing.T) stopping {
		const unit = "systemd/shop@.service"
		return stopping{signal: syscall.SIGTERM, kill: duration(t, found(t, unit, `(?m)^TimeoutStopSec=(.*)$`)[0]),
			variables: found(t, unit, `(?m)^Environment=(.*)$`), notify: found(t, unit, `(?m)^Type=(.*)$`)[0] == "notify"}
	},
}

// patient returns the recipe with four times as much time, and a lame duck that clients notice on a busy machine.
func (s stopping) patient(t *testing.T) stopping {
	t.Helper()
	grace := 4 * duration(t, valueOf(t, s.variables, client.EnvGrace))
	s.kill *= 4
	s.variables = append(slices.Clone(s.variables), client.EnvGrace+"="+grace.String(), client.EnvLameDuck+"=8s")
	return s
}

func recipe(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../..", "deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// found returns the first group of each match in a recipe. There must be a match.
func found(t *testing.T, name, pattern string) (all []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(recipe(t, name), -1) {
		all = append(all, string(match[1]))
	}
	if all == nil {
		t.Fatalf("%s has nothing like %s", name, pattern)
	}
	return all
}

func duration(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// container is a program that a platform runs as the first process of a PID namespace.
type container struct {
	*firstProcess
	stopping
	name, addr string
}

// startContainer starts the program as the recipe does, but with a port and a cluster of this test.
func startContainer(t *testing.T, c *harness.Cluster, s stopping, name string) *container {
	t.Helper()
	in := &container{stopping: s, name: name, addr: harness.FreeAddr(t)}
	program := harness.Build(t, "", shopExample)
	variables := append(append(slices.Clone(s.variables), c.Env()...), "ADDR="+in.addr)
	if !s.notify {
		in.firstProcess = startFirst(t, program, name, variables...)
	} else {
		dir, err := os.MkdirTemp("", "systemd") // a socket's path must be short
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
		socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = socket.Close() }()
		in.firstProcess = startFirst(t, program, name, append(variables, client.EnvNotify+"="+socket.LocalAddr().String())...)
		text := make([]byte, 100)
		_ = socket.SetReadDeadline(time.Now().Add(seenWithin))
		if n, err := socket.Read(text); err != nil || string(text[:n]) != "READY=1" {
			t.Fatalf("%s does not say that it is ready: %q, %v", name, text[:n], err)
		}
	}
	return in
}

// stop stops the container as the platform does. The channel receives the exit code, or -1 if it had to be killed.
func (in *container) stop(t *testing.T) <-chan int {
	t.Helper()
	if err := in.Process.Signal(in.signal); err != nil {
		t.Fatal(err)
	}
	code := make(chan int, 1)
	go func() {
		select {
		case <-in.ended:
		case <-time.After(in.kill):
			_ = in.Process.Kill()
			<-in.ended
		}
		code <- in.ProcessState.ExitCode()
	}()
	return code
}

// For each platform's recipe, one of two instances with the SDK is stopped as the platform does it, under load and
// while it receives an order. No request fails, and the instance has left before the platform would kill it. A request
// that never ends does not delay that, even with the short time of Docker.
func TestPlatforms_AStopByEachRecipeFailsNoRequest(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	if err := declare(c, "shop", 100, 0, 0, 0); err != nil { // all instances may stop at the same time
		t.Fatal(err)
	}
	b := watchInstances(t, c)
	var all []*container // first those that are stopped
	for platform, read := range recipes {
		s := read(t)
		if grace := duration(t, valueOf(t, s.variables, client.EnvGrace)); grace >= s.kill {
			t.Errorf("%s: a drain may take %s, and is killed after %s", platform, grace, s.kill)
		}
		all = append(all, startContainer(t, c, s.patient(t), platform))
	}
	stop := all
	for _, in := range stop {
		all = append(all, startContainer(t, c, in.stopping, in.name+"-stays"))
	}
	hangs := startContainer(t, c, recipes["docker"](t), "hangs")
	for _, in := range append(all, hangs) {
		awaitReady(t, in.name, in.addr)
	}
	var addrs []string
	for _, in := range all {
		addrs = append(addrs, in.addr)
	}
	load := sendOrders(t, addrs...)
	load.more(t)
	var under []*order
	var codes []<-chan int
	for _, in := range stop {
		under = append(under, beginOrder(t, in.addr))
	}
	endless := beginOrder(t, hangs.addr)
	hung := hangs.stop(t)
	for _, in := range stop {
		codes = append(codes, in.stop(t))
	}
	for i, in := range stop {
		under[i].finishInDrain(t, in.name, in.addr)
	}
	for i, in := range stop {
		if code := <-codes[i]; code != client.ExitClean {
			t.Errorf("%s: exit code %d", in.name, code)
		}
		if err := b.hasLeft(in.name); err != nil {
			t.Error(err)
		}
	}
	load.more(t)
	load.end(t)
	if code := <-hung; code != client.ExitLeftovers {
		t.Errorf("the instance with a request that never ends: exit code %d", code)
	}
	if err := b.hasLeft(hangs.name); err != nil {
		t.Error(err)
	}
	endless.rest()
	<-endless.answered
}

func valueOf(t *testing.T, variables []string, name string) string {
	t.Helper()
	for _, v := range variables {
		if value, is := strings.CutPrefix(v, name+"="); is {
			return value
		}
	}
	t.Fatalf("the recipe does not set %s", name)
	return ""
}

const (
	customers  = 4
	ordersMore = 200
	orderPace  = 5 * time.Millisecond
)

// orders is a steady load through a balancer that probes readiness. No order may fail, and none is sent twice.
type orders struct {
	balancer *traffic.Balancer
	tally    *traffic.Tally
	http     *http.Client
	ended    chan struct{}
	joined   sync.WaitGroup
}

func sendOrders(t *testing.T, addrs ...string) *orders {
	t.Helper()
	o := &orders{balancer: traffic.NewBalancer(t.Context()), tally: traffic.NewTally(), ended: make(chan struct{}),
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: customers}, Timeout: seenWithin}}
	for _, addr := range addrs {
		o.balancer.Put(addr, "http://"+addr)
	}
	for range customers {
		o.joined.Go(func() {
			for {
				select {
				case <-o.ended:
					return
				case <-time.After(orderPace):
					o.one()
				}
			}
		})
	}
	return o
}

func (o *orders) one() {
	base, some := o.balancer.Pick("")
	if !some {
		o.tally.Attempt(traffic.None, nil)
		return
	}
	status, body, err := traffic.Exchange(context.Background(), o.http, http.MethodPost, base+"/orders", map[string]string{"Item": "milk"})
	class := traffic.Classify(status, body, err)
	o.tally.Attempt(class, func() string { return fmt.Sprintf("%d %s %v", status, body, err) })
	o.tally.Done(1, class == traffic.OK)
}

func (o *orders) served() uint64 { return o.tally.Counts().OK }

// more waits until ordersMore further orders have been served.
func (o *orders) more(t *testing.T) {
	t.Helper()
	until := o.served() + ordersMore
	if err := harness.Poll(seenWithin, "more orders", func() bool { return o.served() >= until }); err != nil {
		t.Error(err)
	}
}

func (o *orders) end(t *testing.T) {
	t.Helper()
	close(o.ended)
	o.joined.Wait()
	o.balancer.Close()
	o.http.CloseIdleConnections()
	if counts := o.tally.Counts(); counts.Failed > 0 {
		t.Errorf("%s: %q", counts, o.tally.Odd())
	}
}
