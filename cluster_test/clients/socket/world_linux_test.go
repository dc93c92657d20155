package socket

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	patience = time.Minute
	shortTTL = "5s"  // for tests that wait for a lease to end
	longTTL  = "10m" // for tests in which no lease may end

	fetchPatience = 10 * time.Minute // for the download of an interpreter
)

func TestMain(m *testing.M) {
	if role := os.Getenv(envRole); role != "" {
		play(role, os.Args[1], os.Args[2])
		return
	}
	harness.Isolate()
	os.Exit(harness.Main(m))
}

type world struct {
	*harness.Cluster
	t   *testing.T
	dir string
	n   int // numbers the files
}

func newWorld(t *testing.T, o harness.Options) *world {
	t.Helper()
	t.Parallel()
	dir, err := os.MkdirTemp("", "socket") // the paths of t.TempDir are too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return &world{Cluster: harness.Start(t, o), t: t, dir: dir}
}

var oneNode = harness.Options{Nodes: 1, Open: true}

// process is an agent or a program.
type process struct {
	*harness.Process
	t      *testing.T
	socket string
}

func (w *world) file(kind string) string {
	w.n++
	return filepath.Join(w.dir, fmt.Sprint(kind, w.n))
}

func (w *world) agent(ttl string, flags ...string) *process {
	w.t.Helper()
	return w.agentAt(w.file("socket"), ttl, flags...)
}

func (w *world) agentAt(socket, ttl string, flags ...string) *process {
	w.t.Helper()
	args := append([]string{"agent", "--socket", socket, "--ttl", ttl}, flags...)
	a := &process{harness.Exec(w.t, harness.Build(w.t, "", "cmd/quiesce"), w.file("log"), w.Env(), args...), w.t, socket}
	a.await("quiesce: listening on ")
	return a
}

// agentBehindALink returns an agent whose requests get no answer after cut has been called.
func (w *world) agentBehindALink(ttl string) (agent *process, cut func()) {
	w.t.Helper()
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: w.Nodes[0].HTTPAddr})
	node.ModifyResponse = func(r *http.Response) error {
		r.Header.Del(api.HeaderLeader) // the agent would otherwise go there directly
		return nil
	}
	var isCut atomic.Bool
	link := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if !isCut.Load() {
			node.ServeHTTP(out, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // otherwise the server would not notice that the client has left
		<-r.Context().Done()
	}))
	w.t.Cleanup(link.Close)
	return w.agent(ttl, "--addrs", link.URL), func() { isCut.Store(true) }
}

func (w *world) program(agent *process, role, request string, variables ...string) *process {
	w.t.Helper()
	variables = append(variables, envRole+"="+role, "GORACE=atexit_sleep_ms=0")
	return &process{harness.Exec(w.t, os.Args[0], w.file("log"), variables, agent.socket, request), w.t, agent.socket}
}

// holder returns a program that has begun to work under the lock.
func (w *world) holder(agent *process, role, options string) *process {
	w.t.Helper()
	p := w.program(agent, role, "lock job "+options)
	p.await("work ")
	return p
}

// rival returns a program that waits for the lock at another agent.
func (w *world) rival() *process {
	w.t.Helper()
	p := w.program(w.agent(longTTL), works, "lock job")
	w.awaitLock("a waiter", func(l api.Lock) bool { return l.Waiting == 1 })
	return p
}

func (w *world) awaitLock(what string, wanted func(api.Lock) bool) {
	w.t.Helper()
	w.Await(what, func() error {
		var found api.Locks
		w.Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks?name=job"}, &found)
		if len(found.Locks) != 1 || !wanted(found.Locks[0]) {
			return fmt.Errorf("the lock is %+v", found.Locks)
		}
		return nil
	})
}

// await waits for a line with a prefix, and returns the rest of the first such line.
func (p *process) await(prefix string) (rest string) {
	p.t.Helper()
	harness.Eventually(p.t, patience, "the line "+strconv.Quote(prefix), func() error {
		found := p.printed(prefix)
		if len(found) == 0 {
			output := p.Output()
			return fmt.Errorf("the output ends with %q", output[max(0, len(output)-500):])
		}
		rest = found[0]
		return nil
	})
	return rest
}

// printed returns the rest of each complete line with a prefix.
func (p *process) printed(prefix string) (all []string) {
	for line := range strings.Lines(p.Output()) {
		if rest, found := strings.CutPrefix(line, prefix); found && strings.HasSuffix(rest, "\n") {
			all = append(all, strings.TrimSpace(rest))
		}
	}
	return all
}

func (p *process) signal(s syscall.Signal) {
	p.t.Helper()
	if err := p.Signal(s); err != nil {
		p.t.Fatal(err)
	}
}

func (p *process) awaitFrozen() {
	p.t.Helper()
	harness.Eventually(p.t, patience, "a stopped process", func() error {
		if !isFrozen(p.PID()) {
			return fmt.Errorf("it runs, and has printed %q", p.Output())
		}
		return nil
	})
}

func number(t *testing.T, text string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// wantSuccession checks that the first program's work was over when that of the second began, and returns that time.
func wantSuccession(first, second *process) (began int64) {
	first.t.Helper()
	began = number(first.t, second.await("work "))
	for _, moment := range first.printed("work ") {
		if late := number(first.t, moment) - began; late > 0 {
			first.t.Fatalf("the first holder worked %d ms after the second had begun", late)
		}
	}
	return began
}

// wantPromiseKept also checks that the second program began after every time that the first was told.
func wantPromiseKept(first, second *process) {
	first.t.Helper()
	began := wantSuccession(first, second)
	first.await("read valid ")
	for _, until := range first.printed("read valid ") {
		if early := number(first.t, until) - began; early > 0 {
			first.t.Fatalf("the second holder began %d ms before the end of the first one's time", early)
		}
	}
}
