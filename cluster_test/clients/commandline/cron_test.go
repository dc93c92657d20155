package commandline

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// Three machines run the crontab line of the docs one after the other, as with clocks that differ.
func TestCron_RecipeRunsTheJobOnce(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	q, dir := newCLI(t, c), t.TempDir()
	page, err := os.ReadFile("../../../docs/jobs.md")
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(page), "30 2 * * * ")
	line, _, _ = strings.Cut(line, "\n")
	if err := os.WriteFile(filepath.Join(dir, "billing"), []byte("#!/bin/sh\nprintf x >>ran\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	shell := &cli{cluster: c, path: "sh"}
	run := func(line, ran, said string) {
		t.Helper()
		r := shell.start(t, "-c", `cd "$1"; PATH="$2:$PATH"; `+line, "sh", dir, filepath.Dir(q.path))
		<-r.done
		if got := output(filepath.Join(dir, "ran")).String(); !r.ProcessState.Success() || got != ran || !strings.Contains(r.err.String(), said) {
			t.Fatalf("%s: %s, runs %q, want %q: %s", line, r.ProcessState, got, ran, r.err)
		}
	}
	run(line, "x", "")
	run(line, "x", "was taken with --hold-at-least")
	c.Nodes[0].Kill()
	c.Nodes[0].Start()
	c.Leader()
	run(line, "x", "was taken with --hold-at-least")
	run("quiesce lock release billing --force --reason again", "x", "")
	run(line, "xx", "")
}

// The first machine is cut off from the moment at which its grant is sent. The second starts while that grant stands.
func TestCron_JobRunsElsewhereIfItsGrantIsLost(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1, Open: true})
	q, granted := newCLI(t, c), make(chan struct{})
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.Nodes[0].HTTPAddr})
	var cut atomic.Bool
	network := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		if !cut.Load() {
			node.ServeHTTP(answer, r)
		}
		if bytes.Contains(answer.Body.Bytes(), []byte(`"grants"`)) && !cut.Swap(true) {
			close(granted)
		}
		if cut.Load() {
			_, _ = io.Copy(io.Discard, r.Body) // otherwise the server would not notice that the client has left
			<-r.Context().Done()
			return
		}
		w.WriteHeader(answer.Code) // without the header that names the leader
		_, _ = w.Write(answer.Body.Bytes())
	}))
	t.Cleanup(network.Close)
	job := []string{"lock", "run", "billing", "--hold-at-least", "10m", "--ttl", "5s", "--", "echo", "ran"}

	first := q.start(t, append([]string{"--addrs", network.URL, "--timeout", "5s"}, job...)...)
	select {
	case <-granted:
	case <-first.done:
		t.Fatalf("the first machine got no grant: %s", first.err)
	}
	if out := q.must(t, 0, job...); out != "ran\n" {
		t.Errorf("the second machine printed %q", out)
	}
	if out := first.wantCode(t, 69); out != "" {
		t.Errorf("the first machine printed %q", out)
	}
	q.must(t, codeInTime, job...)
}
