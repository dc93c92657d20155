package operators

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// options has the paths of programs. "" means the current sources.
type options struct{ node, quiesce string }

// world is the cluster of one case, with everything that the cluster has acknowledged.
type world struct {
	options
	t       harness.T
	c       *harness.Cluster
	written []string // names of services
	missing bool     // something acknowledged was missing at the end
	advised bool     // a node's advice was followed
}

// start starts a cluster of three nodes, and writes something.
func (w *world) start(settings map[string]string) {
	w.c = harness.Start(w.t, harness.Options{Prompt: true, Binary: w.node, Settings: settings})
	w.write(3)
}

// write creates services until the cluster has acknowledged n of them.
func (w *world) write(n int) {
	for range n {
		name := fmt.Sprintf("svc-%d", len(w.written))
		w.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + name, Body: map[string]any{"max_unavailable": 1}}, nil)
		w.written = append(w.written, name)
	}
}

// writes tries to write through one node, and reports whether it was acknowledged.
func (w *world) writes(n *harness.Node) bool {
	name := fmt.Sprintf("svc-%d", len(w.written))
	answer, err := w.c.Send(w.t.Context(), n, harness.Request{Method: http.MethodPut, Path: "/v1/services/" + name, Body: map[string]any{"max_unavailable": 1}})
	if err != nil || answer.Status >= http.StatusMultipleChoices {
		return false
	}
	w.written = append(w.written, name)
	return true
}

// healthy waits until all nodes are voters and ready, and then kills the leader, which reveals incomplete repairs.
func (w *world) healthy() {
	w.whole()
	leader := w.c.Leader()
	leader.Kill()
	w.write(1)
	leader.Start()
	w.whole()
}

func (w *world) whole() {
	w.c.AwaitReady()
	w.c.AwaitWhole()
}

// complete checks that everything that was acknowledged still exists.
func (w *world) complete() {
	for _, name := range w.written {
		ctx, cancel := context.WithTimeout(w.t.Context(), harness.ReadyWithin)
		answer, err := w.c.Caller().Do(ctx, harness.Request{Method: http.MethodGet, Path: "/v1/services/" + name})
		cancel()
		if err == nil {
			err = answer.Into(nil)
		}
		if err != nil {
			w.missing = answer.Status == http.StatusNotFound
			w.t.Fatalf("%s was acknowledged and is gone: %v", name, err)
		}
	}
}

// move changes the address of a stopped node in its own configuration.
func (w *world) move(n *harness.Node, addr string) {
	n.PeerAddr, n.Expect[n.ID] = addr, addr
}

// tell updates the addresses of the other nodes in all configurations.
func (w *world) tell() {
	for _, n := range w.c.Nodes {
		for _, other := range w.c.Nodes {
			n.Expect[other.ID] = other.PeerAddr
		}
	}
}

func (w *world) copyFolder(from *harness.Node) string {
	dir := filepath.Join(w.t.TempDir(), from.ID)
	if err := os.CopyFS(dir, os.DirFS(from.Dir)); err != nil {
		w.t.Fatal(err)
	}
	return dir
}

func (w *world) rename(from, to string) {
	if err := os.Rename(from, to); err != nil {
		w.t.Fatal(err)
	}
}

// leaderless waits until a node is not ready.
func (w *world) leaderless(n *harness.Node) {
	w.c.Await(n.ID+" to have no leader", func() error {
		answer, err := w.c.Send(w.t.Context(), n, harness.Request{Method: http.MethodGet, Path: "/readyz"})
		if err == nil && answer.Status == http.StatusOK {
			err = errors.New("it is ready")
		}
		return err
	})
}

// awaitWord waits until a node ends or is not ready, and returns its advice, or "" if the node is ready.
func (w *world) awaitWord(n *harness.Node, within time.Duration) string {
	said, before := "", ""
	ctx, cancel := context.WithTimeout(w.t.Context(), within)
	defer cancel()
	for ctx.Err() == nil {
		if !n.Running() {
			lines := strings.Split(strings.TrimSpace(n.Output()), "\n")
			return lines[len(lines)-1]
		}
		err := w.c.Ready(n)
		if err == nil {
			return ""
		}
		before, said = said, err.Error()
		if before == said && advice.MatchString(said) {
			return said
		}
		rest(ctx, 100*time.Millisecond)
	}
	return said
}

func rest(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

var (
	advice  = regexp.MustCompile(`quiesce node admit|DELETE /v1/|` + empties.String())
	admits  = regexp.MustCompile(`quiesce node admit ([a-zA-Z0-9-]+)`)
	deletes = regexp.MustCompile(`DELETE /v1/cluster/nodes/([a-zA-Z0-9-]+)`)
	empties = regexp.MustCompile(`[Mm]ove (that|its|the|this|their) (data )?folders? away`)
)

// follow does literally what a node's advice says, in the usual order: remove, move away, start, admit.
func (w *world) follow(n *harness.Node, sentence string) {
	w.t.Logf("%s says: %s", n.ID, sentence)
	w.advised = w.advised || advice.MatchString(sentence)
	name := func(found string) string {
		if found == "ID" || found == "NODE" {
			return n.ID
		}
		return found
	}
	if m := deletes.FindStringSubmatch(sentence); m != nil {
		answer, err := w.c.Send(w.t.Context(), w.c.Leader(), harness.Request{Method: http.MethodDelete, Path: "/v1/cluster/nodes/" + name(m[1])})
		w.t.Logf("DELETE %s: %d %v", m[1], answer.Status, err)
	}
	if empties.MatchString(sentence) {
		if n.Running() {
			n.Kill()
		}
		w.rename(n.Dir, n.Dir+".away")
	}
	if !n.Running() {
		n.Start()
	}
	if m := admits.FindStringSubmatch(sentence); m != nil {
		w.run("node", "admit", name(m[1]))
	}
}

// program returns the command line program, and an environment with the addresses of the running nodes.
func (w *world) program() (binary string, env []string) {
	binary = w.quiesce
	if binary == "" {
		binary = harness.Build(w.t, "", "cmd/quiesce")
	}
	var addrs []string
	for _, n := range w.c.Nodes {
		if n.Running() {
			addrs = append(addrs, n.HTTPAddr)
		}
	}
	return binary, append(w.c.Env(), "QUIESCE_ADDRS="+strings.Join(addrs, ","))
}

const commandWithin = 5 * time.Minute

// run runs the command line against the running nodes.
func (w *world) run(args ...string) (output string, code int) {
	result := w.command(args...).Result(w.t, commandWithin)
	w.t.Logf("quiesce %s: exit %d %s", strings.Join(args, " "), result.Code, result.Output)
	return result.Output, result.Code
}

// members returns the members of the cluster, as its leader lists them.
func (w *world) members() []string {
	status := w.c.AwaitStatus("a leader", func(s api.Cluster) bool { return s.Leader != "" })
	var out []string
	for _, n := range status.Nodes {
		if n.Suffrage != "" {
			out = append(out, n.ID)
		}
	}
	slices.Sort(out)
	return out
}
