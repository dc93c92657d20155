package stopping

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/traffic"
)

// These are the programs that the cases stop.
const (
	shop   = home + "/shop"
	worker = home + "/worker"
)

const (
	service = "shop"

	startWithin = 30 * time.Second // on a busy machine
	soon        = 4 * time.Second  // an idle program needs 3 s to stop. A program that waits for a phase by mistake needs longer than this
	endWithin   = 40 * time.Second
)

// world has the cluster of one case.
type world struct {
	t       harness.T
	sources string // "" for the current sources
	c       *harness.Cluster
}

// start starts a cluster of one node.
func (w *world) start() {
	w.c = harness.Start(w.t, harness.Options{Nodes: 1, Binary: w.build("cmd/node")})
}

func (w *world) build(folder string) (path string) {
	w.t.Helper()
	return build(w.t, w.sources, folder)
}

// program is a running program that serves at an address.
type program struct {
	*harness.Process
	w    *world
	addr string
}

// launch starts a program from the case's sources. It records only standard error. Later variables take precedence.
func (w *world) launch(folder string, variables ...string) *program {
	return w.launchBy(`exec "$0" >/dev/null`, folder, variables...)
}

// launchBy starts a program by a shell script, which gets its path as $0.
func (w *world) launchBy(script, folder string, variables ...string) *program {
	w.t.Helper()
	p := &program{w: w, addr: harness.FreeAddr(w.t)}
	p.Process = harness.Exec(w.t, "/bin/sh", w.log(), append(w.variables(p.addr), variables...), "-c", script, w.build(folder))
	w.explain(p.Process, folder)
	return p
}

// contain starts a program as the first process of a container that has the hostname of this machine.
func (w *world) contain(folder string, args ...string) {
	w.t.Helper()
	p, err := harness.ExecFirst(w.t, w.build(folder), w.log(), w.variables(harness.FreeAddr(w.t)), args...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.explain(p, folder)
}

func (w *world) log() string { return filepath.Join(w.t.TempDir(), "log") }

func (w *world) variables(addr string) []string {
	variables := []string{"ADDR=" + addr}
	if w.c != nil {
		variables = append(variables, w.c.Env()...)
	}
	return variables
}

// explain prints the output of a process if the case has failed. It also ends processes that a shell leaves behind.
func (w *world) explain(p *harness.Process, name string) {
	w.t.Cleanup(func() {
		_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // usually there is none
		if w.t.Failed() {
			w.t.Logf("%s (process %d) said:\n%s", name, p.PID(), p.Output())
		}
	})
}

// quiesce starts the command line.
func (w *world) quiesce(args ...string) *harness.Process {
	w.t.Helper()
	p := harness.Exec(w.t, w.build("cmd/quiesce"), w.log(), w.variables(""), args...)
	w.explain(p, "quiesce "+strings.Join(args, " "))
	return p
}

// must runs the command line, and requires exit code 0.
func (w *world) must(args ...string) string {
	w.t.Helper()
	return w.quiesce(args...).Result(w.t, endWithin).Want(w.t, 0)
}

func (w *world) wantCode(p *harness.Process, want int, within time.Duration) {
	w.t.Helper()
	late, began := harness.Lateness(w.t), time.Now()
	got := p.Wait(w.t, endWithin)
	if took := time.Since(began); got != want || took > within+late() {
		w.t.Errorf("exit code %d after %s, not %d within %s", got, took, want, within)
	}
}

func (w *world) signal(p *harness.Process, s syscall.Signal) {
	w.t.Helper()
	if err := p.Signal(s); err != nil {
		w.t.Fatal(err)
	}
}

// awaitSaid waits until the output of a process matches a pattern.
func (w *world) awaitSaid(p *harness.Process, pattern string, within time.Duration) {
	w.t.Helper()
	wanted := regexp.MustCompile(pattern)
	harness.Eventually(w.t, within, "a line that matches "+pattern, func() error {
		if !wanted.MatchString(p.Output()) {
			return errors.New("it is not there")
		}
		return nil
	})
}

// open starts shops and waits until they are ready.
func (w *world) open(names ...string) (all []*program) {
	w.t.Helper()
	for _, name := range names {
		all = append(all, w.launch(shop, "QUIESCE_INSTANCE="+name))
	}
	for _, p := range all {
		p.awaitReady()
	}
	return all
}

// openOne starts a shop with more variables, and waits until it is ready.
func (w *world) openOne(variables ...string) *program {
	w.t.Helper()
	p := w.launch(shop, variables...)
	p.awaitReady()
	return p
}

func (p *program) awaitReady() {
	p.w.t.Helper()
	harness.Eventually(p.w.t, startWithin, "readiness", func() error {
		if !p.Running() {
			p.w.t.Fatal("the program has ended")
		}
		return p.ready()
	})
}

func (p *program) awaitUnready() {
	p.w.t.Helper()
	harness.Eventually(p.w.t, endWithin, "the drain", func() error {
		if p.ready() == nil {
			return errors.New("it is ready")
		}
		return nil
	})
}

// ready returns nil if a load balancer would send requests.
func (p *program) ready() error {
	answer, err := http.Get("http://" + p.addr + "/readyz")
	if err != nil {
		return err
	}
	_ = answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	return nil
}

// post sends a request, and returns when it is under way. See [traffic.Begin].
func (p *program) post(path string, body io.Reader) <-chan string {
	return traffic.Begin(p.w.t.Context(), "http://"+p.addr+path, body)
}

// wantAnswer waits for an answer, and checks it.
func (w *world) wantAnswer(answered <-chan string, want string) {
	w.t.Helper()
	ctx, cancel := harness.Within(w.t, endWithin)
	defer cancel()
	select {
	case got := <-answered:
		if got != want {
			w.t.Errorf("the answer is %q, not %q", got, want)
		}
	case <-ctx.Done():
		w.t.Errorf("no answer: %v", context.Cause(ctx))
	}
}

// instances returns the instances of the shop, live or not.
func (w *world) instances() []api.Instance {
	w.t.Helper()
	var page api.Instances
	w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/instances?limit=100&service=" + service}, &page)
	return page.Instances
}

// awaitInstances waits until wanted returns true for the instances of the shop.
func (w *world) awaitInstances(what string, within time.Duration, wanted func([]api.Instance) bool) {
	w.t.Helper()
	harness.Eventually(w.t, within, what, func() error {
		all := w.instances()
		if wanted(all) {
			return nil
		}
		text := ""
		for _, v := range all {
			text += fmt.Sprintf(" %s is %s", v.Name, v.State)
		}
		return fmt.Errorf("the cluster says:%s", text)
	})
}

func (w *world) awaitState(name, state string, within time.Duration) {
	w.t.Helper()
	w.awaitInstances(name+" to be "+state, within, func(all []api.Instance) bool {
		return slices.ContainsFunc(all, func(v api.Instance) bool { return v.Name == name && v.State == state })
	})
}

// wantAllLeft requires that every instance has left properly.
func (w *world) wantAllLeft() {
	w.t.Helper()
	w.awaitInstances("all to have left", startWithin, func(all []api.Instance) bool {
		return len(all) > 0 && !slices.ContainsFunc(all, func(v api.Instance) bool { return v.State != api.StateLeft })
	})
}

func (w *world) service() (s api.Service) {
	w.t.Helper()
	w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/" + service}, &s)
	return s
}
